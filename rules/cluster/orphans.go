package cluster

import (
	"bytes"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// orphanDelay is for how long a master must have had no working replica before another master's
// replica moves to it, ms. Meanwhile a failover may give it some.
const orphanDelay = 5000

// adoptOrphan makes this replica follow a master that has lost all its replicas, if this replica's own
// master has enough others. Of all replicas that could do so, the one with the smallest ID does.
func (m *Machine) adoptOrphan() {
	own := m.self.master
	if !m.settings.MovesReplicas || !m.health.ok || own == nil || m.sight.Group.On { // a group needs all its members
		return
	}
	orphan, most := m.findOrphan()
	if orphan == nil || most < 2 || own.working() != most {
		return
	}
	spare := 0
	for _, r := range own.replicas {
		if !r.is(bus.Down | bus.MaybeDown) {
			spare++
		}
	}
	if spare <= m.settings.Barrier || m.now-orphan.orphanedAt <= orphanDelay || !m.comesFirst(most) {
		return
	}
	m.log(logx.LevelNotice, "Migrating to orphaned master %s", orphan.ID)
	m.follow(orphan)
}

// findOrphan returns a master with slots that once had replicas and now has none that works, and the
// largest number of working replicas that any master has.
func (m *Machine) findOrphan() (orphan *Node, most int) {
	for _, n := range m.list {
		if !n.is(bus.Master) || n.is(bus.Down) {
			n.orphanedAt = 0
			continue
		}
		working := n.working()
		most = max(most, working)
		if working > 0 || n.slotCount == 0 || !n.is(bus.MigrateTo) {
			n.orphanedAt = 0
			continue
		}
		if n.orphanedAt == 0 {
			n.orphanedAt = m.now
		}
		if orphan == nil || n.orphanedAt < orphan.orphanedAt {
			orphan = n
		}
	}
	return orphan, most
}

// comesFirst reports whether this replica has the smallest ID among those whose masters have the given
// number of working replicas.
func (m *Machine) comesFirst(most int) bool {
	for _, n := range m.list {
		if !n.is(bus.Master) || n.working() != most {
			continue
		}
		for _, r := range n.replicas {
			if bytes.Compare(r.ID[:], m.self.ID[:]) < 0 {
				return false
			}
		}
	}
	return true
}
