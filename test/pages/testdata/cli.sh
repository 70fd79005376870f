echo '10.0.0.2 db1' >>/etc/hosts
kvorum server --bind 10.0.0.2 --port 7000 --user joe on nopass ~* +@all
kvorum cli HSET user:1 name joe >/run/output
echo picture >cat.png
printf 'PING\r\n' >requests
command -v jq >/dev/null || ln -s /bin/cat /box/terminal/jq
#replace | jq . => | jq

## Inspect a server
/usr/bin/kvorum up cluster --port 7100 --detach >/run/output
#replace kvorum cli -c -p 7000 => kvorum cli -c -p 7100
