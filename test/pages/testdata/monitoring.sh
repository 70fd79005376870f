## Prometheus's configuration
#skip the block is for Prometheus; test/metrics gives a real one the alerts
