cd /run
for port in 7001 7002; do
	/usr/bin/kvorum server --port $port --save '' --repl-diskless-sync-delay 0 --daemonize yes --pidfile /run/$port.pid --logfile /run/$port.log
done

# The pool has keys before the migration, and still has them when it is finalized.
printf 'users:\n  listen: 127.0.0.1:22121\n  redis: true\n  servers:\n   - 127.0.0.1:7001:1 one\n   - 127.0.0.1:7002:1 two\n' >before.yml
kvorum proxy -d -o before.log -p before.pid before.yml
shows OK redis-cli -p 22121 MSET user:1 anna user:2 ben user:3 carl
kill $(cat before.pid)
#replace --close => --close; shows carl redis-cli -p 22151 GET user:3

# A busy machine can need longer than the default for the end of a move. test/move tests the default.
#replace --from-pool users.yml => --from-pool users.yml --hold 100000
