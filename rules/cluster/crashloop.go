package cluster

import (
	"cmp"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// A master asks for no lease during the first propagationDelay of its run, and its packets say so (Waives). One that always dies within that time
// never serves, but answers often enough to escape the node timeout:
//
//	serves ──┤ crash ├─ waives ─┤ crash ├─ waives ─┤ crash ├─ waives ─┤
//	         └───────────────── node timeout ──────────────────► PFAIL
//
// With repl-fast-failover on all nodes, its time counts from the first crash until it asks for a lease. The rest is an ordinary failover,
// in which no promise (promise.go) is shortened.

// oneStartMs is longer than one process waives after its start. So a single restart is never suspected, however long its load has taken.
const oneStartMs = 2 * propagationDelay

// startup is an unbroken series of packets in which a node waives its lease. The zero value means that its last packet did not.
type startup struct {
	since   int64 // when the node fell silent before the series
	firstAt int64 // arrival of the first packet
}

// noteStartup is called for each packet of a node.
func (m *Machine) noteStartup(n *Node) {
	starting := n.startup != startup{}
	switch {
	case m.packet.Waives && !starting:
		n.startup = startup{since: cmp.Or(n.pingSent, m.now), firstAt: m.now}
	case !m.packet.Waives && starting:
		n.startup = startup{}
		if n.is(bus.MaybeDown) {
			m.askCandidate(n) // only a Pong clears the flag
		}
	}
}

// crashLoopDeadline returns from when on a master that keeps restarting is suspected; forever for any other node.
func (m *Machine) crashLoopDeadline(n *Node) int64 {
	restartedAgain := n.startup != startup{} && n.heardAt-n.startup.firstAt > oneStartMs
	if !restartedAgain || !n.votes() || !m.allFailOverFast() {
		return forever
	}
	if !n.hasSuccessor() { // the flag FAIL would only delay its return
		return forever
	}
	return max(n.startup.since, n.excusedAt) + max(m.settings.Timeout, n.timeout)
}

// watchCrashLoop suspects a master whose deadline has passed.
func (m *Machine) watchCrashLoop(n *Node) {
	if deadline := m.crashLoopDeadline(n); m.now < deadline {
		m.wakeAt = min(m.wakeAt, deadline)
	} else if !n.is(bus.MaybeDown | bus.Down) {
		m.log(logx.LevelNotice, "Master %s keeps restarting, and has not served for %d ms.", n.describe(), m.now-n.startup.since)
		m.doubt(n)
	}
}
