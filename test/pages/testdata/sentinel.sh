## Set up Sentinels
# The services are the first host. other_hosts runs the other two from copies of its files, each at its own address.
ip address add 10.0.0.3/32 dev lo
cat >>/etc/kvorum/kvorum.conf <<'END'
appendonly yes
requirepass ADMIN-PASSWORD
masterauth ADMIN-PASSWORD
user app on >APP-PASSWORD ~* &app:* +@all -@admin +role
END
echo 'replicaof 10.0.0.1 6379' >/run/part.conf
export REDISCLI_AUTH=ADMIN-PASSWORD
other_hosts() {
	systemctl stop kvorum
	for host in 10.0.0.2 10.0.0.3; do
		mkdir /run/$host
		cat /etc/kvorum/kvorum.conf /run/part.conf >/run/$host/server.conf
		cp /etc/kvorum/sentinel.conf /run/$host
		for program in server sentinel; do
			kvorum $program /run/$host/$program.conf --bind $host --bind-source-addr $host --dir /run/$host
		done
	done
	printf 'bind 10.0.0.1 127.0.0.1\nbind-source-addr 10.0.0.1\n' | tee -a /etc/kvorum/{kvorum,sentinel}.conf
}
#replace sudo systemctl enable => other_hosts; sudo systemctl restart kvorum; sudo systemctl enable

## Troubleshooting
# The deployment works for the application's user, and fails over as "Maintenance" says.
app() { REDISCLI_AUTH=APP-PASSWORD redis-cli --user app "$@"; }
shows 'OK 3 usable' redis-cli -p 26379 SENTINEL CKQUORUM mymaster
shows OK app SET greeting hello
shows hello app -h 10.0.0.2 GET greeting
shows hello app -h 10.0.0.3 GET greeting
shows NOPERM app PUBLISH __sentinel__:hello text
shows NOPERM app -p 26379 PUBLISH __sentinel__:hello text
shows '^ok$' app -p 26379 SENTINEL REPLICAS mymaster
shows OK redis-cli -p 26379 SENTINEL FAILOVER mymaster COORDINATED
shows '10.0.0.[23]' app -p 26379 SENTINEL GET-MASTER-ADDR-BY-NAME mymaster
