// Package outage is what the state machines of a cluster node tell each other after a power loss at the active site.
//
// All active nodes of a shard then start from files that may lack acknowledged writes, and its standbys may have the only copy of these.
// A master that served at once would overwrite that copy with a full resync.
//
//	rules/cluster   detects the outage, and collects the standbys' positions from the bus for up to a minute
//	     │ Standbys
//	     ├─► rules/repl     without min-sync-replicas: the standbys are sources of the master's recovery
//	     └─► rules/quorum   with it: the winner of the election copies the newest standby before its term begins
//
// Each has its part in a file outage.go. If the standbys have been promoted meanwhile, their first packet fences the node instead.
package outage

import "kvorum/base/lineage"

// Standbys is what a node knows of its shard's standbys during an outage. At other times it is the zero value. Nobody changes its slices.
type Standbys struct {
	Reported []Standby // those that have told a position since the node's start
	Silent   []Standby // those that have not been heard
	// MayWait says that the time limit has not passed, and that no operator has ended the wait.
	MayWait bool
}

// Standby is a replica at the standby site.
type Standby struct {
	Host     string
	Port     int
	Position lineage.Position
}

// Awaited reports whether the shard must not choose its data yet, because a silent standby may have newer ones.
func (s Standbys) Awaited() bool { return s.MayWait && len(s.Silent) > 0 }

// SkipAdvice tells an operator how to end the wait.
const SkipAdvice = "CLUSTER SITE SKIPWAIT on the shard's master ends the wait, and gives up the writes that only the standbys have"
