package cluster

import (
	"bytes"
	"slices"

	"github.com/zeebo/xxh3"

	"kvorum/rules/cluster/bus"
)

// In a large cluster nearly all traffic would be gossip: 104 bytes to say that one node was heard lately. Two nodes
// of kvorum that know the same nodes need a single byte for it: the time since it was heard, at the place that the node
// has in the order of all IDs. So a packet tells of all nodes, and hardly any node has to be pinged because
// nobody has said anything about it.
//
//	header      hash of the IDs of all nodes that the sender knows: the receiver compares it with its own
//	extension   bus.Heard: the ages
//
// Other servers, and nodes that know other nodes than the receiver, get gossip as before. Gossip also says which
// nodes there are, where they are, and which may be down; so a few nodes always have an entry.
//
// COMPAT: cluster-gossip: Redis has only the gossip.
const (
	largeFrom   = 100 // nodes from which on a cluster is large
	gossipSame  = 3   // nodes that have an entry although the receiver knows them: it may lack the new address of one
	gossipLarge = 50  // nodes that a packet to another server tells something about
	gossipOf    = 4   // nodes drawn for each one that such a packet tells of, which is the one that was heard last
	pingShare   = 160 // every second a node pings one of so many, chosen at random among those not heard for long
	agesEvery   = 100 // shortest time between two packets with ages that a master sends to other masters, ms
)

func (m *Machine) large() bool { return len(m.list) >= largeFrom }

// roster has the nodes of a large cluster in the order of their IDs.
type roster struct {
	nodes  []*Node   // nodes whose ID is known; nil: the nodes have changed since
	sum    uint64    // hash of their IDs
	heard  bus.Heard // ages of the nodes that others are told; see heardAges
	nextAt int64     // time from which the next packet to another master has the ages
}

// fill finds the order of the nodes, unless it is known.
func (r *roster) fill(list []*Node) {
	if r.nodes != nil {
		return
	}
	r.heard = bus.Heard{}
	ids := make([]byte, 0, len(list)*bus.IDLen)
	for _, n := range list {
		if !n.is(bus.Handshake) {
			r.nodes = append(r.nodes, n)
		}
	}
	slices.SortFunc(r.nodes, func(a, b *Node) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	for _, n := range r.nodes {
		ids = append(ids, n.ID[:]...)
	}
	r.sum = xxh3.Hash(ids)
}

// order returns all nodes whose ID is known, in the order of the IDs, and the hash of the IDs; nothing in a small
// cluster.
func (m *Machine) order() ([]*Node, uint64) {
	if !m.large() {
		return nil, 0
	}
	m.roster.fill(m.list)
	return m.roster.nodes, m.roster.sum
}

// knowsSame reports whether a node has said that it knows the same nodes as this one, in a large cluster.
func (m *Machine) knowsSame(n *Node) bool {
	_, sum := m.order()
	return sum != 0 && n != nil && n.rosterSum == sum
}

// sendsAges decides whether the packet that is being made for a node says when each node was heard last. Masters ping each other
// for their leases far more often than these ages are needed.
func (m *Machine) sendsAges(to *Node) bool {
	if !m.self.votes() || !to.votes() {
		return true
	}
	if m.now < m.roster.nextAt {
		return false
	}
	m.roster.nextAt = m.now + agesEvery
	return true
}

// heardAges returns when each node was heard last. It is made anew when time has passed or anything else has changed, as
// a node that has just become doubtful must not look alive.
func (m *Machine) heardAges() *bus.Heard {
	h, at := &m.roster.heard, m.server.UnixMs/bus.HeardStep
	nodes, _ := m.order()
	if h.At == at && len(h.Ages) == len(nodes) {
		return h
	}
	h.At, h.Ages = at, h.Ages[:0]
	for _, n := range nodes {
		age := int64(0)
		if n != m.self {
			age = max(at-m.unixMs(n.pongAt)/bus.HeardStep, 0)
		}
		if age > bus.Unheard || len(n.reports) > 0 || n.is(bus.Down|bus.MaybeDown|bus.NoAddress) {
			age = bus.Unheard
		}
		h.Ages = append(h.Ages, byte(age))
	}
	return h
}

// readAges takes over when the sender, or those whom it believes, have heard each node.
func (m *Machine) readAges(sender *Node) {
	h := &m.packet.Heard
	nodes, sum := m.order()
	if len(h.Ages) < len(nodes) || m.packet.Roster != sum {
		return
	}
	own := m.heardAges()
	later := int(h.At - own.At)
	for i, known := range own.Ages {
		age := h.Ages[i]
		if age == bus.Unheard || known != bus.Unheard && int(age) >= int(known)+later {
			continue // nothing newer: most nodes need no check
		}
		n := nodes[i]
		if n == m.self {
			continue
		}
		if len(n.reports) > 0 && sender.votes() {
			m.weigh(n, sender, false)
		}
		m.believe(n, (h.At-int64(age))*bus.HeardStep-m.server.UnixMs+m.now)
	}
}
