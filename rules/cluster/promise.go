package cluster

import (
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// What a master that votes has let other masters do: see L2 and L3 in lease.go.

// promises is for how long this node may have let other nodes take writes. The state on disk has it, because a node that starts
// again does not know whom it has answered.
type promises struct {
	longest    int64 // longest node timeout that any node has told for as long as this timeout, ms
	reportedAt int64 // time at which a node last told it
	former     int64 // longest node timeout that counted when this node ended last, ms
}

// note takes over the node timeout that a node tells, and reports whether it is longer than all others.
func (p *promises) note(timeout, now int64) (longer bool) {
	longer = timeout > p.longest
	p.longest = max(p.longest, timeout)
	if timeout == p.longest {
		p.reportedAt = now
	}
	return longer
}

// longestFor returns the longest node timeout for which a node may still take writes, ms after the start of this node.
func (p *promises) longestFor(sinceStart int64) int64 {
	if sinceStart < p.former {
		return max(p.longest, p.former)
	}
	return p.longest
}

// timeoutOf returns for how long a node may take writes after this one has answered it.
func (m *Machine) timeoutOf(n *Node) int64 {
	if n.timeout != 0 {
		return n.timeout
	}
	return m.settings.Timeout
}

// learnTimeout takes over the node timeout that the sender of the present packet tells. If it is the longest one so far, it is on
// the disk before the answer leaves.
func (m *Machine) learnTimeout(n *Node) {
	if n.timeout != m.packet.Timeout {
		m.todo |= doState // health.mixed depends on it, and the packet that ends a handshake does not get here
	}
	n.timeout = m.packet.Timeout
	if n.timeout == 0 && (!n.is(bus.Down) || !m.packet.Failing) {
		n.promised = max(n.promised, m.now+m.settings.Timeout) // a master of Redis needs no answer to go on
	}
	if m.promises.note(n.timeout, m.now) {
		m.changed(0)
		m.out.seal = true
	}
}

// forgetLongest notes a shorter node timeout as the longest one when nobody takes writes any more for the longer one.
func (m *Machine) forgetLongest() {
	if m.now-m.promises.reportedAt <= m.promises.longest {
		return
	}
	longest := m.settings.timeout()
	for _, n := range m.list {
		longest = max(longest, n.timeout)
	}
	m.promises.longest, m.promises.reportedAt = longest, m.now
}

// answer answers a Ping or Meet. l.node is nil if its sender is not known yet.
func (m *Machine) answer(l *busLink) {
	if !l.open {
		return
	}
	b := m.gossip(bus.Pong, l.node)
	if n := l.node; n != nil {
		n.answeredAt = m.now
		if m.withholds(n) {
			bus.Withhold(b)
		} else if !m.packet.Waives {
			n.promised, n.resigned = max(n.promised, m.now+m.timeoutOf(n)), false
		}
	}
	m.sendHeartbeat(l, b, m.packet.Marks&bus.Extensions != 0)
}

// withholds reports whether the answer to the present packet must not let its sender take writes for longer: this node
// has voted for a replica of the sender or is about to do so, or knows who serves its slots instead.
func (m *Machine) withholds(n *Node) bool {
	if n.successor != nil && m.now-n.votedAt < m.electionOf(n.successor) || n.is(bus.Down) && m.now-n.failedAt < m.electionMs() && n.hasSuccessor() {
		return true
	}
	p := &m.packet
	return p.Master == (bus.ID{}) && string(n.slots[:]) != string(p.Claims) && m.slots.outdated(n, p.ConfigEpoch, (*slot.Set)(p.Claims)) < slot.Count
}

// hasSuccessor reports whether a replica may be about to replace the node.
func (n *Node) hasSuccessor() bool {
	for _, r := range n.replicas {
		if r.Offset != 0 && !r.is(bus.Down|bus.MaybeDown|bus.NoFailover) {
			return true
		}
	}
	return false
}

// electionOf returns how long an election may last that a replica has begun.
func (m *Machine) electionOf(n *Node) int64 { return max(m.electionMs(), m.timeoutOf(n)) }

// freeFrom returns the time from which on this node may grant a request: when the old master has stopped taking writes, as far
// as this node has let it, and when no other replica can win any more.
func (m *Machine) freeFrom(r *request) int64 {
	master, from := r.from.master, int64(0)
	if !r.forced && !master.resigned && master != m.self {
		from = max(master.promised, m.health.firstAt+m.promises.former) // before its start this node may have let it, too
	}
	if successor := master.successor; successor != nil && successor != r.from {
		from = max(from, master.votedAt+m.electionOf(successor))
	}
	return from
}
