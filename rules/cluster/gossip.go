package cluster

import (
	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// gossip begins a packet with what this node knows about others: some at random, and all that may be
// down, so that the masters soon agree about these.
func (m *Machine) gossip(t bus.Type, to *Node) []byte {
	m.pings++
	others := len(m.list) - 2 // without this node and the receiver
	wanted, draws := min(max(len(m.list)/gossipShare, gossipMin), others), 1
	brief := m.knowsSame(to)
	if brief || m.large() && to != nil && to.heardAt == 0 { // a node that has not answered yet may know all others
		wanted = gossipSame
	} else if m.large() {
		wanted, draws = gossipLarge, gossipOf
	}
	ages := len(m.list)/bus.GossipLen + 1 // capacity for them, counted in entries
	introduced := m.introductionsFor(to)
	b := m.header(t, max(wanted, 0)+m.detection.suspects+len(introduced)+ages+1)
	for _, mentioned := range [...][]*Node{introduced, m.detection.withdrawn} {
		for _, n := range mentioned {
			if n != to && m.nodes[n.ID] == n && !n.is(bus.Myself|bus.Handshake|bus.NoAddress|bus.MaybeDown) {
				n.gossiped = m.pings
				b = m.appendGossipAbout(b, n)
			}
		}
	}
	if to != nil && to.master != nil && to.master != m.self && to.master.gossiped != m.pings &&
		!to.master.is(bus.Handshake|bus.NoAddress|bus.MaybeDown) {
		to.master.gossiped = m.pings
		b = m.appendGossipAbout(b, to.master) // a replica must know when its master was last heard
	}
	for tries := 3 * wanted; wanted > 0 && tries > 0; tries-- {
		n := m.list[m.random.Intn(len(m.list))]
		for range draws - 1 {
			if other := m.list[m.random.Intn(len(m.list))]; other.pongAt > n.pongAt {
				n = other
			}
		}
		if n == m.self || n == to || n.gossiped == m.pings || n.is(bus.Handshake|bus.NoAddress|bus.MaybeDown) ||
			n.out == nil && n.slotCount == 0 {
			continue
		}
		n.gossiped = m.pings
		b = m.appendGossipAbout(b, n)
		wanted--
	}
	if m.detection.suspects > 0 {
		for _, n := range m.list {
			if n.is(bus.MaybeDown) && !n.is(bus.Handshake) {
				b = m.appendGossipAbout(b, n)
			}
		}
	}
	if brief && m.sendsAges(to) {
		b = bus.AppendHeard(b, m.heardAges())
	}
	return b
}

// appendGossipAbout adds what this node knows about another one.
func (m *Machine) appendGossipAbout(b []byte, n *Node) []byte {
	tls := m.settings.TLS
	return bus.AppendGossip(b, &bus.Gossip{
		ID: n.ID, PingSec: m.unixSec(n.pingSent), PongSec: uint32(m.lastHeard(n) / 1000),
		IP: n.IP, Port: n.port(tls), OtherPort: n.port(!tls), BusPort: n.BusPort, Flags: n.Flags,
	})
}

// unixMs returns the wall time of a moment, 0 for 0.
func (m *Machine) unixMs(at int64) int64 {
	if at == 0 {
		return 0
	}
	return m.server.UnixMs - (m.now - at)
}

func (m *Machine) unixSec(at int64) uint32 { return uint32(m.unixMs(at) / 1000) }

// readGossip takes over what the sender says about others. sender is nil for a Meet of a node that
// is not known yet: what it says about nodes that are not known either does not count.
func (m *Machine) readGossip(sender *Node) {
	for i := range m.packet.Gossip {
		g := &m.packet.Gossip[i]
		n := m.nodes[g.ID]
		if n == nil {
			if sender != nil && g.Flags&bus.NoAddress == 0 && !m.bans.has(g.ID, m.now) {
				m.introduce(g)
			}
			continue
		}
		if n == m.self {
			continue
		}
		if sender != nil && sender.votes() {
			m.weigh(n, sender, g.Flags&(bus.Down|bus.MaybeDown) != 0)
		}
		if n == m.self.master {
			m.noteHearsay(sender, g)
		}
		m.compareGossip(n, g)
	}
	if sender != nil {
		m.readAges(sender)
	}
}

// introduce adds a node that another one knows.
func (m *Machine) introduce(g *bus.GossipView) {
	if _, ok := bus.ParseID(g.ID[:]); !ok {
		return
	}
	n := m.newNode(g.ID, g.Flags&^(bus.Myself|bus.Handshake|bus.MeetAgain|bus.Down|bus.MaybeDown|bus.Extensible))
	n.IP, n.BusPort = string(g.Addr), g.BusPort
	m.setPorts(n, g.Port, g.OtherPort)
	m.changed(0)
}

// compareGossip uses what another node knows better: when a node was seen last, and where a node can
// be reached that this one cannot reach.
func (m *Machine) compareGossip(n *Node, g *bus.GossipView) {
	if g.Flags&(bus.Down|bus.MaybeDown) != 0 {
		return
	}
	m.believe(n, int64(g.PongSec)*1000-m.server.UnixMs+m.now)
	// Two nodes that have swapped their addresses reach only themselves. A recovering master cannot wait for the node timeout.
	moved := n.is(bus.NoAddress) && n.taken != Address{string(g.Addr), g.BusPort}
	if !(moved || n.is(bus.Down|bus.MaybeDown)) || g.Flags&bus.NoAddress != 0 {
		return
	}
	m.moveTo(n, string(g.Addr), g.Port, g.OtherPort, g.BusPort)
}

// believe notes when another node has heard a node, unless this node waits for an answer itself. That postpones the next ping, which
// a node in FAIL state must get: only its own pong clears the state.
func (m *Machine) believe(n *Node, pongAt int64) {
	const ahead = 500 // ms that the clocks of two nodes may differ
	isNewer, needsPong := pongAt > n.pongAt && pongAt <= m.now+ahead, n.pingSent != 0 || n.is(bus.Down)
	if isNewer && !needsPong && m.reporters(n) == 0 {
		n.pongAt = pongAt
	}
}

// weigh notes whether a master can reach a node.
func (m *Machine) weigh(n, by *Node, down bool) {
	if !down {
		if n.withdraw(by) {
			m.log(logx.LevelVerbose, "Node %s reported node %s is back online.", by.describe(), n.describe())
		}
		return
	}
	if n.accuse(by, m.now) {
		m.log(logx.LevelVerbose, "Node %s reported node %s as not reachable.", by.describe(), n.describe())
	}
	m.convict(n)
}
