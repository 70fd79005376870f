package cluster

import (
	"errors"
	"fmt"
	"kvorum/rules/machine"

	"kvorum/base/logx"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// Slots that the servers move by themselves (CLUSTER MIGRATESLOTS). The new owner claims them under an
// epoch that is newer than all others, so the claim reaches every node like that of a new master.

// ErrNotOwned says that slots are not served by the node that is to give them away.
var ErrNotOwned = errors.New("Slots are no longer owned by source node")

// Knows reports whether this node has learned since its start who serves which slot. Most masters have answered it then, and
// did not correct it. Before that it must neither take slots nor give any away: its claims would be new, but what they are
// about may be old.
func (m *Machine) Knows(now int64) bool {
	return m.health.ok || now < m.lease.until && m.health.firstAt != 0 && !m.booting(now)
}

// MayTakeSlots returns why this node cannot take slots of another one, nil if it can.
func (m *Machine) MayTakeSlots(slots *slot.Set, from []byte) error {
	if m.self.is(bus.Replica) {
		return errors.New("Slot migration can only be used on primary nodes.")
	}
	if err := m.siteRefusal(); err != nil {
		return err
	}
	n, err := m.find(from)
	if err == nil && !n.Owned(slots) {
		return ErrNotOwned
	}
	return err
}

// TakeSlots gives this master slots of another one, which has agreed. epoch is the epoch of the other node, as
// it knows it. The new owner's epoch is returned. Nobody hears from this node until the disk has the claim.
func (m *Machine) TakeSlots(slots *slot.Set, from []byte, epoch uint64) (uint64, error) {
	if err := m.MayTakeSlots(slots, from); err != nil {
		return 0, err
	}
	m.log(logx.LevelNotice, "Took %d slots over from %s.", slots.Len(), m.Find(from).describe())
	return m.ClaimSlots(slots, epoch), nil
}

// ClaimSlots does what TakeSlots does, whoever serves the slots. A replica claims nothing: its group has another master, which does.
func (m *Machine) ClaimSlots(slots *slot.Set, epoch uint64) uint64 {
	if m.self.is(bus.Replica) {
		return 0
	}
	m.epoch = max(m.maxEpoch(), epoch) + 1
	m.self.ConfigEpoch = m.epoch
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		delete(m.slots.importing, s)
		m.assign(s, m.self)
	}
	m.log(logx.LevelNotice, "New configEpoch set to %d", m.epoch)
	m.changed(doState)
	m.out.seal = true
	m.pong(false, machine.Synced)
	return m.epoch
}

// Cede gives slots of this master to another one, which has taken them under the given epoch. It changes
// nothing if the bus has told this already. The other node's own packets will tell its new epoch, and which of its other
// slots it still has: this node may know an old state of them, and must not uphold that under the new epoch.
func (m *Machine) Cede(slots *slot.Set, to []byte, epoch uint64) error {
	n, err := m.find(to)
	if err != nil {
		return err
	}
	if n == m.self || n.is(bus.Replica) {
		return fmt.Errorf("Node %s takes no slots", to)
	}
	m.epoch = max(m.epoch, epoch)
	claims := *n.slots
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		claims.Add(s)
		if m.slots.owner[s] == m.self {
			m.slots.released.Add(s) // the claim counts even if the epoch of this node has grown meanwhile
		}
	}
	m.changed(0)
	m.claim(n, n.ConfigEpoch, &claims)
	return nil
}

// Reclaim gives the slots of this master an epoch that is newer than all others, so that the claim of a node that
// has failed after TakeSlots, which nobody has heard of yet, does not count. That claim has the next epoch.
func (m *Machine) Reclaim() {
	m.epoch = m.maxEpoch() + 2
	m.self.ConfigEpoch = m.epoch
	m.log(logx.LevelNotice, "New configEpoch set to %d", m.epoch)
	m.changed(0)
	m.pong(false, machine.Synced)
}

// IsDown reports whether the masters agree that a node is down.
func (n *Node) IsDown() bool { return n.is(bus.Down) }

// IsReplica reports whether a node is a replica.
func (n *Node) IsReplica() bool { return n.is(bus.Replica) }

// Owned reports whether a node serves all the given slots.
func (n *Node) Owned(slots *slot.Set) bool {
	for i := range slots {
		if slots[i]&^n.slots[i] != 0 {
			return false
		}
	}
	return true
}

// OwnSlots returns the slots that a node serves, for use while the Machine stays as it is. Nobody changes the set.
func (n *Node) OwnSlots() *slot.Set { return n.slots }

// Opened reports whether slots of this node are being moved key by key (CLUSTER SETSLOT).
func (m *Machine) Opened() (importing, migrating bool) {
	return len(m.slots.importing) > 0, len(m.slots.migrating) > 0
}

// OwnerOf returns who serves a slot, nil for nobody.
func (m *Machine) OwnerOf(s int) *Node { return m.slots.owner[s] }

// Hold returns a View in which requests for some own slots wait, because these are being handed over.
func (v *View) Hold(slots *slot.Set, number uint64) *View {
	if number == 0 {
		return v // nothing was ever held
	}
	held := *v
	held.Holds = number
	if slots == nil {
		return &held
	}
	held.Held = slots
	for i := range held.Own {
		held.Own[i] &^= slots[i]
	}
	return &held
}
