package slotmove

import (
	"slices"

	"kvorum/base/slot"
	"kvorum/rules/cluster"
)

// Fate is what becomes of the keys of a slot that a master has lost to another one, or has given away.
type Fate uint8

// The fates.
const (
	Keep    Fate = iota // keys stay: this node serves or imports the slot, or nobody serves it
	Await               // a move of the slot is under way, and its end decides
	Delete              // a move has brought all keys to the new owner
	Compare             // delete the keys that the new owner has: it may have claimed the slot without them
)

// Lost has slots whose keys may have to go. Hidden must be read before Moves: the slots of a move are hidden as long as the
// move brings keys, and such keys must stay.
type Lost struct {
	View   *cluster.View
	Slots  Slots // slots that other nodes have claimed, or have got by a move
	Given  Slots // slots whose keys this node has sent to a target that serves them
	Hidden Slots // slots that clients do not see
	Moves  Pending
}

// Fate returns what becomes of the keys of a slot.
func (l *Lost) Fate(s int) Fate {
	owner := l.View.Owner(s)
	switch {
	case l.Moves.Moving.Has(s):
		return Await
	case owner == nil, owner == l.View.Self, l.View.Importing[s] != nil:
		return Keep
	case l.Given.Has(s):
		return Delete
	}
	return Compare
}

// Chores are what there is to do with the keys of hidden and lost slots, in the order of the fields.
type Chores struct {
	Show    Slots // hidden slots that this node serves, or that its failed predecessor does
	Hide    Slots // lost slots that clients must not see any more, because their keys go
	Delete  Slots // hidden slots whose keys go; afterwards the slots are shown
	Compare Slots // lost slots of which only the keys go that the new owner has
	Later   Slots // lost slots to be looked at again: those of Compare unless that succeeds, and those that moves decide about
}

// Chores returns what there is to do. filled reports whether a slot has keys.
func (l *Lost) Chores(filled func(s int) bool) (c Chores) {
	for s := l.Slots.Next(0); s < slot.Count; s = l.Slots.Next(s + 1) {
		switch fate := l.Fate(s); {
		case fate == Await:
			c.Later.Add(s)
		case fate == Keep, !filled(s):
			// The keys stay, or there are none.
		case fate == Delete:
			c.Hide.Add(s)
			c.Delete.Add(s)
		default:
			c.Later.Add(s)
			c.Compare.Add(s)
		}
	}
	c.Show = Veiled(l.View, &l.Hidden, &l.Moves)
	for s := l.Hidden.Next(0); s < slot.Count; s = l.Hidden.Next(s + 1) {
		switch owner := l.View.Owner(s); {
		case owner == nil, owner == l.View.Self, l.Moves.Coming.Has(s): // the keys may be the last ones
		case slices.Contains(l.View.Fallen, owner) && !l.Given.Has(s):
			// This node has missed the end of a move to its former master. If that never returns, a repair must find the keys.
			c.Show.Add(s)
			c.Later.Add(s)
			c.Compare.Add(s)
		default:
			c.Delete.Add(s)
		}
	}
	return c
}

// Veiled returns the hidden slots that a node serves and to which no move brings keys now. Clients must see the keys before the
// node takes requests for the slots.
func Veiled(v *cluster.View, hidden *Slots, moves *Pending) (slots Slots) {
	for s := hidden.Next(0); s < slot.Count; s = hidden.Next(s + 1) {
		if v.Owner(s) == v.Self && !moves.Coming.Has(s) {
			slots.Add(s)
		}
	}
	return slots
}

// MustBeSaved reports whether keys are to go that this node has served. The disk must know before that others serve their
// slots now: after a crash this node would serve the slots again, without the keys.
func (c *Chores) MustBeSaved() bool { return c.Hide != Slots{} || c.Compare != Slots{} }

// Postpone leaves all lost slots for later.
func (c *Chores) Postpone(lost *Slots) {
	for i := range c.Delete {
		c.Delete[i] &^= c.Hide[i]
	}
	c.Hide, c.Compare, c.Later = Slots{}, Slots{}, *lost
}
