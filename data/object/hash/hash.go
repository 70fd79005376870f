// Package hash is the Redis type hash: fields with values. A small hash of short fields and
// values is packed into one listpack. Otherwise each field is an element (data/object/element.go) in a
// table.
//
// A Hash is a view of a record, good for one command: the caller holds the lock
// of the key's shard, and no other view of the record is in use. Returned bytes
// are borrowed until the next change. A hash is never empty between commands: the
// caller deletes the key when Stored has become 0.
//
// Fields may have a TTL. A hash in which some field has, or once had, a TTL is a timed hash:
// see data/object/timed.go. A field that has expired is gone for a view that OpenAt returned,
// although it is still stored: the view neither returns nor counts the field, and Set creates
// it anew. Expire removes such fields.
//
// I1: fields are distinct. I2: the encoding changes from listpack to hashtable, and from both
// to their timed forms, but never back, as in Redis. I3: in a timed hash with a table, the tree
// holds exactly the elements with an expiry time; a timed listpack is ordered by expiry time.
package hash

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Limits say up to which size a hash stays packed.
type Limits struct {
	Entries int // hash-max-listpack-entries: fields
	Value   int // hash-max-listpack-value: bytes of the longest field or value
}

// packedMax is the size of a listpack in bytes, at most, whatever the limits are; as in Redis.
const packedMax = 1 << 30

// Hash is a view of the record of a hash. Open and OpenAt return one.
type Hash struct {
	arena *mem.Arena // arena of the value's blocks
	rec   mem.Handle
	table table.Table // valid if the hash is not packed
	root  mem.Handle  // root block, with the state of the table
	cut   object.Cut  // cuts of the table, for walks that read it
	pack  bool        // the hash is one listpack
	timed bool        // some field has, or had, a TTL
	now   int64       // time of the view, in Unix milliseconds: fields that expired before it are gone

	index *listpack.Index // of the listpack; may be nil
}

// New makes the record of an empty hash. The caller must add a field before it stores the record
// under the key.
func New(a *mem.Arena, key []byte, access uint32) mem.Handle {
	return object.NewCollection(a, object.Hash, object.EncListpack, key, access)
}

// Open returns a view of the record of a hash in which no field is gone, even if it has expired.
func Open(rec mem.Handle) Hash { return OpenAt(rec, 0) }

// OpenAt returns a view of the record of a hash at the time nowMs, in Unix milliseconds: fields
// that expired before this time are gone.
func OpenAt(rec mem.Handle, nowMs int64) (h Hash) {
	h.Open(rec, nowMs)
	return h
}

// Open sets h, which must be a zero Hash, to the view that OpenAt returns.
func (h *Hash) Open(rec mem.Handle, nowMs int64) {
	h.rec, h.root = rec, object.Root(rec)
	h.arena = mem.ArenaOf(h.root)
	switch d := object.Load(rec); {
	case d.Encoding() == object.EncListpack:
		h.pack = true
		return
	case d.Timed():
		h.timed, h.now = true, nowMs
		h.pack = d.Encoding() == object.EncListpackEx
		if h.pack {
			return
		}
	}
	h.table, h.cut = table.Load(h.root), object.CutOf(rec)
}

// UseIndex gives the view an empty index, or nil, for many lookups in a listpack.
func (h *Hash) UseIndex(x *listpack.Index) { h.index = x }

// splice is [listpack.Splice] for lp, the listpack of the hash. All changes go through it, so that the index stays valid.
func (h *Hash) splice(lp []byte, from, to int, entries []byte, change int) []byte {
	step := 2
	if h.timed {
		step = object.TimedStride
		lp = object.SpliceTimed(h.arena, h.rec, lp, from, to, entries, change)
	} else {
		lp = object.SplicePacked(h.arena, h.rec, lp, from, to, entries, change)
	}
	h.index.Spliced(lp, from, to, len(entries), change, step)
	return lp
}

// Len returns the number of fields that are not gone. O(1); O(log n) in a timed hash, and if
// that is packed, O(number of fields that are gone).
func (h *Hash) Len() int {
	if h.timed {
		return h.Stored() - h.gone()
	}
	return h.Stored()
}

// Stored returns the number of fields, including those that are gone. O(1).
func (h *Hash) Stored() int {
	if h.timed && h.pack {
		return listpack.Count(object.PackedTimed(h.rec)) / object.TimedStride
	}
	if h.pack {
		return listpack.Count(object.Packed(h.rec)) / 2
	}
	return h.table.Len()
}

