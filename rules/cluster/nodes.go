package cluster

import (
	"bytes"
	"slices"

	"kvorum/rules/cluster/bus"
)

// newNode adds a node. Its shard is random until the node or its master tells another one.
func (m *Machine) newNode(id bus.ID, flags bus.Flags) *Node {
	n := &Node{ID: id, Shard: m.newID(), Flags: flags, addedAt: m.now, slots: &noSlots}
	m.nodes[id] = n
	m.list = append(m.list, n)
	m.loss.unmet, m.gaps, m.roster.nodes = false, true, nil
	return n
}

// rename gives a node another ID.
func (m *Machine) rename(n *Node, id bus.ID) {
	delete(m.nodes, n.ID)
	n.ID = id
	m.nodes[id] = n
	m.roster.nodes = nil
}

// idText returns the ID as a string, which is allocated only once.
func (n *Node) idText() string {
	if n.cachedID != string(n.ID[:]) {
		n.cachedID = n.ID.String()
	}
	return n.cachedID
}

// describe returns the words by which lines of the log name a node.
func (n *Node) describe() string { return n.ID.String() + " (" + n.Name + ")" }

func (n *Node) is(flags bus.Flags) bool { return n.Flags&flags != 0 }

// votes reports whether the node has a vote: a master with slots.
func (n *Node) votes() bool { return n.is(bus.Master) && n.slotCount > 0 }

// leader returns the master of a replica, and the node itself otherwise.
func (n *Node) leader() *Node {
	if n.is(bus.Replica) && n.master != nil {
		return n.master
	}
	return n
}

// working counts the replicas that are neither down nor standbys.
func (n *Node) working() int {
	count := 0
	for _, r := range n.replicas {
		if !r.is(bus.Down) && !r.isStandby() {
			count++
		}
	}
	return count
}

// clientPort returns the port that stands first in packets and in nodes.conf.
func (m *Machine) clientPort(n *Node) int { return n.port(m.settings.TLS) }

// Others returns the other nodes whose handshake has ended, for use while the Machine stays as it is.
func (m *Machine) Others() []*Node {
	return slices.DeleteFunc(slices.Clone(m.list), func(n *Node) bool { return n.is(bus.Myself | bus.Handshake) })
}

// AddressOf returns where a node takes requests of other servers. IP is empty or Port 0 while it is unknown.
func (m *Machine) AddressOf(n *Node) Address {
	return Address{n.IP, n.port(m.settings.ReplicationTLS)}
}

// port returns the port for clients with or without TLS.
func (n *Node) port(tls bool) int {
	if tls {
		return n.TLSPort
	}
	return n.Port
}

// setPorts takes over the ports of a packet, where the first one is for the encryption that the bus
// has.
func (m *Machine) setPorts(n *Node, first, other int) {
	n.Port, n.TLSPort = first, other
	if m.settings.TLS {
		n.Port, n.TLSPort = other, first
	}
}

// join makes a node the replica of a master.
func (m *Machine) join(n, master *Node) {
	m.leave(n)
	n.master = master
	if master != nil {
		master.replicas = append(master.replicas, n)
		// All nodes show replicas in the same order, so that clients can compare what the nodes say.
		slices.SortFunc(master.replicas, func(a, b *Node) int { return bytes.Compare(a.ID[:], b.ID[:]) })
		master.Flags |= bus.MigrateTo
	}
}

// leave ends what join began.
func (m *Machine) leave(n *Node) {
	master := n.master
	if master == nil {
		return
	}
	n.master = nil
	master.replicas = slices.DeleteFunc(master.replicas, func(r *Node) bool { return r == n })
	if len(master.replicas) == 0 {
		master.Flags &^= bus.MigrateTo
	}
}

// setMaster notes that a node is a master now.
func (m *Machine) setMaster(n *Node) {
	if n.is(bus.Master) {
		return
	}
	if n.master != nil {
		m.leave(n)
		if n != m.self {
			n.Flags |= bus.MigrateTo
		}
	}
	n.Flags, n.promotedAt = n.Flags&^bus.Replica|bus.Master, m.now
	m.changed(doState)
}

// setShard notes the shard of a node. A replica follows the shard of its master.
func (m *Machine) setShard(n *Node, shard bus.ID) {
	if n.Shard != shard {
		n.Shard = shard
		m.changed(0)
	}
	if m.self.master == n && m.self.Shard != shard {
		m.self.Shard = shard
		m.changed(0)
	}
}

// remove forgets a node, its slots, and what it has said about others.
func (m *Machine) remove(n *Node) {
	m.releaseAll(n)
	m.handOverMoves(n)
	m.warnOfClosedSlots(n)
	m.slots.endMovesWith(n)
	for _, other := range m.list {
		if other.successor == n {
			other.successor = nil
		}
		other.withdraw(n)
	}
	for _, r := range n.replicas {
		r.master = nil
	}
	n.replicas = nil
	m.leave(n)
	m.hangUp(n.out)
	m.hangUp(n.in)
	if m.nodes[n.ID] == n {
		delete(m.nodes, n.ID)
	}
	m.list = slices.DeleteFunc(m.list, func(other *Node) bool { return other == n })
	m.roster.nodes = nil
	if m.manual.by == n {
		m.endManual()
	}
	m.voting.forget(n)
	m.detection.cancelFail(n)
	m.changed(doState)
}
