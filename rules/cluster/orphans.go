package cluster

import (
	"bytes"
	"slices"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// orphanDelay is for how long a master must have had no working replica before another master's
// replica moves to it, ms. Meanwhile a failover may give it some.
const orphanDelay = 5000

// adoptOrphan makes this replica follow a master that has lost all its replicas, if this replica's own
// master has enough others. Of all replicas that could do so, the one that comesFirst does.
func (m *Machine) adoptOrphan() {
	own := m.self.master
	mayMove := m.settings.MovesReplicas && m.self.isActive() && !m.server.Group.InGroup // a group needs all its members
	if !mayMove || !m.health.ok || own == nil {
		return
	}
	orphan, replicasMax := m.findOrphan()
	if orphan == nil || replicasMax < 2 || own.working() != replicasMax || m.isSwitchingOver() {
		return
	}
	spare := 0
	for _, r := range own.replicas {
		switch {
		case r.is(bus.Down | bus.MaybeDown), r.isStandby():
			// The replica could not take over, so it is no spare.
		case r.placement.Is(bus.Unsynced):
			return // it is no copy yet, and may be the first half of a swap of replicas
		default:
			spare++
		}
	}
	if spare <= m.settings.Barrier || m.now-orphan.orphanedAt <= orphanDelay || !m.comesFirst(orphan, replicasMax) {
		return
	}
	m.log(logx.LevelNotice, "Migrating to orphaned master %s", orphan.ID)
	m.follow(orphan)
}

// findOrphan returns a master with slots that once had replicas and now has none that works, and the
// largest number of working replicas that any master has.
func (m *Machine) findOrphan() (orphan *Node, replicasMax int) {
	for _, n := range m.list {
		if !n.is(bus.Master) || n.is(bus.Down) {
			n.orphanedAt = 0
			continue
		}
		working := n.working()
		replicasMax = max(replicasMax, working)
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
	return orphan, replicasMax
}

// comesFirst reports whether this replica is the first among those whose masters have the given number of working replicas: those outside
// the orphan's host or zone come first, and then the smallest ID. Redis and Valkey go by the ID alone. If one of them is
// a candidate, all do so, or else two replicas would move.
//
// COMPAT: cluster-orphan-domain: Redis knows no hosts here.
func (m *Machine) comesFirst(orphan *Node, replicasMax int) bool {
	var candidates []*Node
	for _, n := range m.list {
		if n.is(bus.Master) && n.working() == replicasMax {
			candidates = append(candidates, n.replicas...)
		}
	}
	candidates = slices.DeleteFunc(candidates, (*Node).isStandby)
	goesByID := func(n *Node) bool { return !n.IsDown() && !n.placement.Is(bus.Placed) }
	if !slices.ContainsFunc(candidates, goesByID) {
		layout := m.Layout()
		level := layout.Level()
		domain := func(n *Node) string { return layout.ByID(n.ID.String()).Domain(level) }
		outside := slices.DeleteFunc(slices.Clone(candidates), func(n *Node) bool {
			return n.is(bus.Down|bus.Handshake) || domain(n) == domain(orphan)
		})
		if len(outside) > 0 {
			candidates = outside
		}
	}
	before := func(n *Node) bool { return bytes.Compare(n.ID[:], m.self.ID[:]) < 0 }
	return slices.Contains(candidates, m.self) && !slices.ContainsFunc(candidates, before)
}
