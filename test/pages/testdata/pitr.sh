mkdir /backup
kvorum server --port 7000 --dir /backup --save '' --repl-diskless-sync-delay 0
redis-cli -p 7000 SET cart:1 full >/run/output
# The backup does not end by itself: here it is stopped when it has seen a FLUSHALL.
run_backup() {
	/usr/bin/kvorum backup run "$@" >/run/backup 2>&1 &
	local process=$!
	until /usr/bin/kvorum backup list "$1" >/dev/null 2>&1; do
		if ! kill -0 $process 2>/dev/null; then cat /run/backup; return 1; fi
		sleep 0.1
	done
	moment=$(/usr/bin/kvorum backup list "$1" | awk '$2 == "to" { last = $3 } END { print last }')
	redis-cli -p 7000 FLUSHALL
	until /usr/bin/kvorum backup list "$1" | grep FLUSHALL; do sleep 0.1; done
	kill $process
	wait $process
}
#replace kvorum backup run => run_backup
#replace 10.0.0.1 => 127.0.0.1
#replace 10.0.0.2 => 127.0.0.1
#replace 10.0.1.1 => 127.0.0.1
#replace 2027-01-05T09:30:00Z => "$moment"
