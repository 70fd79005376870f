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
// So an order is outdated if it begins before all offsets that the present master has told on the bus, as a master. In doubt it
// counts: a master that shuts down may rely on its successor for the data.

// tenure is the lowest such offset.
type tenure struct {
	master *Node // nil: none is known
	offset int64
}

// noteTenure looks at the present packet, which is of this node's master.
func (m *Machine) noteTenure() {
	t, p := &m.data.tenure, &m.packet
	if p.Flags&bus.Master == 0 {
		return
	}
	if t.master != m.self.master || p.Offset < t.offset {
		*t = tenure{m.self.master, p.Offset}
	}
}

// ObeyOrder begins the failover that the stream has just ordered for the replica with an ID, if that is this node and the order is
// not outdated. Sight.Offset is where the order begins.
func (m *Machine) ObeyOrder(id string) error {
	if m.self.ID.String() != id {
		return nil
	}
	if t := m.data.tenure; t.master != nil && t.master == m.self.master && m.sight.Offset < t.offset {
		m.log(logx.LevelNotice, "Ignoring a failover order in the replication stream: it is older than the present master.")
		return nil
	}
	return m.Failover(true, false)
}
