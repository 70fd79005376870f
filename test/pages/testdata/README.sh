# The reader is in a checkout, and keeps one home directory throughout.
. /box/source/test/pages/testdata/checkout.sh
systemctl stop kvorum
checkout source
cd source

## Production on three hosts
#skip the block needs three hosts: see TestCopiesOfBlocks
# The last reply of the quick start came from a promoted replica.
[ "$(tail -n 1 /run/output)" = hi ]
shows 'promoted to master, replacing 6381' cat ~/.local/share/kvorum/cluster/up.log
kvorum up down >/run/output # Ctrl-C in the terminal of make run

## Migrate from Redis
mkdir /run/redis-8000
echo 'port 8000' >/run/redis-8000/redis.conf
redis-server /run/redis-8000/redis.conf --dir /run/redis-8000 --daemonize yes --repl-diskless-sync-delay 0 >/run/output
shows OK redis-cli -p 8000 SET written redis
# swap runs the README's first FAILOVER, and waits for ROLE as the reader does.
swap() {
	kvorum cli -p 8000 FAILOVER "$@"
	shows master redis-cli -p 8001 ROLE
}
#replace kvorum cli -p 8000 FAILOVER => swap
# saved_roles MASTER_FILE REPLICA_FILE PORT checks that only the replica's file names a master, the one at PORT.
saved_roles() {
	[ "$(grep -c '^replicaof' "$1")" = 0 ]
	grep -qx "replicaof 127.0.0.1 $3" "$2"
}
# roll_back runs the README's rollback between a write to kvorum and its read from Redis.
roll_back() {
	saved_roles migrated/kvorum.conf /run/redis-8000/redis.conf 8001
	[ "$(redis-cli -p 8001 SET written kvorum GET)" = redis ]
	shows state=online redis-cli -p 8001 INFO replication
	kvorum cli -p 8001 FAILOVER "$@"
	shows master redis-cli -p 8000 ROLE
	[ "$(redis-cli -p 8000 GET written)" = kvorum ]
}
#replace kvorum cli -p 8001 FAILOVER => roll_back
# stop_kvorum runs the README's last command, after which the files must have the roles of the rollback.
stop_kvorum() {
	kvorum cli -p 8001 SHUTDOWN
	saved_roles /run/redis-8000/redis.conf migrated/kvorum.conf 8000
	[ -s migrated/kvorum.log ]
}
#replace kvorum cli -p 8001 SHUTDOWN => stop_kvorum
