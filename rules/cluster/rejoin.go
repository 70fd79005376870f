package cluster

import (
	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// While a node hears no majority of the masters, the silence of another node says nothing about that node. After an outage of the whole
// network the connections come back one by one, and the first two masters to hear each other would agree that the third has failed:
//
//	A hears B   ────┤ outage ├──●─────────────   A has a majority again: it discards its suspicions,
//	A hears C   ────┤ outage ├───────●────────   and C has a whole node timeout from then on
//
// Each silence is excused only once, so a link that keeps flapping cannot prevent the failover of a dead master. The flag FAIL stays,
// because a majority has agreed on it. Leases do not depend on any of this.

// isLate reports whether a node's answer is so late that the path to it seems broken. That is long before it is suspected, because
// the timeouts of nodes that fell silent together do not end together.
func (m *Machine) isLate(n *Node) bool {
	timeout := m.settings.Timeout
	return n.pingSent != 0 && m.now-n.pingSent > timeout/4 && m.now-n.heardAt > timeout/2
}

// restoresMajority reports whether this node hears a majority of the masters with the sender of the present packet, and did not without it.
func (m *Machine) restoresMajority(sender *Node) bool {
	return sender.votes() && m.isLate(sender) && m.mastersHeard()+1 == m.majority()
}

// mastersHeard counts the masters with slots whose answers are not late. This node may be one of them.
func (m *Machine) mastersHeard() (heard int) {
	for _, n := range m.list {
		if n.votes() && !m.isLate(n) {
			heard++
		}
	}
	return heard
}

// discardSuspicions restarts failure detection.
func (m *Machine) discardSuspicions() {
	m.log(logx.LevelVerbose, "A majority of the masters is reachable again: restarting failure detection.")
	for _, n := range m.list {
		if n.excusedAt > n.heardAt {
			continue
		}
		n.excusedAt, n.reports = m.now, nil
		if n.is(bus.MaybeDown) {
			n.Flags, n.provisional = n.Flags&^bus.MaybeDown, false
			n.crash.StopWaiting()
			m.changed(doState)
		}
	}
}
