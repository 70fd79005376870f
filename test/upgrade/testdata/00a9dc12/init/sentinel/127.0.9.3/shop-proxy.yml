# The proxy 127.0.9.3:6629 of shop, run by kvorum-proxy@shop-proxy.service. Your changes survive kvorum init and kvorum host install.
shop:
  listen: "127.0.9.3:6629"
  redis: true
  servers: ["127.0.9.1:6379:1 shop"]
  sentinels: "127.0.9.1:26379 127.0.9.2:26379 127.0.9.3:26379"
  # Requests wait for a failover.
  timeout: 15000
  lost_replies: close
  # Clients authenticate as users of the servers.
  client_auth: servers
  redis_user: proxy
  redis_auth: "QC5V4LTBNAUKI3GB7QCDEOCWVH"
  sentinel_user: proxy
  sentinel_auth: "QC5V4LTBNAUKI3GB7QCDEOCWVH"