// Get returns the value of a field. The bytes are borrowed, or written into scratch, which must
// have a capacity of 20 bytes. O(1), O(n) if the hash is packed.
func (h *Hash) Get(field, scratch []byte) (value []byte, ok bool) {
	if h.timed {
		value, _, ok = h.GetWithExpiry(field, scratch)
		return value, ok
	}
	if h.pack {
		lp := object.Packed(h.rec)
		p, ok := h.index.Find(lp, listpack.Of(field), 2)
		if !ok {
			return nil, false
		}
		v, _ := listpack.At(lp, listpack.Next(lp, p))
		return v.Bytes(scratch), true
	}
	s := h.find(field, object.NameHash(field))
	if !s.OK() {
		return nil, false
	}
	return object.ElementValue(s.Handle()), true
}

// Has reports whether the hash has a field. O(1), O(n) if the hash is packed.
func (h *Hash) Has(field []byte) bool {
	if h.timed {
		_, ok := h.Expiry(field)
		return ok
	}
	if h.pack {
		_, ok := h.index.Find(object.Packed(h.rec), listpack.Of(field), 2)
		return ok
	}
	return h.find(field, object.NameHash(field)).OK()
}

// find returns the slot of a field in the table.
func (h *Hash) find(field []byte, hash uint64) table.Slot {
	for p := h.table.Probe(hash); p.Next(); {
		if string(object.ElementName(p.Handle())) == string(field) {
			return p.Slot()
		}
	}
	return table.Slot{}
}

// Prepare is called before the fields and values in pairs, which take turns, are set. It
// unpacks the hash if Redis would: if pairs has more fields than a packed hash may have
// (although some may be equal), if one field or value is too long, or if all together are too
// long.
func (h *Hash) Prepare(pairs [][]byte, lim Limits) {
	if !h.pack {
		return
	}
	size := 0
	fits := len(pairs)/2 <= lim.Entries
	for i := 0; fits && i < len(pairs); i++ {
		size += len(pairs[i])
		fits = len(pairs[i]) <= lim.Value
	}
	if !fits || len(h.packed())+size > packedMax {
		h.Unpack()
	}
}

// SetAll is Prepare, and Set for each of the pairs. It returns how many fields are new.
func (h *Hash) SetAll(pairs [][]byte, lim Limits, buf *[]byte) (created int) {
	h.Prepare(pairs, lim)
	reserved := object.ReservePacked(h.arena, h.rec, pairs)
	for i := 0; i < len(pairs); i += 2 {
		if h.Set(pairs[i], pairs[i+1], lim, buf) {
			created++
		}
	}
	if reserved {
		object.FitPacked(h.arena, h.rec)
	}
	return created
}

// packed returns the listpack of a packed hash, borrowed.
func (h *Hash) packed() []byte {
	if h.timed {
		return object.PackedTimed(h.rec)
	}
	return object.Packed(h.rec)
}

// Set sets the value of a field and reports whether the field is new. The field loses its TTL.
// The bytes of field and value must not lie in the hash. buf is scratch memory, which grows
// when needed.
func (h *Hash) Set(field, value []byte, lim Limits, buf *[]byte) (created bool) {
	return h.set(field, value, false, lim, buf)
}

// Update is Set, but the field keeps its TTL.
func (h *Hash) Update(field, value []byte, lim Limits, buf *[]byte) (created bool) {
	return h.set(field, value, true, lim, buf)
}

// set is Set or, if keepTTL is set, Update.
func (h *Hash) set(field, value []byte, keepTTL bool, lim Limits, buf *[]byte) (created bool) {
	if h.pack && (len(field) > lim.Value || len(value) > lim.Value) {
		h.Unpack()
	}
	if h.pack {
		var stored int
		if h.timed {
			created = h.setTimedPacked(field, value, keepTTL, buf)
			stored = h.Stored()
		} else {
			created, stored = h.setPacked(field, value, buf)
		}
		if stored > lim.Entries { // an old field can be one too many, too, after the limit was lowered
			h.Unpack()
		}
		return created
	}
	if h.timed {
		return h.setTimedTable(field, value, keepTTL)
	}
	return h.setTable(field, value)
}

// setPacked is Set for a packed hash that is not timed. It also returns Stored.
func (h *Hash) setPacked(field, value []byte, buf *[]byte) (created bool, stored int) {
	lp := object.Packed(h.rec)
	f, v := listpack.Of(field), listpack.Of(value)
	if p, ok := h.index.Find(lp, f, 2); ok {
		from := listpack.Next(lp, p)
		*buf = listpack.AppendEntry((*buf)[:0], v)
		lp = h.splice(lp, from, listpack.Next(lp, from), *buf, 0)
		return false, listpack.Count(lp) / 2
	}
	*buf = listpack.AppendEntry((*buf)[:0], f)
	*buf = listpack.AppendEntry(*buf, v)
	end := listpack.End(lp)
	lp = h.splice(lp, end, end, *buf, 2)
	return true, listpack.Count(lp) / 2
}

