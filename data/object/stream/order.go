package stream

import (
	"encoding/binary"
	"math"

	"kvorum/data/ds/btree"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// XREADGROUP CLAIM takes the pending entries of a group in the order of their stamps: first those
// that XNACK has released, as they were released, then the others, as they were delivered.
//
//	released:  least int64 + number of the group's releases so far
//	delivered: | 0 | Unix milliseconds, 46 bits | place within the millisecond, 17 bits |
//
// Entries with equal stamps are in the order of their ids. A released entry has no consumer.
//
// The tree order of a group is an index by stamp. Most groups never need it, so it is built by the
// first call of Oldest, in O(n log n), and is neither copied nor saved. O1: the tree has all pending
// entries of the group, or none.

const (
	placeMax = 1<<object.StampShift - 1
	timeMax  = math.MaxInt64 >> object.StampShift
)

// stampOf returns the least stamp of a time.
func stampOf(ms int64) int64 { return min(max(ms, 0), timeMax) << object.StampShift }

// TimeOf returns the time of a stamp in Unix milliseconds, 0 for that of a released entry.
func TimeOf(stamp int64) int64 { return max(stamp, 0) >> object.StampShift }

// Stamp returns a number by which the pending entries of a group are ordered for claiming.
func (p Pending) Stamp() int64 { return int64(mem.Load64(p.h, object.PendingStampAt)) }

// Released reports whether the entry was given back to the group.
func (p Pending) Released() bool { return p.Stamp() < 0 }

// IdleFor reports whether the entry may be claimed at nowMs by one who asks for an idle time of ms.
func (p Pending) IdleFor(ms, nowMs int64) bool {
	return ms <= 0 || p.Released() || nowMs-p.Time() >= ms
}

// nextStamp returns a stamp of the time ms that is not less than the others of this time.
func (g Group) nextStamp(ms int64) int64 {
	least, last := stampOf(ms), int64(mem.Load64(g.h, object.GroupStampAt))
	stamp := least | placeMax
	if last < stamp {
		stamp = max(least, last) + 1
		mem.Store64(g.h, object.GroupStampAt, uint64(stamp))
	}
	return stamp
}

// ReleasedCount returns the number of released entries. O(1).
func (g Group) ReleasedCount() int { return int(mem.Load64(g.h, object.GroupReleasedAt)) }

func (g Group) countReleased(by int) {
	mem.Store64(g.h, object.GroupReleasedAt, uint64(g.ReleasedCount()+by))
}

// Release takes a pending entry from its consumer, if it has one, puts it after the other released
// entries, and sets its Count. O(log n).
func (g Group) Release(p Pending, count int64) {
	releases := mem.Load64(g.h, object.GroupReleasesAt) + 1
	mem.Store64(g.h, object.GroupReleasesAt, releases)
	g.restamp(p, math.MinInt64+int64(releases), count)
	g.countReleased(1)
	if !p.Unassigned() {
		p.remove(g.arena, p.Consumer().h, object.ConsumerPendingAt)
		object.SetPendingConsumer(p.h, 0)
	}
}

// restamp sets Stamp and Count of a pending entry. The entry no longer counts as released.
func (g Group) restamp(p Pending, stamp, count int64) {
	object.KeepClaim(g.arena, g.h, p.ms, p.h)
	if p.Released() {
		g.countReleased(-1)
	}
	ordered := g.unorder(p)
	p.set(stamp, count)
	if ordered {
		g.order(p)
	}
}

func (g Group) orderTree() btree.Tree { return btree.Load(g.h, object.GroupOrderAt, object.OrderedID) }

// ordered reports whether the group has its tree order.
func (g Group) ordered() bool { t := g.orderTree(); return t.Len() > 0 }

// orderKey returns the key of an entry in the tree order. name is scratch memory for it.
func orderKey(p Pending, name *[object.OrderedIDSize]byte) btree.Key {
	binary.BigEndian.PutUint64(name[:], p.ms)
	copy(name[8:], object.PendingSeq(p.h))
	return btree.Key{A: uint64(p.Stamp()) ^ 1<<63, Name: name[:]}
}

// order adds an entry to the tree order.
func (g Group) order(p Pending) {
	var name [object.OrderedIDSize]byte
	t, k := g.orderTree(), orderKey(p, &name)
	h := g.arena.Alloc(len(name), mem.KindNode)
	copy(object.OrderedID(h), name[:])
	at := t.Seek(k)
	at.Insert(g.arena, btree.Entry{A: k.A, B: uint64(h)})
	t.Save(g.h, object.GroupOrderAt)
}

// unorder removes an entry from the tree order, and reports whether the group had this tree.
func (g Group) unorder(p Pending) bool {
	t := g.orderTree()
	if t.Len() == 0 {
		return false
	}
	var name [object.OrderedIDSize]byte
	at := t.Seek(orderKey(p, &name))
	mem.Free(mem.Handle(at.Delete(g.arena).B), mem.KindNode)
	t.Save(g.h, object.GroupOrderAt)
	return true
}

// Oldest calls fn for the pending entries in the order of their stamps, until fn returns false. fn
// must not change them. Oldest changes the group: see the top of this file.
func (g Group) Oldest(fn func(Pending) bool) {
	all := g.pending()
	if !g.ordered() {
		for c := all.First(); c.Valid(); c.Next() {
			g.order(pendingOf(c.Entry()))
		}
	}
	t := g.orderTree()
	for c := t.First(); c.Valid(); c.Next() {
		name := object.OrderedID(mem.Handle(c.Entry().B))
		p, _ := findPending(&all, ID{binary.BigEndian.Uint64(name), binary.BigEndian.Uint64(name[8:])})
		if !fn(p) {
			return
		}
	}
}
