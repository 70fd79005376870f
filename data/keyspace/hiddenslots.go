package keyspace

import "kvorum/base/slot"

// Hidden slots. While slots move between nodes of a cluster, a server has keys that it does not serve:
// those that have arrived before the slots are handed over, and those that it still has to delete
// afterwards. Clients do not see them, and the server does not let them expire: the node that serves the
// slot does, by its own clock.

// Hide hides slots, or shows them again. The caller is exclusive. Cost: a look at each hidden slot.
func (ks *Keyspace) Hide(slots *slot.Set, on bool) {
	next := slot.Set{}
	if old := ks.hidden.Load(); old != nil {
		next = *old
	}
	for i := range next {
		next[i] &^= slots[i]
		if on {
			next[i] |= slots[i]
		}
	}
	ks.SetHidden(&next)
}

// SetHidden hides exactly the given slots, in a keyspace by slots; others have no hidden ones. The caller is
// exclusive.
func (ks *Keyspace) SetHidden(slots *slot.Set) {
	if *slots == (slot.Set{}) || !ks.bySlot {
		slots = nil
	}
	ks.hidden.Store(slots)
	ks.countHidden()
}

// Hidden returns the hidden slots, nil if there are none. Nobody changes the set.
func (ks *Keyspace) Hidden() *slot.Set { return ks.hidden.Load() }

// Hides reports whether the slot of a hash is hidden.
func (ks *Keyspace) Hides(hash uint64) bool {
	h := ks.hidden.Load()
	return h != nil && h.Has(SlotOf(hash))
}

// defersExpiry reports whether the timers of a key must not remove anything now.
func (ks *Keyspace) defersExpiry(k Key) bool {
	return ks.Pins.Has(k) || ks.Hides(k.Hash) || ks.IsGivenAway != nil && ks.IsGivenAway(SlotOf(k.Hash))
}

// hidesTable reports whether the keys of table i are hidden.
func (ks *Keyspace) hidesTable(i int) bool {
	h := ks.hidden.Load()
	return h != nil && h.Has(i)
}

// countHidden counts the keys of the hidden slots. The caller is exclusive.
func (ks *Keyspace) countHidden() {
	h := ks.hidden.Load()
	for _, db := range ks.dbs {
		n := int64(0)
		if h != nil {
			for s := h.Next(0); s < slot.Count; s = h.Next(s + 1) {
				n += int64(db.tables[s].Len())
			}
		}
		db.hiddenKeys.Store(n)
	}
}

// countChange counts a key that has come to its table (by is 1) or left it (-1), if the table is hidden.
func (db *DB) countChange(hash uint64, by int64) {
	if db.ks.Hides(hash) {
		db.hiddenKeys.Add(by)
	}
}

// VisibleLen returns the number of keys of a database that clients see, including expired keys that were not
// yet removed.
func (db *DB) VisibleLen() int64 { return db.Len() - db.hiddenKeys.Load() }
