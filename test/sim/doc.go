// Package sim runs whole deployments of the pure machines with simulated time and a simulated
// network: ten servers in one process, faster than real time. A seed determines everything, so a
// failure can be repeated.
//
//	seed ─► world: clock, messages under way, servers ─► machine ─► actions ─┐
//	          ▲                                                              │
//	          └────────────── messages, timers, faults ◄─────────────────────┘
//
// The invariants are checked after each event. At the end the network is repaired, and the
// deployment must reach the right state within a limited time.
//
// Invariants of replication (repl_test.go). R1: a replica's stream is a prefix of its master's; a
// partial resynchronization never skips or repeats a byte. R2: a write that enough replicas have
// acknowledged is on so many replicas. R4: after the repair all servers have the master's data,
// and no replica got a full synchronization although a partial one was possible.
//
// Rings of Sentinels (sentinel_test.go) watch the same servers. Invariants S1 to S5 are those of package sentinel; S4
// in numbers: 100 s after the last fault all Sentinels name one master, and all other servers follow it.
//
// A node of a cluster has all machines that a server has: replicas get their data by streams and snapshots, slots move, and nodes
// that end in order hand over before.
//
//	member: cluster ─► node: repl       the data, which are what the stream says (keys_test.go)
//	           ├─────► group: quorum    with min-sync-replicas: group_test.go, commit_test.go, groupmember_test.go
//	           └─────► mover: slotmove  connections of moves: slotexport_test.go, slotimport_test.go
//	                   farewell: handover
//
// Clusters under faults (cluster_test.go) check the invariants of package cluster. Clusters whose slots move (moves_test.go) count in
// keys that change their node. A fault may follow any step of a move, a synchronization or a handover. Invariants V1 to V3 are
// named there. Clusters with a standby site (site_test.go) check C7 and C8.
//
// With min-sync-replicas, clusters (synccluster_test.go), Sentinels (syncsentinel_test.go) and the switchover between sites
// (syncsite_test.go) check G1 to G3 of durability_test.go. No slots move there: the simulation in rules/quorum covers that. Scripted
// failovers are in scenario_test.go, and their transcripts in testdata.
//
//	go test ./test/sim -seed 7          one world, with its whole transcript if it fails
//	go test ./test/sim -worlds 5000     more worlds
//	go test ./test/sim -rings 1000      more rings of Sentinels
//	go test ./test/sim -masters 400     more masters that fail at once
//	go test ./test/sim -moves 1000      more clusters whose slots move
//	go test ./test/sim -groups 1000     more deployments with min-sync-replicas
//	go test ./test/sim -run TestScenario -update     rewrites the transcripts
package sim
