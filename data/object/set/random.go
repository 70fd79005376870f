package set

import (
	"kvorum/base/num"
	"kvorum/base/rng"
	"kvorum/data/ds/intset"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Random returns a random member; all members are equally likely. The bytes are borrowed, or
// written into scratch, which must have a capacity of 20 bytes. The set must not be empty.
func (s *Set) Random(r *rng.Rand, scratch []byte) []byte {
	switch s.enc {
	case object.EncIntset:
		set := s.ints()
		return num.AppendInt(scratch[:0], intset.At(set, r.Intn(intset.Len(set))))
	case object.EncListpack:
		lp := object.Packed(s.rec)
		p, _ := listpack.Seek(lp, r.Intn(listpack.Count(lp)))
		v, _ := listpack.At(lp, p)
		return v.Bytes(scratch)
	}
	return object.ElementName(s.sample(r).Handle())
}

// A draw from a table can fail (see table.Sample). So several draws are made at once from a
// large table, and all their buckets are prefetched together: most often one of the draws hits
// a member.
const (
	drawMany = 8       // draws made at once
	drawFar  = 1 << 12 // a table of so many buckets is large: the nearer caches do not hold it
)

// draws are random numbers for several calls of table.Sample. The upper 32 bits of each choose
// the bucket.
type draws [drawMany]uint64

// make chooses new random numbers.
func (d *draws) make(r *rng.Rand) {
	for i := range d {
		d[i] = r.Uint64()
	}
}

// prefetch prefetches the buckets of all draws.
func (d *draws) prefetch(t *table.Table) {
	for _, r := range d {
		t.PrefetchSample(uint32(r >> 32))
	}
}

// hit returns the slot of the first draw that hits a member; ok is false if none does.
func (d *draws) hit(t *table.Table) (slot table.Slot, ok bool) {
	for _, r := range d {
		if slot, ok = t.Sample(uint32(r>>32), uint32(r)); ok {
			return slot, true
		}
	}
	return slot, false
}

// sample returns the slot of a random element of the table.
func (s *Set) sample(r *rng.Rand) table.Slot {
	if s.table.Buckets() >= drawFar {
		var d draws
		for {
			d.make(r)
			d.prefetch(&s.table)
			if slot, ok := d.hit(&s.table); ok {
				return slot
			}
		}
	}
	for {
		if slot, ok := s.table.Sample(r.Uint32(), r.Uint32()); ok {
			return slot
		}
	}
}

// PrefetchPop prefetches memory for the next two calls of Pop: the element for the first one
// and the buckets for the second one. It helps only if nobody else takes numbers from r before.
func (s *Set) PrefetchPop(r *rng.Rand) {
	if s.enc != object.EncHashtable || s.table.Buckets() < drawFar {
		return
	}
	ahead := *r
	var d draws
	d.make(&ahead) // the call of PrefetchPop before this one has prefetched their buckets
	if slot, ok := d.hit(&s.table); ok {
		mem.Prefetch(mem.Ptr(slot.Handle()))
	}
	d.make(&ahead)
	d.prefetch(&s.table)
}

// Pop removes a random member and appends it to dst; all members are equally likely. The set
// must not be empty.
func (s *Set) Pop(r *rng.Rand, dst []byte) []byte {
	switch s.enc {
	case object.EncIntset:
		set := s.ints()
		i := r.Intn(intset.Len(set))
		dst = num.AppendInt(dst, intset.At(set, i))
		s.fitInts(intset.Delete(set, i))
		return dst
	case object.EncListpack:
		lp := object.Packed(s.rec)
		p, _ := listpack.Seek(lp, r.Intn(listpack.Count(lp)))
		v, next := listpack.At(lp, p)
		var digits [digitsMax]byte
		dst = append(dst, v.Bytes(digits[:])...)
		s.splice(lp, p, next, nil, -1)
		return dst
	}
	slot := s.sample(r)
	name := object.ElementName(slot.Handle())
	dst = append(dst, name...)
	s.deleteSlot(object.NameHash(name), slot)
	return dst
}

// Picker draws many random members of a set. Unlike Set.Random, it needs O(1) per member in a
// listpack too.
type Picker struct {
	s      *Set
	lp     []byte
	at     []int32 // positions of the members in lp
	digits [digitsMax]byte
}

// Start prepares p for the set s, which must not be empty and must not change. O(n) for a listpack.
func (p *Picker) Start(s *Set) {
	p.s = s
	if s.enc == object.EncListpack {
		p.lp = object.Packed(s.rec)
		p.at = listpack.AppendPositions(nil, p.lp, 1)
	}
}

// Pick returns a random member, borrowed until the next call. All members are equally likely.
func (p *Picker) Pick(r *rng.Rand) []byte {
	if p.at == nil {
		return p.s.Random(r, p.digits[:])
	}
	v, _ := listpack.At(p.lp, int(p.at[r.Intn(len(p.at))]))
	return v.Bytes(p.digits[:])
}

// drawShare decides how Choose works. If the set has at least drawShare times as many members
// as are wanted, it draws random members and drops repeated ones; otherwise it walks over all
// members.
const drawShare = 3

// Choose calls take for count distinct random members, 0 <= count <= Len, borrowed. All
// selections are equally likely. O(n), or O(count) if count is much smaller than n.
func (s *Set) Choose(r *rng.Rand, count int, take func(member []byte)) {
	if s.enc == object.EncHashtable {
		s.chooseElements(r, count, func(e mem.Handle) { take(object.ElementName(e)) })
		return
	}
	n := s.Len()
	if s.enc == object.EncListpack || count > n/drawShare {
		var it Iter
		for it.Start(s); count > 0 && it.Next(); n-- {
			if r.Intn(n) < count {
				take(it.Member())
				count--
			}
		}
		return
	}
	drawn := object.NewDrawn(count)
	var digits [digitsMax]byte
	for count > 0 {
		if i := r.Intn(n); drawn.Add(uint64(i)) {
			take(num.AppendInt(digits[:0], intset.At(s.ints(), i)))
			count--
		}
	}
}

// chooseElements is Choose for a set with a table; take gets the elements.
func (s *Set) chooseElements(r *rng.Rand, count int, take func(e mem.Handle)) {
	n := s.Len()
	if count > n/drawShare {
		var it Iter
		for it.Start(s); count > 0 && it.Next(); n-- {
			if r.Intn(n) < count {
				take(it.elem)
				count--
			}
		}
		return
	}
	drawn := object.NewDrawn(count)
	for count > 0 {
		if e := s.sample(r).Handle(); drawn.Add(uint64(e)) {
			take(e)
			count--
		}
	}
}

// Scan does one step of a scan over all members, with the guarantees of [table.Table.Scan]: it
// calls fn for some members, borrowed, and returns the cursor for the next step, 0 at the end.
// A packed set is done in one step.
func (s *Set) Scan(cursor uint64, fn func(member []byte)) (next uint64) {
	if s.enc == object.EncHashtable {
		return s.table.Scan(cursor, func(slot table.Slot) { fn(object.ElementName(slot.Handle())) })
	}
	var it Iter
	for it.Start(s); it.Next(); {
		fn(it.Member())
	}
	return 0
}
