package slotmove

import (
	"sync"
	"sync/atomic"

	"kvorum/base/slot"
	rules "kvorum/rules/slotmove"
)

// doubts has the leaving slots of which a key may be on the target, too: MIGRATE has sent the key, and has not deleted it for good.
// If a client deleted such a key here, the next one would be sent to the target and find the old value. So with min-sync-replicas
// the keys that are still here do not change until the move of their slot ends.
type doubts struct {
	mu    sync.Mutex               // held while slots is replaced
	slots atomic.Pointer[slot.Set] // nil: there are none
}

// add puts slots in doubt.
func (d *doubts) add(slots *slot.Set) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old := d.slots.Load(); old != nil {
		for i := range slots {
			slots[i] |= old[i]
		}
	}
	d.store(slots)
}

// keep ends the doubts about all slots but those that leaving returns; nil: about all.
func (d *doubts) keep(leaving func() *slot.Set) {
	old := d.slots.Load()
	if old == nil {
		return
	}
	ended := *old // slots that are put in doubt during the call of leaving stay so
	if leaving != nil {
		for i, bits := range leaving() {
			ended[i] &^= bits
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := d.slots.Load(); now != nil {
		rest := *now
		for i := range rest {
			rest[i] &^= ended[i]
		}
		d.store(&rest)
	}
}

// store replaces the slots. The mutex is held.
func (d *doubts) store(slots *slot.Set) {
	if slots.Len() == 0 {
		slots = nil
	}
	d.slots.Store(slots)
}

// Doubt implements command.MoveHost.
func (m *Mover) Doubt(s int) {
	var one slot.Set
	one.Add(s)
	m.doubts.add(&one)
}

// Doubts implements command.MoveHost.
func (m *Mover) Doubts(s int) bool {
	slots := m.doubts.slots.Load()
	return slots != nil && slots.Has(s)
}

// Trouble says why this master with min-sync-replicas refuses some writes; "": it does not. Any goroutine.
func (m *Mover) Trouble() string {
	if granted, _ := m.undecided.Load().([]slot.Range); granted != nil {
		return "the slots " + rules.Text(granted) + " are blocked until the target of their migration says whether it has taken them. " +
			"Start its shard. If that is gone for good, set min-sync-replicas 0 on all nodes of this shard, and turn it on again once the slots take writes"
	}
	slots := m.doubts.slots.Load()
	if slots == nil {
		return ""
	}
	return "the migration of the slots " + rules.Text(slots.Ranges()) + " was interrupted, so their keys may be on two nodes, and cannot be " +
		"changed here. 'kvorum cluster fix' finishes the migration"
}
