# The proxy of shop on an application host, run by kvorum-proxy@shop-app.service. Your changes survive kvorum init.
shop:
  listen: "127.0.0.1:6630"
  redis: true
  servers: ["127.0.9.1:6379:1 shop"]
  sentinels: "127.0.9.1:26379 127.0.9.2:26379 127.0.9.3:26379"
  sentinel_user: app
  sentinel_auth: "MUYMFLKJFKUC43BY7U7CVQ6KC3"
  # Requests wait for a failover.
  timeout: 15000
  lost_replies: close
  # Clients authenticate here, so also during a failover. The servers' permissions for app apply as well.
  aclfile: /etc/kvorum/shop-app.acl
  redis_user: app
  redis_auth: "MUYMFLKJFKUC43BY7U7CVQ6KC3"
