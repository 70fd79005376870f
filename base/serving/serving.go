// Package serving answers one question: can this server serve, and if not, why and since when? The server determines the State. INFO,
// metrics, the group, the cluster, Sentinels and kvorum status read it. docs/design/serving.md has the reasons.
package serving

import "slices"

// Reason says why a server cannot serve. The numbers are sent on the cluster bus.
type Reason uint8

// The reasons.
const (
	Unknown     Reason = iota // the server does not report its state
	OK                        // it can serve
	DiskStalled               // writes wait for an AOF write or fsync that does not return
	DiskFailing               // writes are refused with MISCONF
	Loading                   // it loads its own files, or its master's snapshot
	Restoring                 // it loads files that an operator has put in place. A failover would undo the restore
	Recovering                // a restarted master gets its data back from a replica by a full resync
	FinalSave                 // it saves its data before it exits
)

var names = []string{"unknown", "ok", "disk-stalled", "disk-failing", "loading", "restoring", "recovering", "final-save"}

// String returns the value of the INFO field serving_state.
func (r Reason) String() string {
	if int(r) >= len(names) {
		r = Unknown
	}
	return names[r]
}

// Parse is the inverse of String.
func Parse(name string) Reason { return Reason(max(slices.Index(names, name), 0)) }

// Impaired reports whether the server is known to be unable to serve.
func (r Reason) Impaired() bool { return r > OK }

// IsDisk reports whether the server's disk has failed.
func (r Reason) IsDisk() bool { return r == DiskStalled || r == DiskFailing }

// State is whether a server can serve.
type State struct {
	Reason Reason
	ForMs  int64 // for how long the reason has held; 0 unless it is Impaired
}

// StalledError is the reply to a Sentinel's PING while the disk is stalled. To Sentinels that do not read the State, it is a failure.
const StalledError = "DISKSTALLED Writes are waiting for the disk"

// Times in milliseconds.
const (
	// StallMs is how long one write or fsync may hold up clients before the disk counts as stalled.
	StallMs = 1000
	// DiskFailoverGapMs is the least time between two failovers for failed disks in one shard, because disks fill together.
	DiskFailoverGapMs = 60_000

	yieldMinMs  = 2000 // however short the failure timeout is, a brief stall causes no failover
	yieldFastMs = 3000
)

// Policy says when a master that cannot serve yields to a replica.
type Policy struct {
	TimeoutMs int64 // cluster-node-timeout, or down-after-milliseconds
	Fast      bool  // repl-fast-failover, or a Sentinel's fast-failover
}

// SharesDiskFault reports whether a master's failed disk may be about to recover too, because a replica's was still failing at failedAtMs
// (0: never). Disks that fail together do not return at the same instant, so the master's time begins again with the replica's recovery.
func (p Policy) SharesDiskFault(master Reason, failedAtMs, nowMs int64) bool {
	after, _ := p.YieldsAfter(master)
	return master.IsDisk() && failedAtMs != 0 && nowMs-failedAtMs < after
}

// YieldsAfter returns for how many ms a reason must hold until the master yields; yields is false if it stays.
func (p Policy) YieldsAfter(r Reason) (ms int64, yields bool) {
	timeout := max(p.TimeoutMs, yieldMinMs)
	switch r {
	case Loading: // this may lose a second of writes, so a short load is waited for
		return timeout, p.Fast
	case DiskFailing:
		return min(timeout, yieldFastMs), p.Fast
	case DiskStalled, Recovering, FinalSave:
		if p.Fast {
			timeout = min(timeout, yieldFastMs)
		}
		return timeout, true
	}
	return 0, false
}
