package repl

import "kvorum/base/clock"

// A replica that could not apply a write of its master has diverged. Its stream ends in front of this write, and so does its
// link. Until a full resync has replaced its data, it asks every master for all data, has no sub-replicas, and does not take over
// for FAILOVER. INFO and the cluster learn of it from Link.
//
//	LinkConnected ──failed write──► wait ──► PSYNC ? -1 ──► Adopted: repaired
//	                                 ▲            │
//	                                 └────────────┘ the payload cannot be loaded: the old data stay, the wait doubles
//
// If nothing of the failed request was applied, the data remain the state of their history at the end of the stream. Then files
// keep naming its replication ID, and a group may still take the data for their acknowledged writes.

const (
	// A full resync that may be in vain waits for backoffMinMs, and each further one twice as long, up to backoffMaxMs. So a master
	// does not spend all its time on snapshots. The waits begin anew after a link that has lasted backoffRare times the last wait.
	backoffMinMs = 10_000
	backoffMaxMs = 3_600_000
	backoffRare  = 10
)

// FailedWrite describes the last write of a master that this server could not apply. It is a part of the View, and no event of
// the link, because events of a link that is being closed are dropped.
type FailedWrite struct {
	Count   int64  // failed writes since the server has started
	Reason  string // one line
	Partial bool   // a part of the request was applied, so the data are no state of the stream
}

// see takes over the time and the View.
func (m *Machine) see(nowMs int64, view View) {
	isNew := view.Failed.Count != m.view.Failed.Count
	m.now, m.view = nowMs, view
	if view.Sentinels {
		m.sentinelsAt = nowMs
	}
	m.master.written.note(nowMs, view.End)
	if !isNew {
		return
	}
	m.diverged = view.Failed
	if m.diverged.Partial {
		m.uncache()
	}
	m.master.dropPeers() // they would take their link for a sign that they are in sync
}

// hasDiverged reports whether the data lack a write of the master until a full resync.
func (m *Machine) hasDiverged() bool { return m.diverged.Count > 0 }

// resyncAfterFailedWrite plans the full resync of a replica that has just diverged. The first one does not wait, since
// the master may need this replica for its writes.
func (m *Machine) resyncAfterFailedWrite() {
	l := &m.link
	if l.backoffMs > 0 {
		m.backOff(" for a full resync")
		return
	}
	l.backoffMs = backoffMinMs / 2 // the next failure doubles it
	m.reconnect()
}

// backOff delays the next attempt after a command that this server cannot execute, or a payload that it cannot load. what says
// what it then asks for.
//
// COMPAT: repl-script: an unknown script in the stream ends the link.
func (m *Machine) backOff(what string) {
	l := &m.link
	l.backoffMs = min(max(2*l.backoffMs, backoffMinMs), backoffMaxMs)
	l.delayMs = l.backoffMs
	m.warn("This replica keeps its data. It asks its master %s:%d%s again in %d seconds.", l.host, l.port, what, l.delayMs/clock.MsPerSec)
}

// endBackoff lets the waits begin anew if the link that has just ended has lasted long enough.
func (l *masterLink) endBackoff(nowMs int64) {
	if nowMs-l.upSince >= backoffRare*max(l.backoffMs, backoffMinMs) {
		l.backoffMs = 0
	}
}
