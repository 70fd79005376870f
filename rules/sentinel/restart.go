package sentinel

import (
	"slices"

	"kvorum/base/lineage"
)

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
		// The answer is already yes, or the server's data are not loaded yet.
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
		hasAsMuch := other.offset <= n.offset
		switch lineage.Compare(n.position, other.position) {
		case lineage.Behind, lineage.Forked, lineage.Unrelated:
			hasAsMuch = false
		}
		if hasAsMuch && !other.awaitsMaster() && other.exclusion() == "" {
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
	case n.syncEnabled: // a member of a group gets the newest data in its election
		return false
	case w.master.isBackWithoutData(), w.movedMaster() != nil:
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
	return n.lostData || (answers && !n.hasKeys && !n.recovering)
}

// isReplaceableWhileLoading reports whether the master of a group loads its files while its replicas could win an election, and so have
// all committed writes. After a restart of all servers they could not.
func (n *Node) isReplaceableWhileLoading() bool {
	if !n.rejoining {
		return false
	}
	beingReplaced := n.health.downSince != 0 && n.watch.failover.state >= failoverWaitPromotion
	return beingReplaced || slices.ContainsFunc(n.watch.replicas, func(r *Node) bool {
		return r.members > 1 && !r.noElection && r.exclusion() == ""
	})
}

// isLeftByGroup reports whether the master is alone in a new group, while the deployment's group commits writes under another server.
//
// Without this rule, a master that has lost its group file would stay the master after a salvage of the others. The Sentinels would demote
// each server that the group elects, in favor of one that acknowledges nothing and that no member may follow.
func (n *Node) isLeftByGroup() bool {
	if n.members != 1 || !n.isOfOtherGroup() {
		return false
	}
	return slices.ContainsFunc(n.watch.replicas, func(r *Node) bool {
		leads := !r.saysReplica && r.group == n.watch.own.group
		commits := r.promiseTrouble == "" && r.health.downSince == 0 // a deposed master that comes back does not
		return leads && commits
	})
}

// recoveryMs is how long a restarted master may fetch writes from its replicas before one of them is promoted instead. It waits
// for silent replicas for four seconds.
const recoveryMs = 6000

// noteRecovery records when a recovery began. The time in which the server loads its own files does not count.
func (n *Node) noteRecovery() {
	switch {
	case !n.recovering || n.members > 1:
		n.recoveringAt = 0
	case n.recoveringAt == 0 && (!n.loading || n.masterHost != ""):
		n.recoveringAt = n.watch.machine.now
	}
}

// detectDataLoss decides whether the master has restarted with less data than its replicas have, and has not recovered them. It counts as
// down then: a replica should take its place before the replicas copy what the master has left.
func (w *Watch) detectDataLoss() {
	n := w.master
	if n.lostReplID == "" || n.loading || n.recovering {
		return
	}

	kept := int64(0) // largest offset of the old data on a replica
	awaited := false // a replica may have got its first keys since its last INFO
	for _, other := range w.replicas {
		if other.health.downSince != 0 {
			continue
		}
		awaited = awaited || other.infoAt < n.foundAt
		if reach, ok := other.position.Reach(n.lostReplID); ok && other.hasKeys {
			kept = max(kept, min(reach, other.offset))
		}
	}

	// A later offset of a replica may come from new writes. A member of a group fetches the end that it has lost, unless it was
	// restored from a backup, which a failover would undo.
	behind := kept > n.offset && n.members <= 1
	lost := kept > 1 && !n.hasKeys
	switch {
	case n.position.Continues(n.lostReplID):
		lost, awaited = behind, false
	case n.position.Parent().Known():
		// A snapshot from before a failover has an earlier replication ID, but offsets continue across failovers. Without any former ID
		// the offset says nothing: Redis begins at 0 after it has loaded a complete AOF.
		lost = lost || behind
	}
	if n.lostData != lost {
		n.lostData = lost
		w.machine.wake(&n.timer)
	}
	if !lost && (!awaited || n.hasKeys) {
		n.lostReplID = ""
	}
}

// followsItself reports whether a replica has got the address of its master.
func (n *Node) followsItself() bool {
	return n.saysReplica && n.watch.machine.isAt(n.Addr, n.masterHost, n.masterPort)
}

// movedMaster returns the master if it has swapped addresses with a replica, else nil.
func (w *Watch) movedMaster() *Node {
	i := slices.IndexFunc(w.replicas, func(n *Node) bool { return n.stray && n.isTrusted() && !n.loading })
	if i < 0 || !w.master.followsItself() {
		return nil
	}
	return w.replicas[i]
}

// lacksDataOf reports whether other has more of a stream that n has had too, continues n's stream, or has keys while n has started empty.
func (n *Node) lacksDataOf(other *Node) bool {
	if reach, ok := n.position.Reach(other.position.ID); ok {
		return other.offset > max(reach, 1)
	}

	switch lineage.Compare(n.position, other.position) {
	case lineage.Behind:
		return true
	case lineage.Unrelated:
		// INFO names only one former replication ID, so a snapshot from two failovers ago seems unrelated. Offsets continue across
		// failovers, but may begin anew at a restart, so they count only in favor of a server that has replicated since its start.
		if other.replicated && !n.replicated && other.offset > n.offset {
			return true
		}
	}
	return other.hasKeys && !n.hasKeys
}

// restartedBehind reports whether n has restarted as a master, with less data than a replica has. If a Sentinel has made it a replica
// since, the restart shows by a replication ID of its own.
func (n *Node) restartedBehind(other *Node) bool {
	branchedOff := n.position.Parent().SameStream(other.position) && n.offset < other.offset
	restarted := (n.stray || branchedOff) && !n.replicated
	return restarted && other.saysReplica && n.lacksDataOf(other)
}