// setTable is Set for a hash with a table that is not timed.
func (h *Hash) setTable(field, value []byte) (created bool) {
	hash := object.NameHash(field)
	if s := h.find(field, hash); s.OK() {
		if h.cut.On() {
			h.cut.Keep(h.arena, s, hash)
		}
		old := s.Handle()
		if !object.SetFieldInPlace(old, value) {
			s.Replace(object.NewField(h.arena, field, value))
			object.FreeElement(old)
		}
		return false
	}
	s := h.table.Insert(h.arena, hash, object.NewField(h.arena, field, value), object.ByName)
	if h.cut.On() {
		h.cut.MarkNew(s, hash)
	}
	h.table.Save(h.root)
	return true
}

// Unpack turns the listpack of a packed hash into a table.
func (h *Hash) Unpack() {
	if h.timed {
		h.unpackTimed()
		return
	}
	lp := object.Packed(h.rec)
	old := object.Root(h.rec)
	var f, v [20]byte
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		field, next := listpack.At(lp, p)
		value, after := listpack.At(lp, next)
		name := field.Bytes(f[:])
		h.table.Insert(h.arena, object.NameHash(name), object.NewField(h.arena, name, value.Bytes(v[:])), object.ByName)
		p = after
	}
	h.root = object.NewRoot(h.arena, object.EncHashtable)
	h.table.Save(h.root)
	object.SetRoot(h.rec, h.root, object.EncHashtable)
	h.pack = false
	mem.Free(old, mem.KindNode)
}

// Delete removes a field and reports whether it was there.
func (h *Hash) Delete(field []byte) bool {
	if h.timed {
		return h.deleteTimed(field)
	}
	if h.pack {
		lp := object.Packed(h.rec)
		p, ok := h.index.Find(lp, listpack.Of(field), 2)
		if ok {
			h.splice(lp, p, listpack.Next(lp, listpack.Next(lp, p)), nil, -2)
		}
		return ok
	}
	hash := object.NameHash(field)
	s := h.find(field, hash)
	if !s.OK() {
		return false
	}
	if h.cut.On() {
		h.cut.Keep(h.arena, s, hash)
	}
	e := s.Handle()
	h.table.Delete(h.arena, hash, s, object.ByName)
	object.FreeElement(e)
	h.table.Save(h.root)
	return true
}

// Iter walks over the fields of a hash that are not gone, in no order. The hash must not change
// meanwhile.
type Iter struct {
	h      Hash
	lp     []byte            // listpack of a packed hash
	p      int               // position of the next field in lp
	place  table.Walker      // place in the table of a hash that is not packed
	elem   mem.Handle        // element of the present field in a table, else 0
	packed [2]listpack.Value // present field and its value, if the hash is packed
	expiry int64             // expiry time of the present field, if the hash is packed
	digits [2][20]byte       // text of packed, where it is an integer
}

// Start begins a walk over h. Next then goes to the first field.
func (it *Iter) Start(h *Hash) {
	it.h, it.place, it.elem = *h, table.Walker{}, 0
	if h.pack {
		it.lp, it.p = h.packed(), listpack.HeaderSize
	}
}

// Next moves to the next field and reports whether there is one.
func (it *Iter) Next() bool {
	if it.h.timed {
		return it.nextTimed()
	}
	if it.h.pack {
		if it.p >= listpack.End(it.lp) {
			return false
		}
		it.packed[0], it.p = listpack.At(it.lp, it.p)
		it.packed[1], it.p = listpack.At(it.lp, it.p)
		return true
	}
	e, ok := it.h.table.Next(&it.place)
	if !ok {
		return false
	}
	it.elem = e
	return true
}

// Field returns the present field, borrowed until Next.
func (it *Iter) Field() []byte {
	if it.elem != 0 {
		return object.ElementName(it.elem)
	}
	return it.packed[0].Bytes(it.digits[0][:])
}

// Pair returns the present field and its value, borrowed until Next.
func (it *Iter) Pair() (field, value []byte) {
	if it.elem != 0 {
		return object.ElementPair(it.elem)
	}
	return it.Field(), it.Value()
}

// Value returns the value of the present field, borrowed until Next.
func (it *Iter) Value() []byte {
	if it.elem != 0 {
		return object.ElementValue(it.elem)
	}
	return it.packed[1].Bytes(it.digits[1][:])
}
