package zset

import (
	"kvorum/base/num"
	"kvorum/base/rng"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Packed reports whether the set is one listpack.
func (s *Set) Packed() bool { return s.pack }

// Reserve prepares a new set for the scores and members in pairs, and reports whether Fit must be called after they were put.
func (s *Set) Reserve(pairs [][]byte) bool { return object.ReservePacked(s.arena, s.rec, pairs) }

// Fit gives back the room that Reserve made in vain.
func (s *Set) Fit() { object.FitPacked(s.arena, s.rec) }

// Pack turns the set into a listpack if it is within the limits, as Redis does with results of set
// operations. The set must not be empty.
func (s *Set) Pack(lim Limits, buf *[]byte) {
	if s.pack || s.table.Len() > lim.Entries {
		return
	}
	c := s.order.First()
	for ; c.Valid(); c.Next() {
		if len(object.ElementName(mem.Handle(c.Entry().B))) > lim.Value {
			return
		}
	}
	var digits [32]byte
	*buf = (*buf)[:0]
	for c = s.order.First(); c.Valid(); c.Next() {
		e := mem.Handle(c.Entry().B)
		score := object.ElementScore(e)
		if score == 0 {
			score = 0
		}
		*buf = listpack.AppendEntry(*buf, listpack.Of(object.ElementName(e)))
		*buf = listpack.AppendEntry(*buf, listpack.Of(num.AppendFloat(digits[:0], score)))
	}
	count := 2 * s.table.Len()
	h := s.arena.Alloc(listpack.EmptySize+len(*buf), mem.KindNode)
	block := mem.View(h, mem.BlockSize(h))
	listpack.Splice(block, listpack.New(block), listpack.HeaderSize, listpack.HeaderSize, *buf, count)
	object.DropRoot(s.rec)
	object.SetRoot(s.rec, h, object.EncListpack)
	s.root, s.pack = h, true
	s.index.Reset()
}

// Random puts the cursor c on a random member; all members are equally likely. The set must not be
// empty. O(log n), O(n) if the set is packed.
func (s *Set) Random(r *rng.Rand, c *Cursor) { s.At(r.Intn(s.Len()), c) }

// Scan does one step of a scan over all members: see [table.Table.Scan]. The set must not be
// packed.
func (s *Set) Scan(cursor uint64, fn func(member []byte, score float64)) (next uint64) {
	return s.table.Scan(cursor, func(slot table.Slot) {
		e := slot.Handle()
		fn(object.ElementName(e), object.ElementScore(e))
	})
}
