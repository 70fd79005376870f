// Package smoke takes the real binary once through each main job of the product: a Sentinel failover, a cluster failover with
// min-sync-replicas, a resharding, the proxy, and a backup with a restore.
//
// It is part of `make test`, so it needs no other program and no root, and takes seconds. Variants, other faults and mixed
// deployments with Redis belong in the packages beside it.
package smoke
