mkdir /backup
redis-cli MSET a 1 b 2 >/run/output
#replace dump-2026-12-20-0300.rdb => dump-*.rdb

## Back up and restore a cluster
/usr/bin/kvorum up cluster --replicas 0 --port 7100 --detach >/run/output
redis-cli -c -p 7100 SET a 1 >/run/output
#replace 127.0.0.1:7000 => 127.0.0.1:7100
