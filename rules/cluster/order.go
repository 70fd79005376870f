package cluster

import (
	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// A Valkey master that shuts down names its successor in the stream. If that replica is down, another one is elected, and the order stays
// in its backlog. The named replica reads it when it returns, before all writes of the new master:
//
//	old master  ── order ┤
//	new master           ├── first packet that the replica gets ── writes ──►
//
// So an order is outdated if it begins before all offsets that the present master has told on the bus, as a master. If it has
// told none, the order counts when the link ends right behind it: that master has shut down, and may rely on its successor for the data.
// It sends no packet after its order.

// tenure is the lowest such offset.
type tenure struct {
	master *Node // nil: none is known
	offset int64
}

// doubtfulOrder is an order that has come before any offset of the master.
type doubtfulOrder struct {
	master *Node // nil: there is none
	offset int64 // where it begins
	until  int64
}

const (
	orderBytesMax = 1024  // of the stream for an order
	orderValidMs  = 5_000 // the order is the last act of that master, but its sockets stay open while the kernel frees its memory
)

// noteTenure looks at the present packet, which is of this node's master.
func (m *Machine) noteTenure() {
	t, p := &m.data.tenure, &m.packet
	if p.Flags&bus.Master == 0 {
		return
	}
	if t.master != m.self.master || p.Offset < t.offset {
		*t = tenure{m.self.master, p.Offset}
	}
	if o := m.data.order; o.master == t.master && o.offset < t.offset && m.server.Linked { // the master has outlived the order
		m.data.order = doubtfulOrder{}
	}
}

// ObeyOrder begins the failover that the stream has just ordered for the replica with an ID, if that is this node and the order is
// not outdated. ServerView.Offset is where the order begins.
func (m *Machine) ObeyOrder(id string) error {
	if m.self.ID.String() != id {
		return nil
	}
	switch t := m.data.tenure; {
	case m.self.master != nil && t.master != m.self.master:
		m.data.order = doubtfulOrder{m.self.master, m.server.Offset, m.now + orderValidMs}
		m.log(logx.LevelNotice, "The replication stream orders a failover, which begins if the master ends the link now.")
	case m.server.Offset < t.offset:
		m.log(logx.LevelNotice, "Ignoring a failover order in the replication stream: it is older than the present master.")
	default:
		return m.Failover(true, false)
	}
	return nil
}

// settleOrder obeys a doubtful order, or drops it, as soon as the stream shows which is right.
func (m *Machine) settleOrder() {
	o := m.data.order
	if o.master == nil {
		return
	}
	outdated := o.master != m.self.master || m.now > o.until || m.server.Offset < o.offset || max(m.server.Offset, o.master.Offset) > o.offset+orderBytesMax
	if !outdated && m.server.Linked {
		return
	}
	m.data.order = doubtfulOrder{}
	if outdated {
		return
	}
	if err := m.Failover(true, false); err != nil {
		m.log(logx.LevelWarning, "The failover that the master has ordered cannot begin: %v", err)
	}
}
