
## Enable TLS
#replace sudo -u kvorum kvorum server --check => cat /run/part.conf >>/etc/kvorum/kvorum.conf; sudo -u kvorum kvorum server --check

## The user monitor
# One server of a deployment. The exporter does not end by itself.
kvorum init cluster shop --hosts 127.0.0.1,127.0.0.2,127.0.0.3 --port 7000 >/run/output
cp shop/127.0.0.1/host{.crt,.key,-ca.crt} /etc/kvorum
mkdir /var/lib/kvorum/shop-7000
kvorum server shop/127.0.0.1/shop-7000.conf
password=$(sed -n 's/.*"monitor": "\(.*\)".*/\1/p' shop/deployment.json)
scrape() (
	exec 4<>/dev/tcp/127.0.0.1/9119
	printf 'GET /metrics HTTP/1.0\r\n\r\n' >&4
	grep '^redis_up' <&4
)
#replace REDIS_PASSWORD=... => REDIS_PASSWORD=$password
#replace rediss://a:6379 => rediss://127.0.0.1:7000
#replace 127.0.0.1:9119 => 127.0.0.1:9119 & shows 'redis_up 1' scrape; kill $!
