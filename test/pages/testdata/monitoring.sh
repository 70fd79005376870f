## Configure Prometheus
#skip the block is for Prometheus; test/metrics gives a real one the alerts
