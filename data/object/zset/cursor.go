package zset

import (
	"kvorum/base/num"
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Cursor is a place in a sorted set: on a member, or after the last one. It is valid
// until the set is changed without this cursor.
type Cursor struct {
	s      *Set
	lp     []byte       // listpack of a packed set
	p      int          // position in lp
	c      btree.Cursor // place in the tree of a set that is not packed
	digits [20]byte     // text of a member that lp holds as an integer
}

// Valid reports whether the cursor is on a member.
func (c *Cursor) Valid() bool {
	if c.s.pack {
		return c.p < listpack.End(c.lp)
	}
	return c.c.Valid()
}

// Member returns the member that the cursor is on, borrowed until the cursor moves.
func (c *Cursor) Member() []byte {
	if c.s.pack {
		v, _ := listpack.At(c.lp, c.p)
		return v.Bytes(c.digits[:])
	}
	return object.ElementName(mem.Handle(c.c.Entry().B))
}

// Score returns the score of the member that the cursor is on.
func (c *Cursor) Score() float64 {
	if c.s.pack {
		score, _ := scoreOf(c.lp, listpack.Next(c.lp, c.p))
		return score
	}
	return object.ElementScore(mem.Handle(c.c.Entry().B))
}

// Texts returns Member, and Score as num.AppendFloat writes it. The score is borrowed like the member, or written into scratch.
func (c *Cursor) Texts(scratch []byte) (member, score []byte) {
	if !c.s.pack {
		e := mem.Handle(c.c.Entry().B)
		return object.ElementName(e), num.AppendFloat(scratch[:0], object.ElementScore(e))
	}
	name, p := listpack.At(c.lp, c.p)
	member = name.Bytes(c.digits[:])

	// A listpack from a file may spell a score in another way, or have an integer that is no double.
	const exactMax = 1 << 53
	switch v, _ := listpack.At(c.lp, p); {
	case v.Str != nil:
		return member, num.Reprint(scratch, v.Str)
	case -exactMax <= v.Int && v.Int <= exactMax:
		return member, num.FormatInt(scratch, v.Int)
	default:
		return member, num.AppendFloat(scratch[:0], float64(v.Int))
	}
}

// Next moves the cursor to the next member. If there is none, it moves after the last member
// and returns false.
func (c *Cursor) Next() bool {
	if c.s.pack {
		if c.p < listpack.End(c.lp) {
			c.p = listpack.Skip(c.lp, c.p, 2)
		}
		return c.p < listpack.End(c.lp)
	}
	return c.c.Next()
}

// PrefetchAhead prefetches members behind the cursor. A long walk calls it before each Next.
func (c *Cursor) PrefetchAhead() {
	if !c.s.pack {
		c.c.PrefetchAhead()
	}
}

// Prev moves the cursor to the member before. On the first member it does not move and returns
// false.
func (c *Cursor) Prev() bool {
	if c.s.pack {
		if c.p <= listpack.HeaderSize {
			return false
		}
		c.p = listpack.Prev(c.lp, listpack.Prev(c.lp, c.p))
		return true
	}
	return c.c.Prev()
}

// Rank returns the number of members before the cursor. O(log n), O(n) if the set is packed.
func (c *Cursor) Rank() int {
	if !c.s.pack {
		return int(c.c.Position())
	}
	n := 0
	for p := listpack.HeaderSize; p < c.p; n++ {
		p = listpack.Skip(c.lp, p, 2)
	}
	return n
}

// Delete removes the member that the cursor is on. The cursor is on the next member afterwards.
func (c *Cursor) Delete() {
	s := c.s
	if s.pack {
		s.removePacked(c.lp, c.p)
		c.lp = object.Packed(s.rec)
		return
	}
	e := mem.Handle(c.c.Entry().B)
	name := object.ElementName(e)
	hash := object.NameHash(name)
	slot := s.find(name, hash)
	if s.cut.On() {
		s.cut.Keep(s.arena, slot, hash)
	}
	s.table.Delete(s.arena, hash, slot, object.ByName)
	c.c.Delete(s.arena)
	object.FreeElement(e)
	s.save()
}

// At puts the cursor c on the member with a rank (0 is the lowest), or after the last member if
// there are fewer. O(log n), O(n) if the set is packed.
func (s *Set) At(rank int, c *Cursor) {
	c.s = s
	if !s.pack {
		c.c, _ = s.order.At(uint64(rank))
		return
	}
	c.lp = object.Packed(s.rec)
	var ok bool
	if c.p, ok = listpack.Seek(c.lp, 2*rank); !ok {
		c.p = listpack.End(c.lp)
	}
}

// SeekScore puts the cursor c on the first member whose score is at least score, or, if beyond is
// set, greater than score.
func (s *Set) SeekScore(score float64, beyond bool, c *Cursor) {
	c.s = s
	if !s.pack {
		w := word(score)
		if beyond {
			w++
		}
		c.c = s.order.Seek(btree.Key{A: w})
		return
	}
	lp := object.Packed(s.rec)
	c.lp = lp
	c.p = s.index.Search(lp, 2, func(p int) bool {
		have, _ := scoreOf(lp, listpack.Next(lp, p))
		return have > score || have == score && !beyond
	})
}

// SeekMember puts the cursor c on the first member that is not less than member or, if beyond is
// set, greater than member. All members of the set must have the same score.
func (s *Set) SeekMember(member []byte, beyond bool, c *Cursor) {
	c.s = s
	if !s.pack {
		c.c = s.order.First()
		if c.c.Valid() {
			c.c = s.order.Seek(btree.Key{A: c.c.Entry().A, Name: member})
		}
		if beyond && c.c.Valid() && string(c.Member()) == string(member) {
			c.c.Next()
		}
		return
	}
	for s.At(0, c); c.Valid(); c.Next() {
		if have := string(c.Member()); have > string(member) || have == string(member) && !beyond {
			return
		}
	}
}

// Rank returns the rank of a member (0 is the lowest) and its score. c is scratch. ok is false if
// the set does not have the member.
func (s *Set) Rank(member []byte, c *Cursor) (rank int, score float64, ok bool) {
	if s.pack {
		c.s, c.lp = s, object.Packed(s.rec)
		c.p, ok = s.index.Find(c.lp, listpack.Of(member), 2)
		if !ok {
			return 0, 0, false
		}
		return c.Rank(), c.Score(), true
	}
	slot := s.find(member, object.NameHash(member))
	if !slot.OK() {
		return 0, 0, false
	}
	score = object.ElementScore(slot.Handle())
	c.s = s
	c.c = s.order.SeekItem(btree.Key{A: word(score), Name: member}, slot.Handle())
	return c.Rank(), score, true
}

// Step moves the cursor to the member before if back is set, else to the next one. It returns false
// if there is none.
func (c *Cursor) Step(back bool) bool {
	if back {
		return c.Prev()
	}
	return c.Next()
}
