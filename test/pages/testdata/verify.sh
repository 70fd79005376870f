# A master with a replica, and an old server with the same key.
#replace old:6379 => 127.0.0.1:7002
systemctl stop kvorum
serve() { mkdir "/run/$1" && "${@:2}" --port "$1" --dir "/run/$1" --protected-mode no --repl-diskless-sync-delay 0 --daemonize yes --pidfile "/run/$1/pid" --logfile "/run/$1/log"; }
serve 6379 /usr/bin/kvorum server
serve 7001 /usr/bin/kvorum server --replicaof 10.0.0.1 6379
serve 7002 redis-server
shows OK redis-cli SET greeting hello
shows OK redis-cli -p 7002 SET greeting hello
shows hello redis-cli -p 7001 GET greeting
