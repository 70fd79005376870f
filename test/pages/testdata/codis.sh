# Here the PATH begins with the script of page.sh, which would lose the name of the link.
#replace "$(command -v kvorum)" => /usr/bin/kvorum
mkdir -p /run/codis/{admin,bin,config}
cd /run/codis

## Replace the proxies
# The programs of Codis are played. As the real ones, the proxy exits a second after its signal, stop does not wait for that, and start
# does nothing while the process of the pid file lives.
printf 'product_name = "shop"\nadmin_addr = "127.0.0.1:11080"\nproxy_addr = "127.0.0.1:19000"\n' >config/proxy.toml
cat >bin/codis-proxy <<'END'
#!/bin/bash
trap 'sleep 1; rm bin/codis-proxy.pid; exit' TERM
echo $$ >bin/codis-proxy.pid
while sleep 0.1; do :; done
END
cat >admin/codis-proxy-admin.sh <<'END'
#!/bin/bash
if [ "$1" = stop ]; then
	kill "$(cat bin/codis-proxy.pid)"
elif ! kill -0 "$(cat bin/codis-proxy.pid)"; then
	bin/codis-proxy --config=config/proxy.toml --pidfile=bin/codis-proxy.pid >proxy.log 2>&1 &
fi
END
printf '#!/bin/sh\n' >bin/codis-admin
chmod 755 admin/* bin/*
bin/codis-proxy >/dev/null 2>&1 &
until_true test -s bin/codis-proxy.pid

## Move the keys
shows 'The admin port is' cat proxy.log
#skip needs Codis; test/move plays it
