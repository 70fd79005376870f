// Package quorum checks min-sync-replicas with real processes: what clients are told, elections with operators, Sentinels and
// clusters, and recorded histories under faults, which a checker for linearizability (porcupine) judges.
//
// `make histories` runs the histories with 1000 faults, and with 1000 more while an operator works (operator_test.go); they need root
// for network namespaces. The rules alone are simulated in package rules/quorum.
package quorum
