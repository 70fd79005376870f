package set

import (
	"kvorum/base/rng"
	"kvorum/data/ds/btree"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// Removal is RemoveRandom for a large set, in two steps. PrepareRemoval takes long, but does
// not change the set, so others can read it meanwhile: it chooses the members to remove and,
// depending on their number, prepares what will replace the table. FinishRemoval is short:
//
//	                       PrepareRemoval makes            FinishRemoval
//	few stay (fewShare)    a record with copies of them    swaps the values: O(1)
//	few go (placeShare)    nothing                         deletes them from the table: O(count)
//	otherwise              a table without those that go   swaps the tables: O(1)
type Removal struct {
	stay    mem.Handle  // record with copies of the members that stay, or 0
	buckets table.Table // table without the removed members, unless inPlace
	inPlace bool        // FinishRemoval deletes the members from the table of the set
	gone    btree.Tree  // elements to remove; first word: hash of the name, unordered
}

const (
	placeMax      = 16 << 10 // members deleted from the table, at most: about a millisecond
	placeShare    = 16       // members are deleted from the table if the set has at least so many times more
	prefetchBatch = 16       // buckets that are prefetched together
)

// PrepareRemoval begins to remove count random members, 0 < count < Len. The set must not be
// packed. It calls take for each of them; the bytes are borrowed until the record that
// FinishRemoval returns is freed. It calls pause between any two members. The set must not
// change until the call of FinishRemoval.
func (s *Set) PrepareRemoval(r *rng.Rand, count int, lim Limits, buf *[]byte, take func(member []byte), pause func()) (d Removal) {
	if (s.Len()-count)*fewShare <= count {
		d.stay = s.copyRest(r, count, lim, buf, take, pause)
		return d
	}
	d.gone = btree.New(object.ElementName)
	d.inPlace = count <= placeMax && count*placeShare <= s.Len()
	if !d.inPlace {
		d.buckets = s.table.Copy(s.arena, func(e mem.Handle) mem.Handle { pause(); return e })
	}
	s.chooseElements(r, count, func(e mem.Handle) {
		name := object.ElementName(e)
		hash := object.NameHash(name)
		take(name)
		if !d.inPlace {
			deleteElement(&d.buckets, s.arena, hash, e)
		}
		end := d.gone.End()
		end.Insert(s.arena, btree.Entry{A: hash, B: uint64(e)})
		pause()
	})
	return d
}

// copyRest chooses count random members, calls take for them, and returns a record without a
// key that has copies of all other members.
func (s *Set) copyRest(r *rng.Rand, count int, lim Limits, buf *[]byte, take func(member []byte), pause func()) (rec mem.Handle) {
	rec = NewAs(s.arena, nil, object.EncListpack, 0)
	var stay Set
	stay.Open(rec)
	left := s.Len()
	var it Iter
	for it.Start(s); it.Next(); left-- {
		if r.Intn(left) < count {
			take(it.Member())
			count--
		} else {
			stay.Add(it.Member(), lim, buf)
		}
		pause()
	}
	return rec
}

// FinishRemoval removes the members that PrepareRemoval has chosen. The set must have no cuts.
// It returns a record without a key that owns memory which the caller must free.
func (s *Set) FinishRemoval(d *Removal) (old mem.Handle) {
	if s.cut.On() {
		invariants.Fail("set: a table is exchanged that a walk reads")
	}
	if d.stay != 0 {
		s.exchange(d.stay)
		return d.stay
	}
	if d.inPlace {
		s.deleteAll(&d.gone)
	} else {
		d.buckets, s.table = s.table, d.buckets
	}
	s.table.Save(s.root)
	return object.NewRemains(object.Set, s.arena, &d.buckets, d.gone)
}

// deleteAll deletes all elements of the tree gone from the table of the set.
func (s *Set) deleteAll(gone *btree.Tree) {
	ahead := gone.First()
	for at := ahead; at.Valid(); {
		for i := 0; i < prefetchBatch && ahead.Valid(); i++ {
			s.table.PrefetchProbe(ahead.Entry().A)
			ahead.Next()
		}
		for i := 0; i < prefetchBatch && at.Valid(); i++ {
			deleteElement(&s.table, s.arena, at.Entry().A, mem.Handle(at.Entry().B))
			at.Next()
		}
	}
}

// deleteElement deletes the element e from the table t, which must have it.
func deleteElement(t *table.Table, a *mem.Arena, hash uint64, e mem.Handle) {
	for p := t.Probe(hash); p.Next(); {
		if p.Handle() == e {
			t.Delete(a, hash, p.Slot(), object.ByName)
			return
		}
	}
	invariants.Fail("set: element %#x is not in its table", uint64(e))
}
