// Package zset is the Redis type sorted set: members with scores, ordered by score
// and then by their bytes. A small set of short members is packed into one listpack,
// in order. Otherwise each member is an element (data/object/element.go): a table finds it by
// its name, and a counted tree by its place in the order.
//
// A Set is a view of a record, good for one command: the caller holds the lock of
// the key's shard, and no other view of the record is in use. Returned bytes are
// borrowed until the next change. A sorted set is never empty between commands: the
// caller deletes the key when Len has become 0.
//
// I1: members are distinct; scores are not NaN. I2: the encoding changes from listpack to
// skiplist; it changes back only where Redis does it too (results of set operations).
// I3: the table and the tree refer to the same elements, and the first word of a tree
// entry is the ScoreWord of the element's score.
package zset

import (
	"math"

	"kvorum/base/num"
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Limits say up to which size a sorted set stays packed.
type Limits struct {
	Entries int // zset-max-listpack-entries: members
	Value   int // zset-max-listpack-value: bytes of the longest member
}

// Set is a view of the record of a sorted set. Open sets it.
type Set struct {
	arena *mem.Arena // arena of the value's blocks
	rec   mem.Handle
	root  mem.Handle // root block, with the state of table and order
	table table.Table
	order btree.Tree
	cut   object.Cut // cuts of the table, for walks that read it
	pack  bool       // the set is one listpack; table and order are not used

	index *listpack.Index // of the listpack; may be nil
}

// New makes the record of an empty sorted set. The caller must add a member before it
// stores the record under the key.
func New(a *mem.Arena, key []byte, access uint32) mem.Handle {
	return object.NewCollection(a, object.ZSet, object.EncListpack, key, access)
}

// Open makes s the view of the record of a sorted set.
func (s *Set) Open(rec mem.Handle) {
	s.rec, s.root, s.index = rec, object.Root(rec), nil
	s.arena = mem.ArenaOf(s.root)
	s.pack, s.cut = object.Load(rec).Encoding() == object.EncListpack, object.CutOf(rec)
	if !s.pack {
		s.table, s.order = table.Load(s.root), object.LoadOrder(s.root)
	}
}

// save writes the state of table and order to the root block.
func (s *Set) save() {
	s.table.Save(s.root)
	object.SaveOrder(&s.order, s.root)
}

// UseIndex gives the view an empty index, or nil, for many lookups in a listpack. Open drops it.
func (s *Set) UseIndex(x *listpack.Index) { s.index = x }

// splice is [listpack.Splice] for lp, the listpack of the set. All changes go through it, so that the index stays valid.
func (s *Set) splice(lp []byte, from, to int, entries []byte, change int) {
	lp = object.SplicePacked(s.arena, s.rec, lp, from, to, entries, change)
	s.index.Spliced(lp, from, to, len(entries), change, 2)
}

// Len returns the number of members. O(1).
func (s *Set) Len() int {
	if s.pack {
		return listpack.Count(object.Packed(s.rec)) / 2
	}
	return s.table.Len()
}

// word returns the first word of the tree entry of a member with this score.
func word(score float64) uint64 { return object.ScoreWord(score) }

// scoreOf returns the score at position p of a listpack, and the position after it.
func scoreOf(lp []byte, p int) (score float64, next int) {
	v, next := listpack.At(lp, p)
	if v.Str == nil {
		return float64(v.Int), next
	}
	score, ok := num.ParseFloat(v.Str)
	if !ok {
		score = math.NaN()
	}
	return score, next
}

// Score returns the score of a member. O(1), O(n) while packed.
func (s *Set) Score(member []byte) (score float64, ok bool) {
	if s.pack {
		lp := object.Packed(s.rec)
		p, ok := s.index.Find(lp, listpack.Of(member), 2)
		if !ok {
			return 0, false
		}
		score, _ = scoreOf(lp, listpack.Next(lp, p))
		return score, true
	}
	slot := s.find(member, object.NameHash(member))
	if !slot.OK() {
		return 0, false
	}
	return object.ElementScore(slot.Handle()), true
}

// find returns the slot of a member in the table.
func (s *Set) find(member []byte, hash uint64) table.Slot {
	for p := s.table.Probe(hash); p.Next(); {
		if string(object.ElementName(p.Handle())) == string(member) {
			return p.Slot()
		}
	}
	return table.Slot{}
}

// PrefetchBucket prefetches the bucket of the table in which a member will soon be looked
// for. Pass the hash that it returns to PrefetchElement a little later.
func (s *Set) PrefetchBucket(member []byte) (hash uint64) {
	hash = object.NameHash(member)
	if !s.pack {
		s.table.PrefetchProbe(hash)
	}
	return hash
}

// PrefetchElement prefetches the element that a search for a member will read first. hash
// comes from PrefetchBucket.
func (s *Set) PrefetchElement(hash uint64) {
	if s.pack {
		return
	}
	if p := s.table.Probe(hash); p.Next() {
		mem.Prefetch(mem.Ptr(p.Handle()))
	}
}

// Change says what Put did.
type Change uint8

// The changes.
const (
	Same    Change = iota // the member had the score
	Updated               // the member had another score
	Added                 // the member is new
)

// Put sets the score of a member, which it adds if needed, and says what changed. The score
// must not be NaN, and the bytes of member must not lie in the set. buf is scratch memory,
// which grows when needed.
func (s *Set) Put(member []byte, score float64, lim Limits, buf *[]byte) Change {
	if s.pack {
		lp := object.Packed(s.rec)
		if p, ok := s.index.Find(lp, listpack.Of(member), 2); ok {
			if old, _ := scoreOf(lp, listpack.Next(lp, p)); old == score {
				return Same
			}
			s.removePacked(lp, p)
			s.insertPacked(member, score, buf)
			return Updated
		}
		if s.staysPacked(member, lim) {
			s.insertPacked(member, score, buf)
			return Added
		}
		s.Unpack()
	}
	hash := object.NameHash(member)
	if slot := s.find(member, hash); slot.OK() {
		return s.move(slot, hash, score)
	}
	e := object.NewMember(s.arena, member, score)
	slot := s.table.Insert(s.arena, hash, e, object.ByName)
	if s.cut.On() {
		s.cut.MarkNew(slot, hash)
	}
	c := s.order.Seek(btree.Key{A: word(score), Name: member})
	c.Insert(s.arena, btree.Entry{A: word(score), B: uint64(e)})
	s.save()
	return Added
}

// staysPacked reports whether a packed set stays packed with a new member.
func (s *Set) staysPacked(member []byte, lim Limits) bool {
	return len(member) <= lim.Value && s.Len() < lim.Entries
}

// move changes the score of the element at a slot of the table.
func (s *Set) move(slot table.Slot, hash uint64, score float64) Change {
	e := slot.Handle()
	old := object.ElementScore(e)
	if old == score {
		return Same
	}
	if s.cut.On() {
		s.cut.Keep(s.arena, slot, hash)
	}
	name := object.ElementName(e)
	s.order.Rekey(s.arena, btree.Key{A: word(old), Name: name}, btree.Key{A: word(score), Name: name}, e)
	object.SetElementScore(e, score)
	s.save()
	return Updated
}

// removePacked removes the member at position p of the listpack lp of the set.
func (s *Set) removePacked(lp []byte, p int) {
	s.splice(lp, p, listpack.Next(lp, listpack.Next(lp, p)), nil, -2)
}

// insertPacked inserts a new member at its place in the listpack of the set.
func (s *Set) insertPacked(member []byte, score float64, buf *[]byte) {
	s.insertPackedAt(s.placeOf(member, score), member, score, buf)
}

// insertPackedAt is insertPacked for a member that belongs at position p.
func (s *Set) insertPackedAt(p int, member []byte, score float64, buf *[]byte) {
	*buf = listpack.AppendEntry((*buf)[:0], listpack.Of(member))
	if whole, ok := num.FloatToInt(score); ok { // drops the sign of -0, as Redis does in listpacks
		*buf = listpack.AppendEntry(*buf, listpack.Value{Int: whole})
	} else {
		var digits [32]byte
		*buf = listpack.AppendEntry(*buf, listpack.Of(num.AppendFloat(digits[:0], score)))
	}
	s.splice(object.Packed(s.rec), p, p, *buf, 2)
}

// placeOf returns the position in the listpack at which a new member belongs.
func (s *Set) placeOf(member []byte, score float64) int {
	lp := object.Packed(s.rec)
	end := listpack.End(lp)
	if end == listpack.HeaderSize {
		return end
	}
	if last, _ := scoreOf(lp, listpack.Prev(lp, end)); last < score { // scores are often times
		return end
	}
	return s.index.Search(lp, 2, func(p int) bool {
		have, _ := scoreOf(lp, listpack.Next(lp, p))
		return have > score || have == score && compareAt(lp, p, member) > 0
	})
}

// compareAt compares the member at position p of a listpack with another member: -1, 0 or 1.
func compareAt(lp []byte, p int, member []byte) int {
	var digits [20]byte
	v, _ := listpack.At(lp, p)
	have := v.Bytes(digits[:])
	switch {
	case string(have) < string(member):
		return -1
	case string(have) > string(member):
		return 1
	}
	return 0
}

// Unpack turns the listpack of a packed set into a table and a tree.
func (s *Set) Unpack() { s.unpackInto(table.Table{}) }

// unpackInto is Unpack with an empty table that may have buckets already.
func (s *Set) unpackInto(t table.Table) {
	lp := object.Packed(s.rec)
	old := object.Root(s.rec)
	var digits [20]byte
	s.table, s.order = t, btree.New(object.ElementName)
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		v, after := listpack.At(lp, p)
		score, next := scoreOf(lp, after)
		name := v.Bytes(digits[:])
		e := object.NewMember(s.arena, name, score)
		s.table.Insert(s.arena, object.NameHash(name), e, object.ByName)
		c := s.order.End()
		c.Insert(s.arena, btree.Entry{A: word(score), B: uint64(e)})
		p = next
	}
	s.root = object.NewRoot(s.arena, object.EncSkiplist)
	s.save()
	object.SetRoot(s.rec, s.root, object.EncSkiplist)
	s.pack = false
	mem.Free(old, mem.KindNode)
}

// Delete removes a member and reports whether it was there.
func (s *Set) Delete(member []byte) bool {
	if s.pack {
		lp := object.Packed(s.rec)
		p, ok := s.index.Find(lp, listpack.Of(member), 2)
		if ok {
			s.removePacked(lp, p)
		}
		return ok
	}
	hash := object.NameHash(member)
	slot := s.find(member, hash)
	if !slot.OK() {
		return false
	}
	if s.cut.On() {
		s.cut.Keep(s.arena, slot, hash)
	}
	e := slot.Handle()
	c := s.order.SeekItem(btree.Key{A: word(object.ElementScore(e)), Name: member}, e)
	c.Delete(s.arena)
	s.table.Delete(s.arena, hash, slot, object.ByName)
	object.FreeElement(e)
	s.save()
	return true
}
