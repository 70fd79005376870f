package sim

import (
	"kvorum/base/slot"
	"kvorum/rules/cluster"
	"kvorum/rules/slotmove"
)

// The cleaner of a mover does what the one of package nodes/slotmove does: it deletes the keys of slots that other nodes serve.

// reveal shows the keys of hidden slots that a view gives to this node.
func (v *mover) reveal(view *cluster.View) {
	moves := v.m.Pending()
	if slots := slotmove.Veiled(view, &v.keys().hidden, &moves); !v.isFrozen() && !v.replica {
		v.hide(&slots, false)
	}
}

// checkSlots deals with lost and hidden slots after a change of who serves which slot.
func (v *mover) checkSlots() {
	was := v.follows
	v.follows = v.n.view.Replica
	if was && !v.follows {
		v.lose(&allSlots, false)
	} else if v.follows != was || v.owes(&allSlots) {
		v.clean()
	}
}

// lose has the cleaner deal with the keys of slots that belong to other nodes.
func (v *mover) lose(slots *slot.Set, given bool) {
	for i := range slots {
		v.lost.Slots[i] |= slots[i]
		if given {
			v.lost.Given[i] |= slots[i]
		}
	}
	v.clean()
}

// owes reports whether some of the slots still have keys that are to be deleted.
func (v *mover) owes(slots *slot.Set) bool {
	return slotmove.Overlap(&v.keys().hidden, slots) || slotmove.Overlap(&v.lost.Slots, slots) || slotmove.Overlap(&v.inProgress, slots)
}

// clean has the cleaner look at hidden and lost slots soon.
func (v *mover) clean() {
	if v.cleans {
		v.again = true
		return
	}
	v.cleans = true
	v.later(1+int64(v.n.r.rnd.Intn(10)), v.cleanNow)
}

func (v *mover) cleanNow() {
	l := v.lost
	l.View, l.Hidden, l.Moves = v.n.view, v.keys().hidden, v.m.Pending()
	v.lost, v.inProgress, v.again = slotmove.Lost{}, l.Slots, false
	if l.View.Replica {
		v.endCleaning(&l, &slotmove.Chores{}, true)
		return
	}
	c := l.Chores(func(s int) bool { _, has := v.keys().counts[s]; return has })
	v.whenThawed(&l, &c, func() {
		v.hide(&c.Show, false)
		if !c.MustBeSaved() {
			v.delete(&l, &c)
			return
		}
		v.n.changeMachine(func() {}, func(error) {
			v.later(0, func() { v.whenThawed(&l, &c, func() { v.delete(&l, &c) }) })
		})
		v.n.rest()
	})
}

// whenThawed does something as soon as the data may change. On a replica it ends the cleaning instead.
func (v *mover) whenThawed(l *slotmove.Lost, c *slotmove.Chores, do func()) {
	switch {
	case v.replica:
		v.endCleaning(l, c, false)
	case v.isFrozen():
		v.later(10, func() { v.whenThawed(l, c, do) })
	default:
		do()
	}
}

// isFrozen reports whether the data must not change.
func (v *mover) isFrozen() bool { return v.frozen || v.n.data.paused || v.n.ending }

// delete does the chores that may need the state of the cluster on disk.
func (v *mover) delete(l *slotmove.Lost, c *slotmove.Chores) {
	v.hide(&c.Hide, true)
	for s := c.Delete.Next(0); s < slot.Count; s = c.Delete.Next(s + 1) {
		if v.n.view.Owner(s) != v.n.view.Self {
			v.write(command{op: '-', slot: s})
		}
	}
	v.hide(&c.Delete, false)
	v.compare(l.View, c)
	v.endCleaning(l, c, true)
}

// endCleaning leaves some slots for later. done says that the keys of moves that have failed are gone.
func (v *mover) endCleaning(l *slotmove.Lost, c *slotmove.Chores, done bool) {
	for i := range c.Later { // more slots may have been lost meanwhile
		v.lost.Slots[i] |= c.Later[i]
		v.lost.Given[i] |= c.Later[i] & l.Given[i]
	}
	v.cleans, v.inProgress = false, slot.Set{}
	if v.again {
		v.clean()
	}
	if done && len(l.Moves.Failed) > 0 {
		v.step(slotmove.Cleaned{Links: l.Moves.Failed})
	}
}

// compare deletes the keys of slots that their new owners have, too.
func (v *mover) compare(view *cluster.View, c *slotmove.Chores) {
	for s := c.Compare.Next(0); s < slot.Count; s = c.Compare.Next(s + 1) {
		owner := v.n.r.member(view.Owner(s).ID)
		if !v.reaches(owner) || !owner.moves.serves(s) {
			v.later(1000, v.clean)
			continue
		}
		if _, has := owner.moves.keys().counts[s]; has {
			v.write(command{op: '-', slot: s})
		}
		c.Later.Remove(s)
	}
}

// used returns the first of the slots that has a key, -1 if none has.
func (v *mover) used(slots *slot.Set) int {
	for s := range countedSlots {
		if _, has := v.keys().counts[s]; has && slots.Has(s) {
			return s
		}
	}
	return -1
}

// hide hides slots from clients, or shows them.
func (v *mover) hide(slots *slot.Set, on bool) {
	op := byte('S')
	if on {
		op = 'H'
	}
	for s := slots.Next(0); s < slot.Count; s = slots.Next(s + 1) {
		v.write(command{op: op, slot: s})
	}
}
