# Debian's services, the one for Sentinels without its package.
sed -e 's/redis-server /redis-sentinel /; s/redis\.conf/sentinel.conf/' /lib/systemd/system/redis-server.service >/lib/systemd/system/redis-sentinel.service
ln -sf redis-check-rdb /usr/bin/redis-sentinel
printf 'port 26379\nsentinel monitor mymaster 127.0.0.1 6379 1\nsentinel down-after-milliseconds mymaster 2000\n' >/etc/redis/sentinel.conf
chown redis:redis /etc/redis/sentinel.conf
systemctl stop kvorum
systemctl start redis-server
redis-cli SET from redis >/run/output

## Without downtime
# A directive that only kvorum has did not keep Redis from starting, and is there again for kvorum.
/usr/share/kvorum/take-over redis-server >/run/output
redis-cli CONFIG SET compatible-with 7.0 >/run/output
redis-cli CONFIG REWRITE >/run/output
/usr/share/kvorum/take-over --back redis-server >/run/output
shows redis_version:7.0 redis-cli INFO server
/usr/share/kvorum/take-over redis-server >/run/output
shows 7.0 redis-cli CONFIG GET compatible-with
# A repeated take-over that fails is no rollback, and the guards of a rollback read included files.
echo 'metrics-port 6379' >>/etc/redis/redis.conf
shows 'stays so' sh -c '/usr/share/kvorum/take-over redis-server 2>&1 || true'
sed -i 's|^metrics-port 6379|include "/etc/redis/local-*.conf"|' /etc/redis/redis.conf
echo 'cluster-databases 4' >'/etc/redis/local-a b.conf'
shows 'has cluster-databases' sh -c '/usr/share/kvorum/take-over --back redis-server 2>&1 || true'
sed -i '/^include/d' /etc/redis/redis.conf
systemctl restart redis-server
shows kvorum_version redis-cli INFO server
# A member of a group stays with kvorum, and a value that only kvorum has does not keep Redis from starting either.
printf 'min-sync-replicas 1\nshutdown-on-sigterm failover\n' >>/etc/redis/redis.conf
shows 'Nothing was changed' sh -c '/usr/share/kvorum/take-over --back redis-server 2>&1 || true'
echo 'min-sync-replicas 0' >>/etc/redis/redis.conf
/usr/share/kvorum/take-over --back redis-server >/run/output
sed -i '/min-sync-replicas\|shutdown-on-sigterm failover/d' /etc/redis/redis.conf
# The operator's own command line is not replaced.
mkdir /etc/systemd/system/redis-server.service.d
printf '[Service]\nExecStart=\nExecStart=/usr/bin/redis-server /etc/redis/redis.conf --appendonly yes\n' >/etc/systemd/system/redis-server.service.d/10-own.conf
shows 'ExecStart of its own' sh -c '/usr/share/kvorum/take-over redis-server 2>&1 || true'
rm -r /etc/systemd/system/redis-server.service.d
systemctl stop redis-server
sed -i 's/^bind .*/bind 10.0.0.1/; s/^protected-mode .*/protected-mode no/' /etc/redis/redis.conf
sed -i 's/^bind .*/bind 10.0.0.2 127.0.0.1\nprotected-mode no\nbind-source-addr 10.0.0.2/' /etc/kvorum/kvorum.conf
echo 'repl-diskless-sync-delay 0' >>/etc/redis/redis.conf
systemctl start redis-server kvorum
#replace redis-cli -h 10.0.0.2 INFO replication => shows link_status:up redis-cli -h 10.0.0.2 INFO replication; shows state=online redis-cli -h 10.0.0.1 INFO replication; redis-cli -h 10.0.0.2 INFO replication
#replace redis-cli -h 10.0.0.2 CONFIG => shows role:master redis-cli -h 10.0.0.2 INFO replication; redis-cli -h 10.0.0.2 CONFIG

## A deployment with Sentinels
systemctl stop kvorum
systemctl stop redis-server
sed -i 's/^bind .*/bind 127.0.0.1/; /^replicaof/d' /etc/redis/redis.conf
# The master on another port, and this machine's server as its replica.
mkdir -p /run/master
/usr/bin/kvorum server --port 7000 --dir /run/master --daemonize yes --pidfile /run/master/pid --logfile /run/master/log --repl-diskless-sync-delay 0
echo 'replicaof 127.0.0.1 7000' >>/etc/redis/redis.conf
sed -i 's/6379 1/7000 1/' /etc/redis/sentinel.conf
systemctl start redis-server redis-sentinel
#replace redis-cli INFO replication => shows link_status:up redis-cli INFO replication; redis-cli INFO replication
#replace redis-cli -p 26379 SENTINEL FAILOVER => shows slaves=1 redis-cli -p 26379 INFO sentinel; shows slave0 redis-cli -p 7000 INFO replication; shows ^OK redis-cli -p 26379 SENTINEL FAILOVER

## A cluster
/usr/share/kvorum/take-over --back redis-server >/run/output
systemctl stop redis-server redis-sentinel
/usr/bin/kvorum up cluster --replicas 1 --port 7100 --detach >/run/output
sed -i '/^replicaof/d; s/^user .*//' /etc/redis/redis.conf
echo 'cluster-enabled yes' >>/etc/redis/redis.conf
rm -rf /var/lib/redis/*
systemctl start redis-server
/usr/bin/kvorum cluster add-node 127.0.0.1:6379 127.0.0.1:7100 --replica >/run/output
#replace redis-cli CLUSTER FAILOVER => shows cluster_state:ok redis-cli CLUSTER INFO; shows ^OK redis-cli CLUSTER FAILOVER

## From newer servers
redis-cli SHUTDOWN NOSAVE
/usr/bin/kvorum up down >/run/output
sed -i '/^cluster-enabled/d' /etc/redis/redis.conf
rm -rf /var/lib/redis/*
cp /box/source/test/rdb/testdata/redis-8.4.rdb dump.rdb
install -o redis -g redis dump.rdb /var/lib/redis/dump.rdb
