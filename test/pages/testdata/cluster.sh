systemctl stop kvorum

## Create a cluster
# start_hosts runs six servers with the page's configuration, each at its own address.
start_hosts() {
	for host in 10.0.1.{1..6}; do
		ip address add $host/32 dev lo
		mkdir /run/$host
		kvorum server /run/part.conf --bind $host --bind-source-addr $host --dir /run/$host
	done
}
#replace kvorum cluster create 10.0.1.1 => start_hosts; kvorum cluster create 10.0.1.1

## Planned failover
shows master_link_status:up redis-cli -p 7003 INFO replication
#replace redis-cli -p 7003 SHUTDOWN FAILOVER => shows role:master redis-cli -p 7003 INFO replication; redis-cli -p 7003 SHUTDOWN FAILOVER

## Rolling restart
is_down() { ! redis-cli -h $1 PING; }
restart_host() {
	redis-cli -h $1 -a PASSWORD --no-auth-warning SHUTDOWN
	until_true is_down $1
	until_true kvorum server /run/part.conf --bind $1 --bind-source-addr $1 --dir /run/$1
}
#replace ssh $host sudo systemctl restart kvorum || break => restart_host $host || exit 1

## Changing IP addresses
#replace 10.0.2.1:6379 10.0.2.2:6379 10.0.2.3:6379 => 10.0.1.{1..6}:6379 -a PASSWORD
#replace 10.0.2.1:6379 => 10.0.1.1:6379 -a PASSWORD

## Add a node and reshard
/usr/bin/kvorum up down >/run/output
/usr/bin/kvorum up cluster --detach >/run/output
# The examples below take 7000 for a master, but the failover above may have chosen 7006.
leads() { redis-cli -p $1 ROLE | grep -qx master || { redis-cli -p $1 CLUSTER FAILOVER; false; }; }
until_true leads 7000
until_true kvorum cluster check 127.0.0.1:7000
#replace redis-cli -p 7000 CLUSTER MIGRATESLOTS => until_true kvorum cluster check 127.0.0.1:7000; redis-cli -p 7000 CLUSTER MIGRATESLOTS
#replace SLOTSRANGE 0 1364 => SLOTSRANGE $(redis-cli -p 7000 CLUSTER NODES | sed -n 's/.*myself.* \([0-9]*\)-\([0-9]*\)$/\1 \1/p' | head -1)

## Remove a master
shows success redis-cli -p 7000 CLUSTER GETSLOTMIGRATIONS
shows 2000 redis-cli -p 7010 CONFIG GET cluster-node-timeout
until_true kvorum cluster check 127.0.0.1:7000
id=$(redis-cli -p 7001 CLUSTER MYID)
#replace 127.0.0.1:7000 ID => 127.0.0.1:7000 $id

## Import data into a cluster
kvorum server --bind 10.0.0.5 --port 6379 --protected-mode no --save ''
redis-cli -h 10.0.0.5 MSET imported 1 copied 2 >/run/output
