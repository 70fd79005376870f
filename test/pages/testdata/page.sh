# For scripts of pages. In a second terminal the reader starts what does not end by itself: here it runs in the background.
mkdir -p /box/terminal
cat >/box/terminal/kvorum <<'END'
#!/bin/bash
case " $* " in
" server "*" --daemonize yes "* | " server --"[ct]* | " up "*" --detach "* | " up status"* | " up down"*) ;;
" server "* | " sentinel "*)
	export KVORUM_TERMINAL=$$
	log=/run/terminal-$$
	setsid /usr/bin/kvorum "$@" --logfile '' >"$log" 2>&1 &
	for _ in $(seq 300); do
		if grep -q -e 'Ready to accept connections' -e 'Sentinel ID is' "$log"; then exit 0; fi
		if ! kill -0 $! 2>/dev/null; then break; fi
		sleep 0.1
	done
	cat "$log"
	exit 1 ;;
" up "*) exec /usr/bin/kvorum "$@" --detach ;;
" cli --stat "* | " cli --latency "*) timeout 2 /usr/bin/kvorum "$@"; exit 0 ;;
esac
exec /usr/bin/kvorum "$@"
END
cat >/box/terminal/redis-cli <<'END'
#!/bin/bash
case " $* " in
*" --latency "* | *" PSUBSCRIBE "*) timeout 2 /usr/bin/redis-cli "$@"; exit 0 ;;
esac
exec /usr/bin/redis-cli "$@"
END
chmod 755 /box/terminal/*
PATH=/box/terminal:$PATH

exec 3>&1 # the output of a block goes to a file, also that of what runs when the block has failed
report() {
	echo "=== $block ended with status $1:"
	cat "/box/blocks/$number"
	echo "=== it printed:"
	cat /run/output
	tail -n 5 /var/log/kvorum/*.log /run/journal-* 2>/dev/null
	find "$HOME" /run -name kvorum.log -mmin -1 -exec tail -v -n 8 {} + 2>/dev/null # servers of kvorum up, and of the page
}
trap 'status=$?; if [ $status -ne 0 ]; then report $status >&3; fi' EXIT

# run NUMBER PLACE runs a block as if it were typed: folders and variables stay for the next one.
run() {
	number=$1 block=$2
	{ . "/box/blocks/$number"; } >/run/output 2>&1 </dev/null
	if grep -qE '^\(error\)|^(ERR|NOAUTH|READONLY|WRONGTYPE|Could not connect)' /run/output; then
		echo "=== a reply is an error" >>/run/output
		return 1
	fi
}

# printed NUMBER PLACE compares the output of the last block with what the page shows. Numbers may differ, and pages leave
# lines with OK out.
printed() {
	local shape='s/[0-9][0-9.]*/N/g'
	if ! diff <(sed "$shape" "/box/blocks/$1") <(sed -e "$shape" -e 's/\r$//' -e '/^OK$/d' /run/output); then
		echo "=== $2 shows another output than $block has"
		return 1
	fi
}

# accepted NUMBER PLACE gives a server, or a Sentinel, a part of a configuration.
accepted() {
	number=$1 block=$2
	local program=server
	cp "/box/blocks/$1" /run/part.conf
	if grep -q -e '^sentinel' -e '+sentinel' /run/part.conf; then
		program=sentinel
		{ echo 'sentinel monitor mymaster 127.0.0.1 6379 2' && cat "/box/blocks/$1"; } >/run/part.conf
	fi
	/usr/bin/kvorum $program --check-config /run/part.conf >/run/output 2>&1
}


# proxied NUMBER PLACE gives HAProxy its configuration.
proxied() {
	number=$1 block=$2
	haproxy -c -f "/box/blocks/$1" >/run/output 2>&1
}

# interpreted NUMBER PLACE INTERPRETER... runs a block of a program, after the page's first one.
interpreted() {
	number=$1 block=$2
	cat "${prelude:-/dev/null}" "/box/blocks/$1" | "${@:3}" >/run/output 2>&1
	prelude=${prelude:-/box/blocks/$1}
}
in_python() { interpreted "$@" /usr/bin/python3 -; } # only Debian's Python has Debian's modules
in_php() { interpreted "$@" php -d zend.assertions=1; }

# serve_part runs a server with the configuration that the page has shown last.
serve_part() { kvorum server /run/part.conf; }

install_package /box/kvorum.deb >/run/output 2>&1
