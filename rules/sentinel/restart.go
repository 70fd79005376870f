package sentinel

// A replica that stops before its master lacks the writes that the master acknowledges afterwards, and nothing in its files
// tells so. After a restart of all servers it may be back first:
//
//	replica  ── stops ──────────────── starts ─── is not promoted ───┬── resyncs
//	master   ──── takes writes ── stops ───────────────────── starts ┘
//
// So a server that has not replicated since its start is not promoted until the master has had the failover-timeout to come
// back. That time begins when this Sentinel has both found the server and flagged the master as down.
//
// COMPAT: sentinel-restart: Redis promotes such a replica at once, and the old master then drops its newer data.

// excludedRestarted does not hold for SENTINEL FAILOVER while the master is down.
const excludedRestarted = "it has not replicated since its start, and the master may come back with newer data"

// noteReplicated records whether the last INFO reply shows that a server has had the current data since its start: as the
// master, or through a replication link. A link to another replica proves nothing: that may be a former master, which has
// started with its old configuration.
func (n *Node) noteReplicated() {
	w := n.watch
	switch {
	case n.replicated, n.loading:
	case !n.saysReplica:
		n.replicated = n == w.master
	case n.masterDownFor >= 0:
		n.replicated = w.replicaAt(w.machine, w.machine.address(n.masterHost, n.masterPort)) == nil
	}
}

// staleness returns why a replica that has restarted must not be promoted yet, "" if it may.
func (n *Node) staleness() string {
	if !n.awaitsMaster() {
		return ""
	}
	// If another replica would be promoted anyway, one with at least the same data is no worse.
	for _, other := range n.watch.replicas {
		if !other.awaitsMaster() && other.exclusion() == "" && other.replID == n.replID && other.offset <= n.offset {
			return ""
		}
	}
	return excludedRestarted
}

// awaitsMaster reports whether the master still gets time to bring newer data than a replica has loaded from its files.
func (n *Node) awaitsMaster() bool {
	w := n.watch
	switch {
	case n.replicated:
		return false
	case n.promises: // a member of a group gets the newest data in its election
		return false
	case w.master.isBackWithoutData():
		return false
	}
	return w.master.health.downSince == 0 || w.machine.now < n.awaitsMasterUntil()
}

// awaitsMasterUntil returns the time from which a restarted replica may replace a master that is down.
func (n *Node) awaitsMasterUntil() int64 {
	return max(n.foundAt, n.watch.master.health.downSince) + n.watch.FailoverTimeout
}

// restartWaitEnd returns the time at which the first of the candidates stops waiting for a master that is down.
func (w *Watch) restartWaitEnd(all []candidate) (at int64, waits bool) {
	at = never
	for _, c := range all {
		if c.excluded == excludedRestarted {
			at = min(at, c.node.awaitsMasterUntil())
		}
	}
	return at, at != never && w.master.health.downSince != 0
}

// isBackWithoutData reports whether the master runs, and has no keys or less data than its replicas.
func (n *Node) isBackWithoutData() bool {
	answers := n.commands.open && n.infoAt >= n.commands.openedAt && !n.loading
	return n.lostData || answers && !n.hasKeys
}
