openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ops.example -keyout page.key -out page.crt 2>/run/output
# The dashboard does not end by itself: here it is ended when it has said its address.
dashboard() {
	/usr/bin/kvorum dashboard "$@" >/run/dashboard 2>&1 &
	local process=$!
	until grep -qs 'listens on' /run/dashboard; do
		if ! kill -0 $process 2>/dev/null; then cat /run/dashboard; return 1; fi
		sleep 0.1
	done
	kill $process
	wait $process
	rm /run/dashboard
}
#replace kvorum dashboard => dashboard
