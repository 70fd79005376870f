package cluster

import (
	"slices"

	"kvorum/rules/cluster/bus"
	"kvorum/rules/machine"
)

// When F of N nodes fail together, all others react at the same moment. If each redials each failed node at every tick, and broadcasts
// each FAIL, that makes 10·F·N connection attempts per second and F·N² packets. The load delays the answers of healthy nodes, which are
// then suspected too. So from crowdedFrom nodes on:
//
//	redials   pause for longer the more nodes there are, until the other node is heard
//	PFAIL     is reported at once only by masters, and only to the failed node's announcers
//	FAIL      is broadcast by the first announcer; other nodes wait for their turn, and stay silent if they have received it by then
//
// None of this changes what a FAIL or a vote requires.
const (
	crowdedFrom     = 20
	announcers      = 8   // masters that are told at once that a node may be down. One of them has to live
	announcerTurnMs = 200 // time between the turns of two announcers

	redialMsPerNode = 10 // pause between two connection attempts, for each node of the cluster
	redialsMin      = 5  // attempts per node timeout
)

func (m *Machine) crowded() bool { return len(m.list) >= crowdedFrom }

// introductionsFor returns the nodes that a packet must mention. A newcomer is told of all: random gossip would take many rounds.
func (m *Machine) introductionsFor(to *Node) []*Node {
	if m.crowded() && slices.Contains(m.newcomers, to) {
		return m.list
	}
	return m.newcomers
}

// hasJoinedCrowd reports whether the only newcomer is this node's first contact. That one has introduced all others, so it is no news to them.
func (m *Machine) hasJoinedCrowd() bool {
	return m.crowded() && len(m.newcomers) == 1 && m.newcomers[0] == m.list[1]
}

// delaysRedial reports whether the next connection attempt to a node has to wait.
func (m *Machine) delaysRedial(n *Node) bool {
	if !m.crowded() || n.dials == 0 || n.heardAt >= n.dialedAt {
		return false
	}
	if m.settings.FastFailover && !n.crash.Refuses() && !n.unreachable() {
		return false // watchCrash counts the refusals
	}
	return m.now-n.dialedAt < min(int64(len(m.list))*redialMsPerNode, m.settings.Timeout/redialsMin)
}

// announcersOf returns the masters that are to find out whether a node is down: the reachable ones whose IDs follow its own, so that
// all nodes tell the same ones.
func (m *Machine) announcersOf(about *Node) (list []*Node) {
	m.roster.fill(m.list)
	nodes := m.roster.nodes
	at := slices.Index(nodes, about)
	for i := 1; i < len(nodes) && len(list) < announcers; i++ {
		if n := nodes[(at+i)%len(nodes)]; n.votes() && !n.unreachable() { // after the largest ID comes the smallest
			list = append(list, n)
		}
	}
	return list
}

// notifyAnnouncers sends each announcer of some nodes one packet, whose gossip has all nodes that may be down.
func (m *Machine) notifyAnnouncers(doubted []*Node) {
	if !m.self.votes() {
		if slices.Contains(doubted, m.self.master) {
			m.pong(true, machine.Unsaved) // the other replicas learn the offset
		}
		return
	}
	notified := map[*Node]bool{m.self: true}
	for _, n := range doubted {
		for _, announcer := range m.announcersOf(n) {
			if !notified[announcer] {
				notified[announcer] = true
				m.ping(announcer.out, bus.Pong)
			}
		}
	}
}

// delayedFail is a FAIL message that waits for this node's turn.
type delayedFail struct {
	about  *Node
	sendAt int64
}

// announceFail broadcasts that a node is down, now or when it is this node's turn.
func (m *Machine) announceFail(n *Node) {
	turn := 0
	if m.crowded() {
		turn = slices.Index(m.announcersOf(n), m.self)
	}
	if turn == 0 {
		m.callDown(n)
		return
	}
	if turn < 0 {
		turn = announcers + m.random.Intn(announcers)
	}
	sendAt := m.now + int64(turn)*announcerTurnMs
	m.detection.delayed = append(m.detection.delayed, delayedFail{n, sendAt})
	m.wakeAt = min(m.wakeAt, sendAt)
}

// cancelFail drops the delayed FAIL about a node: another node has sent it, or the node has answered or been removed.
func (d *detection) cancelFail(n *Node) {
	d.delayed = slices.DeleteFunc(d.delayed, func(f delayedFail) bool { return f.about == n })
}

// sendDelayedFails broadcasts the FAIL messages that are due.
func (m *Machine) sendDelayedFails() {
	waiting := m.detection.delayed[:0]
	for _, f := range m.detection.delayed {
		if m.now >= f.sendAt {
			m.callDown(f.about)
			continue
		}
		waiting = append(waiting, f)
		m.wakeAt = min(m.wakeAt, f.sendAt)
	}
	m.detection.delayed = waiting
}
