/usr/bin/kvorum up cluster --replicas 0 --port 7000 --detach >/run/output
# Less of the same: figures are for another day.
#replace kvorum benchmark => timeout 60 /usr/bin/kvorum benchmark -n 200
#replace --duration 30 => --duration 1
#replace --warm-up 2 => --warm-up 0.1
#replace --rate 50000 => --rate 100

## Compare two servers
/usr/bin/kvorum up down >/run/output
kvorum server --port 7000 --save ''
