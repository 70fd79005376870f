package cluster

import "kvorum/rules/cluster/bus"

// A replica that stops before its master lacks the writes that the master acknowledges afterwards. The age of its data
// (dataage.go) does not show that: they may be only milliseconds behind. After a restart of all nodes it may be back first, or the
// master may be flagged FAIL because the others have not found its new address yet:
//
//	replica  ── stops ──────────────── starts ─── holds no election ───┬── catches up
//	master   ──── takes writes ── stops ─────────────────────── starts ┘
//
// So a replica that has not caught up with its master since its start holds no election until the master has been flagged FAIL
// for as long as data are valid (validMs). A link alone is not enough: the master stays flagged for a while after it is back,
// and an election at that moment would cut the resync short.
//
// COMPAT: cluster-data-age: a replica of Redis that has not reached its master since its start never takes over.

// catchUp is how far a node is in getting the current data of its shard after its start.
type catchUp struct {
	done   bool
	target int64 // offset that the master had told when this replica first had a link to it
	known  bool  // target is valid
}

// noteCatchUp records whether this node has had the current data of its shard since its start.
func (m *Machine) noteCatchUp() {
	c, master := &m.data.catchUp, m.self.master
	switch {
	case c.done:
		// The node has caught up once, which holds until its next start.
	case master == nil:
		c.done = m.health.ok && m.self.slotCount > 0 // a master that has just started may have been replaced meanwhile
	case m.server.SilentMs < 0 || m.data.foreign:
		c.known = false
	case master.heardAt == 0:
		c.done = !m.server.Linked // the master was back and has failed before it told its offset: an ordinary failure
	default:
		// The target does not grow with the master's offset, which a replica under load may never reach.
		if !c.known || master.Offset < c.target {
			c.target, c.known = master.Offset, true
		}
		c.done = m.server.Offset >= c.target
	}
}

// awaitsMaster reports whether this replica still gives its master time to bring newer data than it has loaded from its files.
func (m *Machine) awaitsMaster() bool {
	master := m.self.master
	if m.data.catchUp.done || master.resigned || m.server.MasterEmpty { // in the last two cases the master has lost its data
		return false
	}
	return master.is(bus.Down) && m.now < max(master.failedAt, m.health.firstAt)+m.settings.validMs()
}
