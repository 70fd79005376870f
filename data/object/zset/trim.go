package zset

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// Removing many members at once. A range can be cut out of the tree in O(log n). But each of
// its members must be deleted from the table too, which takes most of the time. If many members
// go, it is better to replace the table by a new one without them. A command can do this in
// three steps:
//
//	Without         makes a table of the members that stay, with the same elements. The set does not
//	                change, so others can read it meanwhile, and this step may take long.
//	DeleteRangeFor  cuts the range out of the tree and puts the new table in place: O(log n).
//	object.FreeSome frees the old table and the removed members in slices.
const (
	rangeMin      = 256 // a range of fewer members is deleted one by one
	trimShare     = 8   // DeleteRange makes a new table if at least so many times more members go than stay
	prefetchBatch = 16  // members that are prefetched together
)

// Without returns a table of the set's elements without count members from a rank on, for
// DeleteRangeFor. The set must have so many members and must not be packed. Without calls pause
// between any two members. The set must not change until the call of DeleteRangeFor.
func (s *Set) Without(rank, count int, pause func()) (t table.Table) {
	if stay := s.Len() - count; stay < count {
		insert := func(e mem.Handle, hash uint64) { t.Insert(s.arena, hash, e, object.ByName) }
		s.members(0, rank, &t, pause, insert)
		s.members(rank+count, s.Len(), &t, pause, insert)
		return t
	}
	t = s.table.Copy(s.arena, func(e mem.Handle) mem.Handle { pause(); return e })
	s.members(rank, rank+count, &t, pause, func(e mem.Handle, hash uint64) { t.Delete(s.arena, hash, slotOf(&t, e, hash), object.ByName) })
	return t
}

// members calls fn for the elements of the ranks from .. to-1, with the hashes of their names.
// fn may change the table t, but not the tree.
func (s *Set) members(from, to int, t *table.Table, pause func(), fn func(e mem.Handle, hash uint64)) {
	c, _ := s.order.At(uint64(from))
	walkElements(&c, to-from, t, pause, fn)
}

// walkElements does the work of members, for count entries from the cursor c on. It prefetches the
// elements and the buckets of t for several members at once, so that it waits less for memory.
func walkElements(c *btree.Cursor, count int, t *table.Table, pause func(), fn func(e mem.Handle, hash uint64)) {
	var elems [prefetchBatch]mem.Handle
	var hashes [prefetchBatch]uint64
	for count > 0 {
		n := min(count, prefetchBatch)
		for i := range n {
			elems[i] = mem.Handle(c.Entry().B)
			mem.Prefetch(mem.Ptr(elems[i]))
			c.Next()
		}
		for i := range n {
			hashes[i] = object.ByName.HashOf(elems[i])
			t.PrefetchProbe(hashes[i])
		}
		for i := range n {
			fn(elems[i], hashes[i])
			pause()
		}
		count -= n
	}
}

// slotOf returns the slot of the element e in the table t, which must have it.
func slotOf(t *table.Table, e mem.Handle, hash uint64) table.Slot {
	for p := t.Probe(hash); p.Next(); {
		if p.Handle() == e {
			return p.Slot()
		}
	}
	invariants.Fail("zset: element %#x is in the tree and not in the table", uint64(e))
	return table.Slot{}
}

func noPause() {}

// DeleteRange removes count members from a rank on; the set must have so many. If it returns a
// record rest, this record has no key and owns memory that the caller must free, in slices
// (object.FreeSome). O(count).
func (s *Set) DeleteRange(rank, count int) (rest mem.Handle) {
	if s.pack || count < rangeMin {
		var c Cursor
		s.At(rank, &c)
		for range count {
			c.Delete()
		}
		return 0
	}
	if !s.cut.On() && count >= trimShare*(s.Len()-count) {
		return s.DeleteRangeFor(s.Without(rank, count, noPause), rank, count)
	}
	gone := s.order.CutRange(s.arena, uint64(rank), uint64(rank+count))
	c := gone.First()
	walkElements(&c, count, &s.table, noPause, func(e mem.Handle, hash uint64) {
		slot := slotOf(&s.table, e, hash)
		if s.cut.On() {
			s.cut.Keep(s.arena, slot, hash)
		}
		s.table.Delete(s.arena, hash, slot, object.ByName)
	})
	s.save()
	return object.NewRemains(object.ZSet, s.arena, &table.Table{}, gone)
}

// DeleteRangeFor is DeleteRange with the table t that Without has made for the same range. The
// set must have no cuts. O(log n).
func (s *Set) DeleteRangeFor(t table.Table, rank, count int) (rest mem.Handle) {
	if s.cut.On() {
		invariants.Fail("zset: a table is exchanged that a walk reads")
	}
	gone := s.order.CutRange(s.arena, uint64(rank), uint64(rank+count))
	rest = object.NewRemains(object.ZSet, s.arena, &s.table, gone)
	s.table = t
	s.save()
	return rest
}
