package sentinel

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"kvorum/base/lineage"
)

const (
	defaultPriority    = 100
	emptyAfterTimeouts = 2 // times the failover-timeout that a master must be down before a replica without data replaces it
)

// candidate is a replica in view of a promotion.
type candidate struct {
	node     *Node
	excluded string // why the replica cannot be promoted now; "" if it can
}

// Reasons that do not hold for SENTINEL FAILOVER: an operator has to decide whether such a replica is better than no
// master.
const (
	excludedLost  = "its link to the master has been down for too long"
	excludedEmpty = "it has no data, and the failed master had some"
)

// choose returns the replica to promote, or nil. byHand says that an operator wants the failover.
//
// COMPAT: sentinel-last-resort: SENTINEL FAILOVER can promote a replica that has lost its master long ago, or that has no
// data.
func (w *Watch) choose(byHand bool) (best *Node) {
	m := w.machine
	for i, c := range m.candidates(w) {
		if i == 0 && c.excluded == "" {
			return c.node
		}
		if byHand && c.isLastResort() && (best == nil || c.node.hasMoreThan(best)) {
			best = c.node
		}
	}
	return best
}

// isFit reports whether a replica that was chosen may still be promoted.
func (n *Node) isFit(byHand bool) bool {
	c := candidate{n, cmp.Or(n.exclusion(), n.inferiority(), n.emptiness(), n.staleness())}
	if c.awaitsMaster() && n.foundAt > n.watch.failover.startedAt {
		return false // whoever asked for the failover did not know of this restart
	}
	return c.excluded == "" || byHand && c.isLastResort()
}

// isLastResort reports whether an operator can promote a replica that is otherwise excluded.
func (c *candidate) isLastResort() bool {
	return c.excluded == excludedLost || c.awaitsMaster() && c.node.watch.master.health.downSince != 0
}

// awaitsMaster reports whether a replica is excluded because the master may come back with better data.
func (c *candidate) awaitsMaster() bool {
	return c.excluded == excludedEmpty || c.excluded == excludedRestarted
}

func (n *Node) hasMoreThan(other *Node) bool {
	return cmp.Or(n.dataGrade()-other.dataGrade(), cmp.Compare(n.offset, other.offset)) > 0
}

// candidates returns the replicas in the order in which they would be promoted, the excluded ones last: smaller
// priority number first, then larger offset, then smaller run ID.
func (m *Machine) candidates(w *Watch) []candidate {
	all := make([]candidate, 0, len(w.replicas))
	for _, n := range w.replicas {
		all = append(all, candidate{n, n.exclusion()})
	}
	for i := range all {
		if all[i].excluded == "" {
			all[i].excluded = cmp.Or(all[i].node.inferiority(), all[i].node.emptiness(), all[i].node.staleness())
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		x, y := a.node, b.node
		if a.excluded != "" || b.excluded != "" {
			return cmp.Compare(min(len(a.excluded), 1), min(len(b.excluded), 1))
		}
		return cmp.Or(cmp.Compare(x.priority, y.priority), cmp.Compare(y.offset, x.offset), compareRunIDs(x.RunID, y.RunID))
	})
	return all
}

func compareRunIDs(a, b string) int {
	if a == "" || b == "" {
		return cmp.Compare(len(b), len(a)) // an unknown run ID comes last
	}
	return strings.Compare(strings.ToLower(a), strings.ToLower(b))
}

// exclusion returns why a replica by itself cannot be promoted now.
func (n *Node) exclusion() string {
	w := n.watch
	m := w.machine
	infoValid := 3 * m.timing.InfoPeriod
	linkDownMax := 10 * w.DownAfter
	if w.master.health.downSince != 0 {
		infoValid = 5 * m.timing.PingPeriod
		linkDownMax += m.now - w.failedAt()
	}
	switch {
	case n.unrelated != "":
		return "an unrelated server has its address"
	case n.health.downSince != 0:
		return "it is down"
	case n.duplicatesMaster():
		return "the master itself answers at this address; check replica-announce-ip and replica-announce-port"
	case !n.commands.open:
		return "there is no connection to it"
	case m.now-n.health.lastValid > 5*m.timing.PingPeriod, n.isLostWithMaster():
		return "it does not answer"
	case n.infoAt == 0 || m.now-n.infoAt > infoValid:
		return "it has not answered INFO recently"
	case n.loading, n.recovering:
		return "it is still loading its data"
	case n.serving.Reason.IsDisk() && !w.master.isSilent():
		return "its disk has failed"
	case n.priority == 0:
		return "its priority is 0"
	case n.diverged && w.master.health.downSince == 0: // a planned failover would lose writes that the master still has
		return "it has diverged from its master, which is still up"
	case w.master.syncEnabled && !n.syncEnabled:
		return "the master has min-sync-replicas, and this replica does not"
	case n.isOfOtherGroup():
		return "it is not in the master's min-sync-replicas group"
	case w.master.followsItself() && n.restartedBehind(w.master) && !n.syncEnabled:
		return "the replica at the master's address has newer data"
	case n.masterDownFor > linkDownMax && !n.syncEnabled: // a member of a group gets the newest data in its election
		return excludedLost
	}
	return ""
}

