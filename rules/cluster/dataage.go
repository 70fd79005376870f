package cluster

import "kvorum/rules/cluster/bus"

// A replica whose data lack much of what its master has taken must not replace it. While the server runs, the age of its
// data is the time since it last heard its master. A replica that has started and not reached its master yet compares two
// Unix times, which all nodes keep in nodes.conf:
//
//	nodes.conf of the replica    the data were complete ──┐
//	                                                     ├ age
//	any node                    the master was last heard ┘
//
// So a replica that was away while its master went on is too old, however young its process is. But if all servers have
// ended together, and the master does not come back, the replica has the newest data, however long ago that was.
//
// Clocks of different hosts may differ by minutes, so times of other nodes are first translated to the clock of this host.
// Nodes of kvorum say what time it is for them. A node of Redis only says when it got the newest answer of this node.
//
// A replica in front of data that it cannot have, in databases that only its master has, is too old at once.
//
// COMPAT: cluster-data-age: a replica of Redis that has not reached its master since its start never takes over, unless
// cluster-replica-validity-factor is 0.

const (
	saveShare = 4      // nodes.conf is written four times in the time for which data are valid, so that its times are
	saveMin   = 1000   // ms between two writes that only keep the times
	saveMax   = 60_000 // ms between two writes that only keep the times
)

// ownData is what a node knows about its data.
type ownData struct {
	filled     bool  // there are any
	foreign    bool  // this replica still has the data of another shard, or none
	completeTo int64 // Unix time in ms up to which the data are complete; 0: unknown
	lacks      lacks
	tenure     tenure
	order      doubtfulOrder
	hearsay    hearsay
	catchUp    catchUp
}

// validMs returns for how long a replica may have been without its master; 0: for any time.
func (s *Settings) validMs() int64 {
	if s.ValidityFactor == 0 {
		return 0
	}
	return s.ReplicaPing + s.Timeout*s.ValidityFactor
}

// lastHeard returns the Unix time in ms at which any node last heard a node, as far as this one knows; 0: never.
func (m *Machine) lastHeard(n *Node) int64 { return max(n.heardUnixMs, m.unixMs(n.pongAt)) }

// noteAge keeps the time up to which the data of this node are complete.
func (m *Machine) noteAge() {
	switch s := &m.server; {
	case m.self.is(bus.Master):
		if m.health.ok { // a master that has just started may have been replaced meanwhile
			m.data.completeTo = s.UnixMs
		}
	case s.SilentMs >= 0 && !m.data.foreign:
		m.data.completeTo = s.UnixMs - s.SilentMs
	}
}

// hearsay is what others have said about the master of this replica since the replica has started.
type hearsay struct {
	about *Node
	heard map[*Node]int64 // Unix time in ms at which about was last heard, by the clock of the node that says so
}

// noteHearsay notes when the sender, or those whom it believes, have last heard the master of this replica.
func (m *Machine) noteHearsay(sender *Node, g *bus.GossipView) {
	if sender == nil || m.server.SilentMs >= 0 {
		return
	}
	if h := &m.data.hearsay; h.about != m.self.master {
		*h = hearsay{about: m.self.master, heard: make(map[*Node]int64)}
	}
	m.data.hearsay.heard[sender] = int64(g.PongSec) * 1000
}

// compareClocks finds out by how much the clock of the sender of the present packet is ahead. A node of Redis says when it got
// the newest answer of this node, so this must happen before the packet is answered.
func (m *Machine) compareClocks(n *Node) {
	p := &m.packet
	if p.UnixMs != 0 {
		n.ahead, n.clocked = p.UnixMs-m.server.UnixMs, true
		return
	}
	for i := range p.Gossip {
		if g := &p.Gossip[i]; g.ID == m.self.ID && g.PongSec != 0 && n.answeredAt != 0 {
			n.ahead, n.clocked = int64(g.PongSec)*1000-m.unixMs(n.answeredAt), true
		}
	}
}

// masterHeard returns the Unix time in ms, by the clock of this host, at which any node last heard the master. known says that
// a majority of the masters has told it. Nodes that do not tell it for long, or not by which clock, are taken as they are.
func (m *Machine) masterHeard() (unixMs int64, known bool) {
	master, waited := m.self.master, m.now-m.health.firstAt > m.settings.Timeout
	unixMs = m.lastHeard(master)
	count := 0
	for _, n := range m.list {
		at, reported := m.data.hearsay.heard[n]
		reported = reported && m.data.hearsay.about == master && (n.clocked || waited)
		if reported {
			unixMs = max(unixMs, min(at-n.ahead, m.server.UnixMs))
		}
		if n.votes() && n.heardAt != 0 && (reported || n == master || waited) {
			count++
		}
	}
	return unixMs, count >= m.majority()
}

// tooOld returns why the data of this replica must not replace those of its master, "" if they may.
func (m *Machine) tooOld() string {
	const old = "Disconnected from master for longer than allowed. Please check the 'cluster-replica-validity-factor' configuration option."
	s, age := &m.settings, m.server.SilentMs
	switch {
	case m.server.Stopped:
		return "The master has data in databases that this node does not have."
	case s.validMs() == 0, m.server.MasterEmpty: // a master without data has nothing newer
		return ""
	case age >= 0:
		if age > s.Timeout {
			age -= s.Timeout // every master is silent for as long before it counts as down
		}
	case m.data.completeTo == 0:
		return "The age of the data that this replica has loaded is unknown."
	default:
		heard, known := m.masterHeard()
		if !known {
			return "Too few masters have reported when they last heard from the master." // whoever let it take writes is among a majority
		}
		age = heard - m.data.completeTo
	}
	if age > s.validMs() {
		return old
	}
	return ""
}

// keepTimes has nodes.conf written from time to time, so that its times are right also after a crash.
func (m *Machine) keepTimes() {
	period := int64(saveMax)
	if valid := m.settings.validMs(); valid != 0 {
		period = min(max(valid/saveShare, saveMin), saveMax)
	}
	if m.now-m.savedAt >= period && len(m.list) > 1 {
		m.out.save = true
	}
}

// LoadedFrom says that the data of this node are those of a file with this Unix time in ms, and not all that the node had
// when it ended.
func (m *Machine) LoadedFrom(unixMs int64) { m.data.completeTo = min(m.data.completeTo, unixMs) }
