// Package set is the Redis type set. A small set of integers is one intset, another small set of
// short members one listpack. Otherwise each member is an element (data/object/element.go) in a table.
//
// A Set is a view of a record, good for one command: the caller holds the lock of
// the key's shard, and no other view of the record is in use. Returned bytes are
// borrowed until the next change. A set is never empty between commands: the caller
// deletes the key when Len has become 0.
//
// I1: members are distinct. I2: the encoding changes from intset to listpack to hashtable, or
// directly to hashtable, as in Redis. It changes back only in RemoveRandom and FinishRemoval, and
// in PackIntegers for the result of an intersection.
package set

import (
	"kvorum/base/num"
	"kvorum/data/ds/intset"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Limits say up to which size a set stays packed.
type Limits struct {
	Integers int // set-max-intset-entries: members of an intset
	Entries  int // set-max-listpack-entries: members of a listpack
	Value    int // set-max-listpack-value: bytes of the longest member of a listpack
}

const (
	packedMax   = 1 << 30 // bytes of a listpack, at most, whatever the limits are; as in Redis
	integersMax = 1 << 30 // members of an intset, at most, whatever the limits are; as in Redis
)

// digitsMax is the number of characters of the longest integer, with its sign.
const digitsMax = 20

// Set is a view of the record of a set. Open sets it.
type Set struct {
	arena *mem.Arena // arena of the value's blocks
	rec   mem.Handle
	root  mem.Handle  // root block, with the state of the table
	table table.Table // valid if the set is not packed
	cut   object.Cut  // cuts of the table, for walks that read it
	enc   object.Encoding

	index *listpack.Index // of the listpack; may be nil
}

// New makes the record of an empty set, in the encoding that Redis chooses for a set that is
// about to get count members of which member is the first. The caller must add a member before
// it stores the record under the key.
func New(a *mem.Arena, key, member []byte, count int, lim Limits, access uint32) mem.Handle {
	_, integer := parse(member)
	enc := object.EncHashtable
	switch {
	case integer && count <= lim.Integers:
		enc = object.EncIntset
	case count <= lim.Entries:
		enc = object.EncListpack
	}
	return object.NewCollection(a, object.Set, enc, key, access)
}

// NewAs is New with a given encoding.
func NewAs(a *mem.Arena, key []byte, enc object.Encoding, access uint32) mem.Handle {
	return object.NewCollection(a, object.Set, enc, key, access)
}

// Open makes s the view of the record of a set.
func (s *Set) Open(rec mem.Handle) {
	s.rec, s.root, s.index = rec, object.Root(rec), nil
	s.arena = mem.ArenaOf(s.root)
	s.enc, s.cut = object.Load(rec).Encoding(), object.CutOf(rec)
	if s.enc == object.EncHashtable {
		s.table = table.Load(s.root)
	}
}

// parse returns the integer that an intset stores for a member; ok is false if the member is no
// integer.
func parse(member []byte) (n int64, ok bool) {
	if len(member) > digitsMax {
		return 0, false
	}
	return num.ParseInt64(member)
}

// ints returns the intset that the set is, borrowed. Its capacity reaches to the end of its block.
func (s *Set) ints() []byte {
	root := object.Root(s.rec)
	return intset.Open(mem.View(root, mem.BlockSize(root)))
}

// UseIndex gives the view an empty index, or nil, for many lookups in a listpack. Open drops it.
func (s *Set) UseIndex(x *listpack.Index) { s.index = x }

// splice is [listpack.Splice] for lp, the listpack of the set. All changes go through it, so that the index stays valid.
func (s *Set) splice(lp []byte, from, to int, entries []byte, change int) {
	lp = object.SplicePacked(s.arena, s.rec, lp, from, to, entries, change)
	s.index.Spliced(lp, from, to, len(entries), change, 1)
}

// Len returns the number of members. O(1).
func (s *Set) Len() int {
	switch s.enc {
	case object.EncIntset:
		return intset.Len(s.ints())
	case object.EncListpack:
		return listpack.Count(object.Packed(s.rec))
	}
	return s.table.Len()
}

// Has reports whether the set has a member. O(1), O(log n) in an intset, O(n) in a listpack.
func (s *Set) Has(member []byte) bool {
	switch s.enc {
	case object.EncIntset:
		n, ok := parse(member)
		if ok {
			_, ok = intset.Search(s.ints(), n)
		}
		return ok
	case object.EncListpack:
		_, ok := s.index.Find(object.Packed(s.rec), listpack.Of(member), 1)
		return ok
	}
	return s.find(member, object.NameHash(member)).OK()
}

// HasMemberOf is Has for the member that it, which walks over another set, is on.
func (s *Set) HasMemberOf(it *Iter) bool {
	if s.enc == object.EncIntset && it.s.enc == object.EncIntset {
		_, ok := intset.Search(s.ints(), it.value.Int)
		return ok
	}
	return s.Has(it.Member())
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

// Prepare is called before count members are added. It unpacks the set if Redis would: Redis
// looks only at count, although some of the members may be equal or in the set already.
func (s *Set) Prepare(count int, lim Limits) {
	if s.enc == object.EncListpack && count > lim.Entries || s.enc == object.EncIntset && count > lim.Integers {
		s.Unpack()
	}
}

// Packed reports whether the set is one intset or listpack.
func (s *Set) Packed() bool { return s.enc != object.EncHashtable }

// Listpack returns the listpack that the set is, borrowed, or nil if it has another encoding.
func (s *Set) Listpack() []byte {
	if s.enc != object.EncListpack {
		return nil
	}
	return object.Packed(s.rec)
}

// Encoding returns the encoding of the set.
func (s *Set) Encoding() object.Encoding { return s.enc }

// Same reports whether s and t are views of the same record.
func (s *Set) Same(t *Set) bool { return s.rec == t.rec }

// Add adds a member and reports whether it is new. The bytes of member must not lie in the set.
// buf is scratch memory, which grows when needed.
func (s *Set) Add(member []byte, lim Limits, buf *[]byte) bool { return s.add(member, false, lim, buf) }

// AddNew is Add for a member that the set certainly lacks. It spares the lookup.
func (s *Set) AddNew(member []byte, lim Limits, buf *[]byte) { s.add(member, true, lim, buf) }

func (s *Set) add(member []byte, isNew bool, lim Limits, buf *[]byte) bool {
	if s.enc == object.EncIntset {
		n, ok := parse(member)
		if ok {
			return s.addInt(n, lim)
		}
		s.leaveIntset(member, lim)
	}
	if s.enc == object.EncListpack {
		lp, v := object.Packed(s.rec), listpack.Of(member)
		if !isNew {
			if _, ok := s.index.Find(lp, v, 1); ok {
				return false
			}
		}
		if listpack.Count(lp) < lim.Entries && len(member) <= lim.Value && len(lp)+len(member) <= packedMax {
			*buf = listpack.AppendEntry((*buf)[:0], v)
			end := listpack.End(lp)
			s.splice(lp, end, end, *buf, 1)
			return true
		}
		s.Unpack()
	}
	hash := object.NameHash(member)
	if !isNew && s.find(member, hash).OK() {
		return false
	}
	slot := s.table.Insert(s.arena, hash, object.NewElement(s.arena, member), object.ByName)
	if s.cut.On() {
		s.cut.MarkNew(slot, hash)
	}
	s.table.Save(s.root)
	return true
}

// addInt is Add for an integer and an intset.
func (s *Set) addInt(n int64, lim Limits) bool {
	set := s.ints()
	i, ok := intset.Search(set, n)
	if ok {
		return false
	}
	if need := intset.Grown(set, n); need <= cap(set) {
		intset.Insert(set[:cap(set)], set, i, n)
	} else {
		old := object.Root(s.rec)
		b := s.arena.Alloc(need, mem.KindNode)
		intset.Insert(mem.View(b, mem.BlockSize(b)), set, i, n)
		object.SetRoot(s.rec, b, object.EncIntset)
		mem.Free(old, mem.KindNode)
	}
	if intset.Len(s.ints()) > min(lim.Integers, integersMax) {
		s.Unpack()
	}
	return true
}

// leaveIntset is called before member, which is not an integer, is added to an intset. As in
// Redis, the set becomes a listpack if this is within the limits with the new member, else a
// table.
func (s *Set) leaveIntset(member []byte, lim Limits) {
	set := s.ints()
	n := intset.Len(set)
	longest := len(member)
	var digits [digitsMax]byte
	if n > 0 {
		longest = max(longest, len(num.AppendInt(digits[:0], intset.At(set, 0))),
			len(num.AppendInt(digits[:0], intset.At(set, n-1))))
	}
	if n >= lim.Entries || longest > lim.Value {
		s.Unpack()
		return
	}
	size := listpack.EmptySize
	for i := range n {
		size += listpack.EntrySize(listpack.Value{Int: intset.At(set, i)})
	}
	if size+len(member) > packedMax {
		s.Unpack()
		return
	}
	old := object.Root(s.rec)
	b := s.arena.Alloc(size, mem.KindNode)
	buf := mem.View(b, mem.BlockSize(b))
	lp := listpack.New(buf)
	var entry [digitsMax]byte
	for i := range n {
		e := listpack.AppendEntry(entry[:0], listpack.Value{Int: intset.At(set, i)})
		lp = listpack.Splice(buf, lp, listpack.End(lp), listpack.End(lp), e, 1)
	}
	object.SetRoot(s.rec, b, object.EncListpack)
	s.enc = object.EncListpack
	mem.Free(old, mem.KindNode)
}

// Unpack turns a packed set into a table.
func (s *Set) Unpack() {
	if s.enc == object.EncHashtable {
		return
	}
	var t table.Table
	var it Iter
	for it.Start(s); it.Next(); {
		t.Insert(s.arena, object.NameHash(it.Member()), object.NewElement(s.arena, it.Member()), object.ByName)
	}
	old := object.Root(s.rec)
	s.root = object.NewRoot(s.arena, object.EncHashtable)
	s.table, s.enc = t, object.EncHashtable
	s.table.Save(s.root)
	object.SetRoot(s.rec, s.root, object.EncHashtable)
	mem.Free(old, mem.KindNode)
}

// Delete removes a member and reports whether it was there.
func (s *Set) Delete(member []byte) bool {
	switch s.enc {
	case object.EncIntset:
		n, ok := parse(member)
		if !ok {
			return false
		}
		i, ok := intset.Search(s.ints(), n)
		if ok {
			s.fitInts(intset.Delete(s.ints(), i))
		}
		return ok
	case object.EncListpack:
		lp := object.Packed(s.rec)
		p, ok := s.index.Find(lp, listpack.Of(member), 1)
		if ok {
			s.splice(lp, p, listpack.Next(lp, p), nil, -1)
		}
		return ok
	}
	hash := object.NameHash(member)
	slot := s.find(member, hash)
	if !slot.OK() {
		return false
	}
	s.deleteSlot(hash, slot)
	return true
}

// deleteSlot removes the element at a slot of the table. hash is the hash of its name.
func (s *Set) deleteSlot(hash uint64, slot table.Slot) {
	if s.cut.On() {
		s.cut.Keep(s.arena, slot, hash)
	}
	e := slot.Handle()
	s.table.Delete(s.arena, hash, slot, object.ByName)
	object.FreeElement(e)
	s.table.Save(s.root)
}

// intsSlack bounds how much larger than needed the block of an intset may be: above intsSlack
// times the needed size, the intset moves to a smaller block.
const intsSlack = 2

// fitInts moves the intset to a smaller block if its block has become much too large.
func (s *Set) fitInts(set []byte) {
	if mem.RoundSize(len(set))*intsSlack >= cap(set) {
		return
	}
	old := object.Root(s.rec)
	b := s.arena.Alloc(len(set), mem.KindNode)
	copy(mem.View(b, len(set)), set)
	object.SetRoot(s.rec, b, object.EncIntset)
	mem.Free(old, mem.KindNode)
}

// Parts returns how many parts Part divides the set into: 1 if the set is packed.
func (s *Set) Parts() int {
	if s.enc == object.EncHashtable {
		return s.table.Buckets()
	}
	return 1
}

// Part calls fn for the members of part i, borrowed. Each member is in exactly one part if the
// set does not change between the calls; the calls may use different views of the set.
func (s *Set) Part(i int, fn func(member []byte)) {
	if s.enc == object.EncHashtable {
		s.table.Walk(i, func(slot table.Slot) { fn(object.ElementName(slot.Handle())) })
		return
	}
	var it Iter
	for it.Start(s); it.Next(); {
		fn(it.Member())
	}
}

// Iter walks over the members of a set, in ascending order in an intset, else in no order. The
// set must not change meanwhile.
type Iter struct {
	s      Set
	lp     []byte          // listpack or intset of a packed set
	p      int             // position of the next member in lp, or its number in the intset
	place  table.Walker    // place in the table of a set that is not packed
	elem   mem.Handle      // element of the present member in a table, else 0
	value  listpack.Value  // present member of a packed set
	digits [digitsMax]byte // text of value if it is an integer
}

// Start begins a walk over s. Next then goes to the first member.
func (it *Iter) Start(s *Set) {
	it.s, it.place, it.p, it.elem = *s, table.Walker{}, 0, 0
	switch s.enc {
	case object.EncIntset:
		it.lp = s.ints()
	case object.EncListpack:
		it.lp, it.p = object.Packed(s.rec), listpack.HeaderSize
	}
}

// IsInteger reports whether an intset could hold the present member.
func (it *Iter) IsInteger() bool {
	if it.elem == 0 {
		return it.value.Str == nil
	}
	_, ok := parse(it.Member())
	return ok
}

// Next moves to the next member and reports whether there is one.
func (it *Iter) Next() bool {
	switch it.s.enc {
	case object.EncIntset:
		if it.p >= intset.Len(it.lp) {
			return false
		}
		it.value = listpack.Value{Int: intset.At(it.lp, it.p)}
		it.p++
		return true
	case object.EncListpack:
		if it.p >= listpack.End(it.lp) {
			return false
		}
		it.value, it.p = listpack.At(it.lp, it.p)
		return true
	}
	e, ok := it.s.table.Next(&it.place)
	if !ok {
		return false
	}
	it.elem = e
	return true
}

// Member returns the present member, borrowed until Next.
func (it *Iter) Member() []byte {
	if it.elem != 0 {
		return object.ElementName(it.elem)
	}
	return it.value.Bytes(it.digits[:])
}
