package set

import (
	"math"

	"kvorum/base/num"
	"kvorum/base/rng"
	"kvorum/data/ds/intset"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// fewShare says when few members stay: when at least fewShare times as many go. Redis then
// makes a new set of the members that stay.
const fewShare = 5

// RemoveRandom removes count random members, 0 < count < Len. It calls take for each member,
// borrowed, before it removes the member. If few members stay, the set gets the encoding that a
// new set of them has under the limits. If it returns a record old, this record has no key and
// owns memory that the caller must free. buf is scratch memory, which grows when needed. O(n),
// or O(count) if the set is a table and not few members stay.
func (s *Set) RemoveRandom(r *rng.Rand, count int, lim Limits, buf *[]byte, take func(member []byte)) (old mem.Handle) {
	few := (s.Len()-count)*fewShare <= count
	switch {
	case s.enc == object.EncHashtable && few:
		old = s.copyRest(r, count, lim, buf, take, noPause)
		s.exchange(old)
		return old
	case s.enc == object.EncHashtable:
		for ; count > 0; count-- {
			*buf = s.Pop(r, (*buf)[:0])
			take(*buf)
		}
		return 0
	case s.enc == object.EncIntset:
		s.removeFromIntset(r, count, few, take)
	default:
		s.removeFromListpack(r, count, buf, take)
	}
	if few {
		s.refit(lim)
	}
	return 0
}

func noPause() {}

// exchange swaps the value of the set with that of another record.
func (s *Set) exchange(other mem.Handle) {
	if s.cut.On() {
		object.KeepRest(s.rec)
	}
	root, enc := object.Root(s.rec), s.enc
	object.SetRoot(s.rec, object.Root(other), object.Load(other).Encoding())
	object.SetRoot(other, root, enc)
	s.Open(s.rec)
}

// removeFromIntset is RemoveRandom for an intset. The integers keep their width, as in Redis,
// unless few members stay: then Redis makes a new intset (fresh).
func (s *Set) removeFromIntset(r *rng.Rand, count int, fresh bool, take func(member []byte)) {
	left := intset.Len(s.ints())
	var digits [digitsMax]byte
	set := intset.Retain(s.ints(), func(v int64) bool {
		goes := r.Intn(left) < count
		if goes {
			take(num.AppendInt(digits[:0], v))
			count--
		}
		left--
		return !goes
	})
	if fresh {
		set = intset.Narrow(set)
	}
	s.fitInts(set)
}

// removeFromListpack is RemoveRandom for a listpack.
func (s *Set) removeFromListpack(r *rng.Rand, count int, buf *[]byte, take func(member []byte)) {
	lp := object.Packed(s.rec)
	left, gone := listpack.Count(lp), count
	stay := (*buf)[:0]
	var digits [digitsMax]byte
	for p := listpack.HeaderSize; p < listpack.End(lp); left-- {
		v, next := listpack.At(lp, p)
		if r.Intn(left) < count {
			take(v.Bytes(digits[:]))
			count--
		} else {
			stay = append(stay, lp[p:next]...)
		}
		p = next
	}
	*buf = stay
	s.splice(lp, listpack.HeaderSize, listpack.End(lp), stay, -gone)
}

// refit unpacks a packed set that is above the limits.
func (s *Set) refit(lim Limits) {
	switch s.enc {
	case object.EncIntset:
		if intset.Len(s.ints()) > min(lim.Integers, integersMax) {
			s.Unpack()
		}
	case object.EncListpack:
		lp := object.Packed(s.rec)
		fits := listpack.Count(lp) <= lim.Entries
		for p := listpack.HeaderSize; fits && p < listpack.End(lp); {
			v, next := listpack.At(lp, p)
			fits = v.Len() <= lim.Value
			p = next
		}
		if !fits {
			s.Unpack()
		}
	}
}

// PackIntegers turns the set into an intset if the limits allow it. All members must be integers.
func (s *Set) PackIntegers(lim Limits) {
	if s.enc == object.EncIntset || s.Len() > min(lim.Integers, integersMax) {
		return
	}
	other := NewAs(s.arena, nil, object.EncIntset, 0)
	var ints Set
	ints.Open(other)
	var it Iter
	for it.Start(s); it.Next(); {
		n, _ := parse(it.Member())
		ints.addInt(n, Limits{Integers: math.MaxInt})
	}
	s.exchange(other)
	object.Free(other)
}
