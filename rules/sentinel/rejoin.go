package sentinel

// After an outage of the whole network the connections come back one by one. The first two Sentinels to hear each other would agree that
// the master is down, a moment before they hear it too. So a Sentinel that regains a majority gives the master time to answer. It does so
// once for each silence, so that a flapping link cannot prevent a failover.

const (
	lateMinMs   = 500  // however short down-after-milliseconds is, a quicker reply shows no broken path
	rejoinMaxMs = 5000 // however long it is, the master gets no more time
)

// isLate reports whether a Sentinel's reply to PING is so late that the path to it seems broken.
func (p *Peer) isLate() bool {
	if p.link == nil {
		return true
	}
	w, since := p.watch, p.link.health.silentSince
	return since != 0 && w.machine.now-since > max(w.DownAfter/4, lateMinMs)
}

// noteRejoin postpones a failover if a Sentinel whose reply has just come restores the quorum or the majority.
func (w *Watch) noteRejoin(back *Peer) {
	e, silentSince := &w.election, w.master.health.silentSince
	if silentSince == 0 || silentSince == e.excused || !back.isLate() || w.master.hasCrashed() {
		return
	}
	heard := 1 // this Sentinel
	for _, p := range w.peers {
		if p == back || !p.isLate() {
			heard++
		}
	}
	if heard == w.downQuorum() || heard == w.needed() {
		e.excused = silentSince
		e.notBefore = max(e.notBefore, w.machine.now+min(w.DownAfter, rejoinMaxMs)+w.turn())
	}
}
