package cluster

import (
	"kvorum/base/lineage"
	"kvorum/base/logx"
	"kvorum/base/slot"
)

// A master can get slots of another shard while one of its replicas is away. The replica lacks the keys of these slots until it has
// caught up with the master. If the master fails before, the replica takes over all other slots. These stay with the old master:
// nobody else has their keys.
//
//	master  ── gets slots with their keys ─────────────────────────── fails
//	replica    is away ───── starts, and learns whose slots they are ── takes over all slots but these
//
// A replica that follows the master gets the keys before the master claims the slots.
//
// COMPAT: cluster-lacked-slots: a replica of Redis takes over these slots, too, and their keys are lost.

// lackFreshMs is how long the master may have sent nothing to a replica that follows it. Moves wait longer than this for replicas.
const lackFreshMs = 20_000

// A replica that was slow may notice the crash of its master before it reads the master's last packet. If that has no replication
// ID, as from Redis, the offsets can be compared only if the master has not restarted in between. So the replication link must have ended
// at most lackJustMs ago, and the packet's connection must have been made lackOlderMs before that: those of a restarted master are
// accepted at about the time when the replica notices the end.
const (
	lackJustMs  = 2000
	lackOlderMs = 500
)

// lacks is what the data of a replica lack.
type lacks struct {
	slots slot.Set // slots that the master has got without this replica
	upTo  int64    // offset of the master at which it had their keys; -1: not known yet
	// position is upTo with the replication IDs, if the master tells them.
	position lineage.Position
	// sameRun is for a master that does not: to judge by the timing, upTo comes from the process whose link to this replica has just ended.
	sameRun bool
}

// noteGain notes that the master of this node's shard gets a slot from another shard. This node may have just started, and learn at
// once that it is a replica now.
func (m *Machine) noteGain(s int) {
	follows := m.server.Linked && m.server.SilentMs <= lackFreshMs && !m.data.foreign
	follows = follows && m.self.isActive() // a migration may give up waiting for a distant standby
	if owner := m.slots.owner[s]; owner != nil && owner.Shard != m.self.Shard && !follows {
		m.data.lacks.slots.Add(s)
		m.data.lacks.upTo = -1
	}
}

// noteMasterEnd takes over the offset of the master, which has sent the present packet, if it has the slots by then.
func (m *Machine) noteMasterEnd() {
	l, claims := &m.data.lacks, (*slot.Set)(m.packet.Claims)
	reported := m.packet.Position
	newStream := reported.Known() && reported.ID != l.position.ID // after a restart, the former one may never reach upTo
	if l.slots == noSlots || (l.upTo >= 0 && !newStream) {
		return
	}
	for i := range l.slots {
		if l.slots[i]&^claims[i]&m.self.master.slots[i] != 0 { // some may have moved on since
			return
		}
	}
	silent := m.server.SilentMs
	justUnlinked := !m.server.Linked && silent >= 0 && silent <= lackJustMs
	l.upTo, l.position = m.packet.Offset, reported
	l.sameRun = !reported.Known() && justUnlinked && m.packetVia.since+lackOlderMs <= m.now-silent
}

// noteCaughtUp checks whether this replica has caught up with its master.
func (m *Machine) noteCaughtUp() {
	l := &m.data.lacks
	if l.slots == noSlots || (m.self.master != nil && !m.hasLackedKeys()) {
		return
	}
	*l = lacks{upTo: -1}
	m.out.save = true
}

// hasLackedKeys reports whether this replica has its master's stream up to where the master had the keys of its new slots.
func (m *Machine) hasLackedKeys() bool {
	l := &m.data.lacks
	if l.upTo < 0 || m.data.foreign {
		return false
	}
	switch lineage.Compare(m.server.Position, l.position) {
	case lineage.Equal, lineage.Ahead:
		return true
	case lineage.Unknown:
		follows := m.server.Linked || l.sameRun
		return follows && m.server.Source == m.AddressOf(m.self.master) && m.server.Offset >= l.upTo
	}
	return false
}

// inherits reports whether this replica, which replaces its master, takes a slot over. A replica that was told to do so takes all.
func (m *Machine) inherits(s int) bool {
	return m.manual.isReady() || m.server.MasterEmpty || !m.data.lacks.slots.Has(s)
}

// inheritsAny reports whether this replica has something to take over.
func (m *Machine) inheritsAny() bool {
	slots := m.self.master.slots
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		if m.inherits(s) {
			return true
		}
	}
	return false
}

// logSlotsLeft logs which slots stay with the old master.
func (m *Machine) logSlotsLeft(old *Node) {
	if old.slotCount > 0 {
		m.log(logx.LevelWarning, "%d slots stay with %s: this node may lack keys that it received with them. If it never "+
			"comes back, kvorum cluster fix --fix-with-unreachable-masters assigns the slots to other nodes, with only the keys that have arrived here.", old.slotCount, old.describe())
	}
}
