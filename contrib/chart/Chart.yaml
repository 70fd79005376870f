apiVersion: v2
name: kvorum
description: A Redis-compatible store, as one server, a master with replicas, with Sentinels, or as a cluster
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.25.0-0"
keywords: [redis, valkey, sentinel, cluster]
