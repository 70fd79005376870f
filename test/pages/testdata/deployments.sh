# For the pages on client libraries. The servers have the files of kvorum init, and so its users and certificates. One data server is
# enough for each kind of deployment, if that is asynchronous.
deploy() {
	rm -rf shop /var/lib/kvorum/shop-*
	kvorum init "$1" shop --async --hosts 10.0.0.1,10.0.0.2,10.0.0.5 >/run/output
	cp shop/10.0.0.1/* /etc/kvorum
	mkdir /var/lib/kvorum/shop-{6379,sentinel}
	kvorum server /etc/kvorum/shop-6379.conf --min-replicas-to-write 0
}
admin() { kvorum cli --connection shop/admin.connection -h 10.0.0.1 -p 6379 "$@"; }

start_cluster() {
	deploy cluster
	admin CLUSTER ADDSLOTSRANGE 0 16383 >/run/output
	shows cluster_state:ok admin CLUSTER INFO
}

switch_to_sentinel() {
	pid=$(admin INFO server | sed -n 's/^process_id:\([0-9]*\).*/\1/p')
	kill -9 "$pid"
	until_true test ! -e "/proc/$pid"
	deploy sentinel
	admin REPLICAOF NO ONE >/run/output
	kvorum sentinel /etc/kvorum/shop-sentinel.conf
	shows status=ok admin -p 26379 --master-name '' INFO sentinel
}
