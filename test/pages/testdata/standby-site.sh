systemctl stop kvorum
start_node() { kvorum server /run/part.conf --bind $1 --bind-source-addr $1 --dir /run/$1 --cluster-site $2 --protected-mode no --repl-diskless-sync-delay 0; }
start_sites() {
	for host in 10.0.{1,2}.{1..3}; do
		ip address add $host/32 dev lo
		mkdir /run/$host
	done
	for i in 1 2 3; do
		start_node 10.0.1.$i east
		start_node 10.0.2.$i west
	done
	kvorum cluster create 10.0.1.{1..3}:6379 --yes
	redis-cli -c -h 10.0.1.1 SET hello world
}
#replace kvorum cluster site add => start_sites; kvorum cluster site add

## Promote after a disaster
is_down() { ! redis-cli -h $1 PING; }
for host in 10.0.1.{1..3}; do
	redis-cli -h $host SHUTDOWN SAVE
	until_true is_down $host
done

## Rejoin the old site
shows world redis-cli -c -h 10.0.2.1 GET hello
for host in 10.0.1.{1..3}; do until_true start_node $host east; done
