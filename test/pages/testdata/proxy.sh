cd /run

## Reloading the configuration
shows open redis-cli -p 22131 GET order:1

## Backend connections
shows pears redis-cli -p 22141 GET cart:2
