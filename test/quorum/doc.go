// Package quorum checks min-sync-replicas with real processes: what clients are told, elections with operators, Sentinels and
// clusters, and recorded histories under faults, which a checker for linearizability (porcupine) verifies.
//
// A random operator (operator_test.go) takes the steps of the manual between and during faults. It also runs asynchronous deployments
// with the default settings, which must lose no write that all replicas have acknowledged (async_test.go).
//
// `make histories` runs the histories with 1000 faults, with 1000 more while the operator works, and the asynchronous deployments with
// 500. All need root for network namespaces. The rules alone are simulated in package rules/quorum.
package quorum
