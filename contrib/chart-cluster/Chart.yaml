apiVersion: v2
name: kvorum-cluster
description: A Redis-compatible store as a cluster, with the values of Bitnami's chart redis-cluster
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
keywords: [redis, valkey, cluster]
annotations:
  kvorum/architecture: cluster # the default of the value architecture; all other files are links to the chart kvorum
