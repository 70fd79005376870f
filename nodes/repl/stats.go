package repl

import rules "kvorum/rules/repl"

// Loading reports whether a master's data are being loaded beside the present data.
func (r *Node) Loading() (on bool) {
	r.driver.Ask(func(m *rules.Machine) { on = m.Link().State == rules.LinkTransfer })
	return on
}

// Memory returns three sizes in bytes: the memory of the recorded stream, the part of it that is
// the backlog, and the memory of the connections of replicas. The stream beyond the backlog is kept
// for replicas that still need it.
func (r *Node) Memory() (stream, backlog, conns int64) {
	kept := false
	r.driver.Ask(func(m *rules.Machine) { kept = m.Kept() })
	if kept {
		stream = r.eng.Feed.Stats().WindowBytes
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	backlog = stream
	if len(r.peers) > 0 {
		backlog = min(stream, r.settings.Load().backlog)
	}
	for _, rc := range r.peers {
		conns += rc.bytes.Load()
	}
	return stream, backlog, conns
}

// Traffic counts the bytes between this server and its masters and replicas since the start, or
// since CONFIG RESETSTAT.
type Traffic struct{ Received, Sent uint64 }

// Traffic returns the counts. Any goroutine.
func (r *Node) Traffic() Traffic { return Traffic{r.follower.received.all.Load(), r.sentBytes.Load()} }

// ResetStats resets the counters that CONFIG RESETSTAT resets.
func (r *Node) ResetStats() {
	r.sentBytes.Store(0)
	r.departed.setHadBackup(r.hasBackup())
	r.departed.pointMs.Store(nil)
	r.front.Pacer.ResetDelays()
	r.follower.received.all.Store(0)
	r.driver.Change((*rules.Machine).ResetSyncs)
}

// Limits returns how many replicas must be up to date before clients may write
// (min-replicas-to-write), how many seconds these may be silent (min-replicas-max-lag), and whether
// clients may not write to a replica (replica-read-only). Any goroutine.
func (r *Node) Limits() (least int, lagMax int64, readOnly bool) {
	set := r.settings.Load()
	return set.least, set.lagMax, set.readOnly
}
