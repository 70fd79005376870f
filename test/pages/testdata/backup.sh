# The reader has a cluster of three masters. The package's own server is the first target.
mkdir /backup
for port in 7000 7001 7002; do
	mkdir /run/$port
	kvorum server --port $port --dir /run/$port --save '' --cluster-enabled yes --cluster-node-timeout 3000 --repl-diskless-sync-delay 0
done
kvorum cluster create 127.0.0.1:700{0,1,2} --yes >/run/output
kvorum shared set 127.0.0.1:7000 config slowlog-max-len 77 >/run/output
for n in $(seq 20); do redis-cli -c -p 7000 SET cart:$n full >/run/output; done
#replace 10.0.0.1 => 127.0.0.1
#replace 10.0.0.2 => 127.0.0.1
#replace 10.0.0.5 => 127.0.0.1

has_all_keys() { [ "$(for n in $(seq 20); do redis-cli -c -p "$1" GET cart:$n; done | grep -c full)" = 20 ]; }
newest_point() { kvorum backup list /backup/shop | awk '$2 == "to" { last = $3 } END { print last }'; }
has_point_after() { [[ $(newest_point) > $1 ]]; }
await_point() { until_true has_point_after "$(date -u -d '1 second' +%FT%T.%3NZ)"; }
# The backup does not end by itself.
run_backup() {
	/usr/bin/kvorum backup run "$@" --upload-every 1s >/run/journal-backup 2>&1 &
	backup=$!
	await_point
}
#replace kvorum backup run => run_backup

## With kvorum init
kvorum init cluster shop --hosts a,b,c --backup s3://bucket/shop >/run/output

## Restore
grep -rq s3-ca.crt shop/c
#replace '10m ago' => "$(newest_point)"

## A wrong FLUSHALL
has_all_keys 6379
kvorum cluster call 127.0.0.1:7000 FLUSHALL >/run/output
await_point

## A lost shard
has_all_keys 7000
await_point
lost=$(redis-cli -p 7002 CLUSTER MYID)
redis-cli -p 7002 SHUTDOWN NOSAVE NOW
for port in 7000 7001; do shows 'master,fail ' redis-cli -p $port CLUSTER NODES; done
moment=$(newest_point)
expect_lost() { sed -e '/^Could not connect.*:7002/d' -e '/Covering slot/d'; }
#replace --fix-with-unreachable-masters => --fix-with-unreachable-masters <<<yes |& expect_lost; for port in 7000 7001; do shows cluster_state:ok redis-cli -p $port CLUSTER INFO; done
#replace 2027-01-05T09:30:00.412Z => "$moment"
#replace LOST_ID => $lost |& expect_lost

## A lost site
has_all_keys 7000
await_point
kill $backup
wait $backup
for port in 7000 7001; do redis-cli -p $port SHUTDOWN NOSAVE NOW; done
mkdir /run/new
kvorum server --port 7100 --dir /run/new --save '' --repl-diskless-sync-delay 0
#replace 10.0.1.1:6379 => 127.0.0.1:7100
#replace -h 10.0.1.1 => -p 7100

## Replace a server's files
has_all_keys 7100
shows 77 redis-cli -p 7100 CONFIG GET slowlog-max-len
kill $backup