// isOfOtherGroup reports whether a replica is outside the group of the master, while another one is in it. Otherwise the name may
// have come from another server at the master's address.
func (n *Node) isOfOtherGroup() bool {
	w := n.watch
	return n.group != "" && n.group != w.own.group && w.hasGroup()
}

// failedAt returns the time at which the master became down, or would have if this Sentinel had watched it then. A
// Sentinel that was away, or stood still, believes the replica that had the master last.
func (w *Watch) failedAt() int64 {
	n, m := w.master, w.machine
	at := n.health.downSince
	if n.saysReplica { // the server stopped being a master earlier
		at = min(at, n.saysSince)
	}
	worked := int64(math.MinInt64 / 2) // times before the start of this Sentinel are negative
	if n.health.answeredAt != 0 {
		worked = n.health.answeredAt
	}
	for _, other := range w.replicas {
		if other.infoAt != 0 && other.saysReplica && other.masterDownFor >= 0 && m.isAt(n.Addr, other.masterHost, other.masterPort) {
			worked = max(worked, other.infoAt-other.masterDownFor)
		}
	}
	return min(at, worked+w.DownAfter)
}

// inferiority returns why a replica must not be promoted because of its data, while another one has better data.
func (n *Node) inferiority() string {
	m := n.watch.machine
	for _, other := range n.watch.replicas {
		if other == n || other.priority == 0 || other.infoAt == 0 || m.now-other.health.lastValid > n.watch.FailoverTimeout {
			continue
		}
		if other.duplicatesMaster() {
			continue
		}
		switch mine, better := n.dataGrade(), other.dataGrade(); {
		case n.diverged && !other.diverged && better >= mine:
			return "it has diverged from its master, and another replica has not"
		case other.diverged && !n.diverged && mine >= better: // the other replica is no reason to wait
		case mine == 0 && better > 0:
			return "it has no data, and another replica has"
		case mine < better:
			return "it has not completed a sync, and another replica has"
		case mine == better && n.isOlderThan(other):
			return "its data is older than that of another replica"
		}
	}
	return ""
}

// emptiness returns why a replica without data must not be promoted yet: the failed master had data, and may come back
// with them. Without any sign of the master the replica is promoted in the end, because a ring that has lost all its
// data has to work again, too.
//
// COMPAT: sentinel-empty: Redis promotes a replica without data at once, and its old master then deletes its own.
func (n *Node) emptiness() string {
	w := n.watch
	master := w.master
	getsData := master.loading || master.recovering
	hadData := master.infoAt == 0 || master.hasKeys || getsData
	down := master.health.downSince
	if n.dataGrade() > 0 || !hadData || down != 0 && w.machine.now-down >= emptyAfterTimeouts*w.FailoverTimeout {
		return ""
	}
	return excludedEmpty
}

// dataGrade says what a server has: 2 the data of its master up to a known offset, 1 data that belong to no known
// history, 0 nothing. A server without keys has the data of a master if it has followed this master's history: then the
// master has deleted its keys.
func (n *Node) dataGrade() int {
	hasReplicated := n.masterUp || n.offset > 1
	switch {
	case n.hasKeys && (hasReplicated || !n.saysReplica), hasReplicated && n.sharesReplID(n.watch.master):
		return 2
	case n.hasKeys:
		return 1
	}
	return 0
}

// sharesReplID reports whether the data of two servers can have one origin.
func (n *Node) sharesReplID(other *Node) bool {
	return lineage.Compare(n.position, other.position) != lineage.Unrelated
}

// isOlderThan reports whether n has a history that other has left behind. A restart also begins a new history, but with older data.
func (n *Node) isOlderThan(other *Node) bool {
	superseded := other.position.Continues(n.position.ID) && !n.position.Continues(other.position.ID)
	return n.restartedBehind(other) || (superseded && !other.restartedBehind(n))
}
