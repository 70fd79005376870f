## Replace the proxies
#skip needs Codis; test/move plays it

## Move the keys
#skip needs Codis; test/move plays it
