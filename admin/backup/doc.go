// Package backup archives the replication streams of a deployment, and restores its keys as they were at a point in time.
// docs/design/backup.md has the format and the reasons.
//
//	master ── PSYNC ──► stream ─┬─► base: an RDB file, in parts ────────────┐
//	   │                        └─► segments of the stream ─► upload queue ─┼─► store
//	   └── INFO, CLUSTER NODES, each second ─► recovery points ─────┘       │
//	                                                                        │
//	target ◄── keys ◄── temporary server ◄── base + segments up to a point ◄┘
//
// A position is a replication ID with an offset. It names one state of a shard, whichever server has it.
//
//  1. A recovery point is stored after everything that it needs, and deleted before.
//  2. For each shard of a stored point there is a segment with its replication ID that was cut at the point's time or later.
//     Retention relies on this, so that it need not read the points.
//  3. A restore reproduces its point or fails. It writes no key before all shards have been replayed.
//  4. A segment begins and ends between two commands, outside of a transaction.
//  5. Run keeps nothing outside of the repository. Two of them on one repository only repeat each other's work.
//
// The package must not print, other than through the logger, the Progress and the writer that it is given.
package backup
