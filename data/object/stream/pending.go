package stream

import (
	"encoding/binary"

	"kvorum/data/ds/btree"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Pending is a pending entry: one that was given to a consumer that has not acknowledged it
// yet. It is valid until it is removed. The zero value is no pending entry.
type Pending struct {
	ms uint64
	h  mem.Handle
}

func pendingOf(e btree.Entry) Pending { return Pending{e.A, mem.Handle(e.B)} }

func (p Pending) entry() btree.Entry { return btree.Entry{A: p.ms, B: uint64(p.h)} }

// ID returns the id of the entry.
func (p Pending) ID() ID { return ID{p.ms, binary.BigEndian.Uint64(object.PendingSeq(p.h))} }

// Time returns when the entry was last delivered, in Unix milliseconds; 0 if it is released.
func (p Pending) Time() int64 { return TimeOf(p.Stamp()) }

// Count returns how often the entry was delivered.
func (p Pending) Count() int64 { return int64(mem.Load64(p.h, object.PendingCountAt)) }

// NextCount returns Count after one more delivery. It stays at the greatest number.
func (p Pending) NextCount() int64 { return max(p.Count(), p.Count()+1) }

// Deliver sets Time and Count of an entry that is pending with a consumer of the group.
// Times are limited to the years 1970 to 4199.
func (g Group) Deliver(p Pending, ms, count int64) { g.restamp(p, g.nextStamp(ms), count) }

func (p Pending) set(stamp, count int64) {
	mem.Store64(p.h, object.PendingStampAt, uint64(stamp))
	mem.Store64(p.h, object.PendingCountAt, uint64(count))
}

// Consumer returns the consumer that has the entry. It is the zero Consumer if the entry is
// Unassigned.
func (p Pending) Consumer() Consumer {
	return Consumer{object.PendingConsumer(p.h)}
}

// Unassigned reports whether no consumer has the entry: it is released, or has just been added by
// AddUnassigned.
func (p Pending) Unassigned() bool { return p.Consumer().h == 0 }

// insert adds the entry to the tree of pending entries at the offset at of h, a group or a
// consumer.
func (p Pending) insert(a *mem.Arena, h mem.Handle, at int) {
	t := btree.Load(h, at, object.PendingSeq)
	c := t.Seek(btree.Key{A: p.ms, Name: object.PendingSeq(p.h)})
	c.Insert(a, p.entry())
	t.Save(h, at)
}

// remove removes the entry from the tree of pending entries at the offset at of h, a group or a
// consumer.
func (p Pending) remove(a *mem.Arena, h mem.Handle, at int) {
	t := btree.Load(h, at, object.PendingSeq)
	drop(a, &t, p.entry())
	t.Save(h, at)
}

// Pending returns the pending entry with an id; ok is false if there is none. O(log n).
func (g Group) Pending(id ID) (p Pending, ok bool) {
	t := g.pending()
	if t.Len() == 0 {
		return Pending{}, false
	}
	return findPending(&t, id)
}

// Pending returns the entry with an id that is pending with the consumer; ok is false if there
// is none. O(log n).
func (c Consumer) Pending(id ID) (p Pending, ok bool) {
	t := c.pending()
	return findPending(&t, id)
}

func findPending(t *btree.Tree, id ID) (p Pending, ok bool) {
	var seq [8]byte
	c := t.Seek(idKey(id, &seq))
	if !c.Valid() {
		return Pending{}, false
	}
	if p = pendingOf(c.Entry()); p.ID() != id {
		return Pending{}, false
	}
	return p, true
}

// Give makes an entry pending with the consumer c of the group, even if another consumer had
// it. ms is the time of the delivery in Unix milliseconds, count how often the entry was
// delivered. O(log n).
func (g Group) Give(id ID, c Consumer, ms, count int64) Pending {
	p, _ := g.AddUnassigned(id, ms, count)
	g.Assign(p, c)
	g.Deliver(p, ms, count)
	return p
}

// AddUnassigned makes an entry pending in the group, but with no consumer yet. It is for
// loading RDB files, which list the pending entries of a group before those of each consumer;
// the caller must call Assign or Release. If the entry is pending already, AddUnassigned
// changes nothing and returns ok false. O(log n).
func (g Group) AddUnassigned(id ID, ms, count int64) (p Pending, ok bool) {
	var seq [8]byte
	t := g.pending()
	at := t.Seek(idKey(id, &seq))
	if at.Valid() {
		if p = pendingOf(at.Entry()); p.ID() == id {
			return p, false
		}
	}
	p = Pending{id.Ms, g.arena.Alloc(object.PendingSize, mem.KindNode)}
	copy(object.PendingSeq(p.h), seq[:])
	object.InitPending(p.h)
	p.set(stampOf(ms), count)
	if g.ordered() {
		g.order(p)
	}
	if x := g.index(); x.h != 0 {
		x.add(id, g.Name())
	}
	at.Insert(g.arena, p.entry())
	t.Save(g.h, object.GroupPendingAt)
	object.MarkNewClaim(g.h, id.Ms, p.h)
	return p, true
}

// Assign gives a pending entry to a consumer of the same group. If the entry was released, the
// caller must call Deliver afterwards. O(log n).
func (g Group) Assign(p Pending, c Consumer) {
	old := p.Consumer()
	if old == c {
		return
	}
	object.KeepClaim(g.arena, g.h, p.ms, p.h)
	if old.h != 0 {
		p.remove(g.arena, old.h, object.ConsumerPendingAt)
	}
	p.insert(g.arena, c.h, object.ConsumerPendingAt)
	object.SetPendingConsumer(p.h, c.h)
}

// Ack removes the pending entry with an id and reports whether there was one. O(log n).
func (g Group) Ack(id ID) bool {
	p, ok := g.Pending(id)
	if !ok {
		return false
	}
	object.KeepClaim(g.arena, g.h, p.ms, p.h)
	g.unorder(p)
	g.unindex(p)
	if p.Released() {
		g.countReleased(-1)
	} else {
		p.remove(g.arena, p.Consumer().h, object.ConsumerPendingAt)
	}
	p.remove(g.arena, g.h, object.GroupPendingAt)
	mem.Free(p.h, mem.KindNode)
	return true
}

// PendingSet holds the entries that are pending in a group or with a consumer. It is valid
// until they change.
type PendingSet struct{ t btree.Tree }

// AllPending returns all entries that are pending in the group.
func (g Group) AllPending() PendingSet { return PendingSet{g.pending()} }

// AllPending returns all entries that are pending with the consumer.
func (c Consumer) AllPending() PendingSet { return PendingSet{c.pending()} }

// PendingCursor walks over pending entries in the order of their ids.
type PendingCursor struct{ c btree.Cursor }

// Len returns the number of entries.
func (s *PendingSet) Len() int { return int(s.t.Len()) }

// Seek returns a cursor on the first entry whose id is from or greater. O(log n).
func (s *PendingSet) Seek(from ID) PendingCursor {
	var seq [8]byte
	return PendingCursor{s.t.Seek(idKey(from, &seq))}
}

// Last returns the entry with the greatest id; ok is false if there is none.
func (s *PendingSet) Last() (p Pending, ok bool) {
	c := s.t.Last()
	if !c.Valid() {
		return Pending{}, false
	}
	return pendingOf(c.Entry()), true
}

// Valid reports whether the cursor is on an entry.
func (c *PendingCursor) Valid() bool { return c.c.Valid() }

// Next moves the cursor to the next entry. If there is none, it moves after the last entry and
// returns false.
func (c *PendingCursor) Next() bool { return c.c.Next() }

// Pending returns the entry that the cursor is on.
func (c *PendingCursor) Pending() Pending { return pendingOf(c.c.Entry()) }
