# Here the PATH begins with the script of page.sh, which would lose the name of the link.
#replace "$(command -v kvorum)" => /usr/bin/kvorum
cd /run
for port in 7001 7002; do
	/usr/bin/kvorum server --port $port --save '' --repl-diskless-sync-delay 0 --daemonize yes --pidfile /run/$port.pid --logfile /run/$port.log
done

## From twemproxy
shows carl redis-cli -p 22121 GET user:3
kill $(cat shop.pid)
mkdir -p /etc/nutcracker
sed 's/22121/22122/' shop.yml >/etc/nutcracker/nutcracker.yml
# The real twemproxy need not be installed: this program answers for it.
printf '#!/bin/bash\necho twemproxy\n' >/usr/sbin/nutcracker
chmod 755 /usr/sbin/nutcracker
restart() {
	if ! /usr/sbin/nutcracker -d -p /run/nutcracker.pid -o /run/nutcracker.log | grep twemproxy; then
		shows carl redis-cli -p 22122 GET user:3
		kill $(cat /run/nutcracker.pid)
	fi
}
#replace sudo systemctl restart nutcracker => restart
