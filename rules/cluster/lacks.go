package cluster

import (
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

// A replica that was slow may notice the crash of its master before it reads the master's last packet. Its offset can be compared with
// that of the packet only if the master has not restarted in between, with another history. So the replication link must have ended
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
	// sameRun says that upTo comes from the process whose link to this replica has just ended.
	sameRun bool
}

// noteGain notes that the master of this node's shard gets a slot from another shard. This node may have just started, and learn at
// once that it is a replica now.
func (m *Machine) noteGain(s int) {
	follows := m.sight.Linked && m.sight.SilentMs <= lackFreshMs && !m.data.foreign
	if owner := m.slots.owner[s]; owner != nil && owner.Shard != m.self.Shard && !follows {
		m.data.lacks.slots.Add(s)
		m.data.lacks.upTo = -1
	}
}

// noteMasterEnd takes over the offset of the master, which has sent the present packet, if it has the slots by then.
func (m *Machine) noteMasterEnd() {
	l, claims := &m.data.lacks, (*slot.Set)(m.packet.Claims)
	if l.slots == noSlots || l.upTo >= 0 {
		return
	}
	for i := range l.slots {
		if l.slots[i]&^claims[i] != 0 {
			return
		}
	}
	silent := m.sight.SilentMs
	l.upTo, l.sameRun = m.packet.Offset, !m.sight.Linked && silent >= 0 && silent <= lackJustMs && m.packetVia.since+lackOlderMs <= m.now-silent
}

// noteCaughtUp looks whether this replica has caught up with its master.
func (m *Machine) noteCaughtUp() {
	l, master := &m.data.lacks, m.self.master
	follows := m.sight.Linked || l.sameRun
	if l.slots == noSlots || master != nil && (l.upTo < 0 || !follows || m.data.foreign || m.sight.Source != m.AddressOf(master) || m.sight.Offset < l.upTo) {
		return
	}
	*l = lacks{upTo: -1}
	m.out.save = true
}

// inherits reports whether this replica, which replaces its master, takes a slot over. A replica that was told to do so takes all.
func (m *Machine) inherits(s int) bool {
	return m.manual.isReady() || m.sight.MasterEmpty || !m.data.lacks.slots.Has(s)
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

// tellLeft logs which slots stay with the old master.
func (m *Machine) tellLeft(old *Node) {
	if old.slotCount > 0 {
		m.log(logx.LevelWarning, "%d slots stay with %s: this node may lack keys that it received with them. If it never "+
			"comes back, kvorum cluster fix --fix-with-unreachable-masters assigns the slots to other nodes, with only the keys that have arrived here.", old.slotCount, old.describe())
	}
}
