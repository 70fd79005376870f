package hash

import (
	"kvorum/base/rng"
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Operations on timed hashes: those in which some field has, or once had, a TTL. See
// data/object/timed.go for their layout.

// ExpiryMax is the latest expiry time that a field can have, in Unix milliseconds.
// Source: errors of HPEXPIREAT, checked on 7.4.1.
const ExpiryMax = 1<<46 - 1

// isGone reports whether a field with this expiry time is gone; expiry is 0 if it has no TTL.
func (h *Hash) isGone(expiry int64) bool { return expiry != 0 && expiry < h.now }

// gone returns the number of fields that are gone but still stored. O(log n), or O(result) if
// the hash is packed.
func (h *Hash) gone() (n int) {
	if h.now == 0 {
		return 0
	}
	if !h.pack {
		order := object.LoadOrder(h.root)
		c := order.Seek(btree.Key{A: uint64(h.now)})
		return int(c.Position())
	}
	lp := h.packed()
	for p := listpack.HeaderSize; p < listpack.End(lp); n++ {
		t := tripleAt(lp, p)
		if !h.isGone(t.expiry) {
			break
		}
		p = t.end
	}
	return n
}

// triple is a field of a packed timed hash: three entries of the listpack.
type triple struct {
	at, value, ttl, end int   // positions of the field, its value and its expiry time, and after them
	expiry              int64 // expiry time in Unix milliseconds, 0 if the field has no TTL
}

// tripleAt returns the triple whose field is at position p.
func tripleAt(lp []byte, p int) (t triple) {
	t.at, t.value = p, listpack.Next(lp, p)
	t.ttl = listpack.Next(lp, t.value)
	v, end := listpack.At(lp, t.ttl)
	t.expiry, t.end = v.Int, end
	return t
}

// expiryAt returns only the expiry time of the triple at position p.
func expiryAt(lp []byte, p int) int64 {
	v, _ := listpack.At(lp, listpack.Skip(lp, p, 2))
	return v.Int
}

// findTriple finds a field in the listpack of a timed hash, even if it is gone.
func (h *Hash) findTriple(lp []byte, field []byte) (t triple, ok bool) {
	p, ok := h.index.Find(lp, listpack.Of(field), object.TimedStride)
	if !ok {
		return triple{}, false
	}
	return tripleAt(lp, p), true
}

// GetWithExpiry is Get and Expiry with one lookup, for a timed hash.
func (h *Hash) GetWithExpiry(field, scratch []byte) (value []byte, expiry int64, ok bool) {
	if h.pack {
		lp := h.packed()
		p, ok := h.index.Find(lp, listpack.Of(field), object.TimedStride)
		if !ok {
			return nil, 0, false
		}
		v, p := listpack.At(lp, listpack.Next(lp, p))
		ttl, _ := listpack.At(lp, p)
		value, expiry = v.Bytes(scratch), ttl.Int
	} else {
		s := h.find(field, object.NameHash(field))
		if !s.OK() {
			return nil, 0, false
		}
		value, expiry = object.ElementValue(s.Handle()), object.ElementExpiry(s.Handle())
	}
	if h.isGone(expiry) {
		return nil, 0, false
	}
	return value, expiry, true
}

// Expiry returns the expiry time of a field in Unix milliseconds, 0 if it has no TTL. ok is false if
// the hash does not have the field or the field is gone. O(1), O(n) if the hash is packed.
func (h *Hash) Expiry(field []byte) (expiry int64, ok bool) {
	switch {
	case !h.timed:
		return 0, h.Has(field)
	case h.pack:
		lp := h.packed()
		p, ok := h.index.Find(lp, listpack.Of(field), object.TimedStride)
		if !ok {
			return 0, false
		}
		expiry = expiryAt(lp, p)
		return expiry, !h.isGone(expiry)
	}
	s := h.find(field, object.NameHash(field))
	if !s.OK() {
		return 0, false
	}
	expiry = object.ElementExpiry(s.Handle())
	return expiry, !h.isGone(expiry)
}

// SetExpiry sets the expiry time of a field (1 .. ExpiryMax), or removes its TTL if expiry is 0. The hash
// must have the field. The caller must make sure that the hash has a timer in the expiry
// wheel. buf is scratch memory, which grows when needed. O(log n), O(n) if the hash is packed.
func (h *Hash) SetExpiry(field []byte, expiry int64, buf *[]byte) {
	if !h.timed {
		if expiry == 0 {
			return
		}
		h.MakeTimed()
	}
	if h.pack {
		lp := h.packed()
		if t, ok := h.findTriple(lp, field); ok && t.expiry != expiry {
			*buf = append((*buf)[:0], lp[t.at:t.ttl]...)
			h.moveTriple(lp, t, expiry, buf)
		}
		return
	}
	hash := object.NameHash(field)
	s := h.find(field, hash)
	if !s.OK() {
		return
	}
	e := s.Handle()
	old := object.ElementExpiry(e)
	if old == expiry {
		return
	}
	if h.cut.On() {
		h.cut.Keep(h.arena, s, hash)
	}
	order := object.LoadOrder(h.root)
	if old != 0 {
		h.removeFromOrder(&order, e)
	}
	if old == 0 || expiry == 0 {
		fresh := h.newElement(object.ElementName(e), object.ElementValue(e), expiry)
		s.Replace(fresh)
		object.FreeElement(e)
		e = fresh
	}
	if expiry != 0 {
		object.SetElementExpiry(e, expiry)
		h.addToOrder(&order, e)
	}
	object.SaveOrder(&order, h.root)
}

// newElement makes the element of a field; expiry is 0 if the field has no TTL.
func (h *Hash) newElement(field, value []byte, expiry int64) mem.Handle {
	if expiry == 0 {
		return object.NewField(h.arena, field, value)
	}
	return object.NewTimedField(h.arena, field, value, expiry)
}

// addToOrder inserts an element, which must have an expiry time, into the tree.
func (h *Hash) addToOrder(t *btree.Tree, e mem.Handle) {
	expiry := uint64(object.ElementExpiry(e))
	c := t.Seek(btree.Key{A: expiry, Name: object.ElementName(e)})
	c.Insert(h.arena, btree.Entry{A: expiry, B: uint64(e)})
}

// removeFromOrder removes an element, which must have an expiry time, from the tree.
func (h *Hash) removeFromOrder(t *btree.Tree, e mem.Handle) {
	c := t.Seek(btree.Key{A: uint64(object.ElementExpiry(e)), Name: object.ElementName(e)})
	c.Delete(h.arena)
}

// moveTriple gives a field of a packed hash another expiry time: it removes the triple t from the
// listpack and inserts a new one where expiry belongs. buf must hold the encoded field and value;
// the expiry time is appended to it.
func (h *Hash) moveTriple(lp []byte, t triple, expiry int64, buf *[]byte) {
	*buf = listpack.AppendEntry(*buf, listpack.Value{Int: expiry})
	lp = h.splice(lp, t.at, t.end, nil, -object.TimedStride)
	p := listpack.End(lp)
	if expiry != 0 {
		p = h.index.Search(lp, object.TimedStride, func(p int) bool {
			other := expiryAt(lp, p)
			return other == 0 || other >= expiry
		})
	}
	h.splice(lp, p, p, *buf, object.TimedStride)
	h.root = object.Root(h.rec)
}

// setTimedPacked is setPacked for a timed hash.
func (h *Hash) setTimedPacked(field, value []byte, keepTTL bool, buf *[]byte) (created bool) {
	lp := h.packed()
	f, v := listpack.Of(field), listpack.Of(value)
	t, ok := h.findTriple(lp, field)
	switch {
	case !ok:
		*buf = listpack.AppendEntry((*buf)[:0], f)
		*buf = listpack.AppendEntry(*buf, v)
		*buf = listpack.AppendEntry(*buf, listpack.Value{})
		end := listpack.End(lp)
		h.splice(lp, end, end, *buf, object.TimedStride)
	case t.expiry == 0 || keepTTL && !h.isGone(t.expiry):
		*buf = listpack.AppendEntry((*buf)[:0], v)
		h.splice(lp, t.value, t.ttl, *buf, 0)
	default:
		*buf = append((*buf)[:0], lp[t.at:t.value]...)
		*buf = listpack.AppendEntry(*buf, v)
		h.moveTriple(lp, t, 0, buf)
	}
	h.root = object.Root(h.rec)
	return !ok || h.isGone(t.expiry)
}

// setTimedTable is setTable for a timed hash.
func (h *Hash) setTimedTable(field, value []byte, keepTTL bool) (created bool) {
	hash := object.NameHash(field)
	s := h.find(field, hash)
	if !s.OK() {
		s = h.table.Insert(h.arena, hash, object.NewField(h.arena, field, value), object.ByName)
		if h.cut.On() {
			h.cut.MarkNew(s, hash)
		}
		h.table.Save(h.root)
		return true
	}
	if h.cut.On() {
		h.cut.Keep(h.arena, s, hash)
	}
	old := s.Handle()
	expiry := object.ElementExpiry(old)
	gone := h.isGone(expiry)
	keep := expiry == 0 || keepTTL && !gone
	if keep && object.SetFieldInPlace(old, value) {
		return false
	}
	if !keep {
		order := object.LoadOrder(h.root)
		h.removeFromOrder(&order, old)
		object.SaveOrder(&order, h.root)
		expiry = 0
	}
	e := h.newElement(field, value, expiry)
	s.Replace(e)
	if expiry != 0 {
		order := object.LoadOrder(h.root)
		c := order.Seek(btree.Key{A: uint64(expiry), Name: field})
		c.Replace(btree.Entry{A: uint64(expiry), B: uint64(e)})
	}
	object.FreeElement(old)
	return gone
}

// deleteTimed is Delete for a timed hash.
func (h *Hash) deleteTimed(field []byte) bool {
	if h.pack {
		lp := h.packed()
		t, ok := h.findTriple(lp, field)
		if !ok || h.isGone(t.expiry) {
			return false
		}
		h.splice(lp, t.at, t.end, nil, -object.TimedStride)
		h.root = object.Root(h.rec)
		return true
	}
	hash := object.NameHash(field)
	s := h.find(field, hash)
	if !s.OK() || h.isGone(object.ElementExpiry(s.Handle())) {
		return false
	}
	if h.cut.On() {
		h.cut.Keep(h.arena, s, hash)
	}
	e := s.Handle()
	if object.ElementExpiry(e) != 0 {
		order := object.LoadOrder(h.root)
		h.removeFromOrder(&order, e)
		object.SaveOrder(&order, h.root)
	}
	h.table.Delete(h.arena, hash, s, object.ByName)
	object.FreeElement(e)
	h.table.Save(h.root)
	return true
}

// Expire removes fields that expired before nowMs, at most limit, those with the earliest expiry
// times first. It calls gone for each field, borrowed, before it removes the field, and returns
// their number n. O(n log n).
func (h *Hash) Expire(nowMs int64, limit int, gone func(field []byte)) (n int) {
	if !h.timed {
		return 0
	}
	if h.pack {
		return h.expirePacked(nowMs, limit, gone)
	}
	order := object.LoadOrder(h.root)
	for ; n < limit; n++ {
		c := order.First()
		if !c.Valid() || int64(c.Entry().A) >= nowMs {
			break
		}
		e := mem.Handle(c.Entry().B)
		name := object.ElementName(e)
		gone(name)
		c.Delete(h.arena)
		hash := object.NameHash(name)
		s := h.find(name, hash)
		if h.cut.On() {
			h.cut.Keep(h.arena, s, hash)
		}
		h.table.Delete(h.arena, hash, s, object.ByName)
		object.FreeElement(e)
	}
	object.SaveOrder(&order, h.root)
	h.table.Save(h.root)
	return n
}

// expirePacked is Expire for a packed hash. The expired fields are at the start of the listpack.
func (h *Hash) expirePacked(nowMs int64, limit int, gone func(field []byte)) (n int) {
	lp := h.packed()
	var digits [20]byte
	p := listpack.HeaderSize
	for ; n < limit && p < listpack.End(lp); n++ {
		t := tripleAt(lp, p)
		if t.expiry == 0 || t.expiry >= nowMs {
			break
		}
		f, _ := listpack.At(lp, p)
		gone(f.Bytes(digits[:]))
		p = t.end
	}
	if n > 0 {
		h.splice(lp, listpack.HeaderSize, p, nil, -n*object.TimedStride)
		h.root = object.Root(h.rec)
	}
	return n
}

// MakeTimed turns a hash into a timed hash, so that fields can have a TTL. SetExpiry calls it when
// needed. O(1), O(n) if the hash is packed.
func (h *Hash) MakeTimed() {
	if h.timed {
		return
	}
	old := object.Root(h.rec)
	if !h.pack {
		h.root = object.NewRoot(h.arena, object.EncHashtableEx)
		h.table.Save(h.root)
		order := btree.New(object.ElementName)
		object.SaveOrder(&order, h.root)
		object.SetRoot(h.rec, h.root, object.EncHashtableEx)
		if h.cut.On() {
			h.cut.MoveTo(h.rec)
		}
	} else {
		lp := object.Packed(h.rec)
		h.root = timedPack(h.arena, lp)
		h.index.Reset()
		object.SetRoot(h.rec, h.root, object.EncListpackEx)
	}
	h.timed = true
	if !h.pack {
		object.SetFieldTimer(h.rec, 0, 0)
	}
	mem.Free(old, mem.KindNode)
}

// noTTL is the encoded listpack entry that stands for the expiry time of a field without a TTL.
var noTTL = listpack.AppendEntry(nil, listpack.Value{})

// timedPack returns the root block of a packed timed hash with the fields and values of the
// listpack lp, without TTLs.
func timedPack(a *mem.Arena, lp []byte) mem.Handle {
	size := len(lp) + listpack.Count(lp)/2*len(noTTL)
	root, out := object.NewTimedPack(a, size)
	buf := out[:cap(out)]
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		end := listpack.Next(lp, listpack.Next(lp, p))
		out = listpack.Splice(buf, out, listpack.End(out), listpack.End(out), lp[p:end], 2)
		out = listpack.Splice(buf, out, listpack.End(out), listpack.End(out), noTTL, 1)
		p = end
	}
	return root
}

// unpackTimed is Unpack for a timed hash.
func (h *Hash) unpackTimed() {
	lp := h.packed()
	old := object.Root(h.rec)
	expiry, tick := object.FieldTimer(h.rec)
	var f, v [20]byte
	order := btree.New(object.ElementName)
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		t := tripleAt(lp, p)
		field, _ := listpack.At(lp, t.at)
		value, _ := listpack.At(lp, t.value)
		name := field.Bytes(f[:])
		e := h.newElement(name, value.Bytes(v[:]), t.expiry)
		h.table.Insert(h.arena, object.NameHash(name), e, object.ByName)
		if t.expiry != 0 {
			h.addToOrder(&order, e)
		}
		p = t.end
	}
	h.root = object.NewRoot(h.arena, object.EncHashtableEx)
	h.table.Save(h.root)
	object.SaveOrder(&order, h.root)
	object.SetRoot(h.rec, h.root, object.EncHashtableEx)
	object.SetFieldTimer(h.rec, expiry, tick)
	h.pack = false
	mem.Free(old, mem.KindNode)
}

// nextTimed is Next for a walk over a timed hash.
func (it *Iter) nextTimed() bool {
	if it.h.pack {
		for it.p < listpack.End(it.lp) {
			it.packed[0], it.p = listpack.At(it.lp, it.p)
			it.packed[1], it.p = listpack.At(it.lp, it.p)
			var expiry listpack.Value
			expiry, it.p = listpack.At(it.lp, it.p)
			it.expiry = expiry.Int
			if !it.h.isGone(it.expiry) {
				return true
			}
		}
		return false
	}
	for {
		e, ok := it.h.table.Next(&it.place)
		if !ok {
			return false
		}
		if !it.h.isGone(object.ElementExpiry(e)) {
			it.elem = e
			return true
		}
	}
}

// Expiry returns the expiry time of the present field in Unix milliseconds, 0 if the field has no TTL.
func (it *Iter) Expiry() int64 {
	if it.elem != 0 {
		return object.ElementExpiry(it.elem)
	}
	return it.expiry
}

// randomTimed is Random for a timed hash.
func (h *Hash) randomTimed(r *rng.Rand, scratch []byte) []byte {
	if !h.pack && !h.mainlyGone() {
		return object.ElementName(h.sample(r))
	}
	var it Iter
	n := r.Intn(h.Len())
	for it.Start(h); it.Next() && n > 0; n-- {
	}
	if it.elem != 0 {
		return object.ElementName(it.elem)
	}
	return it.packed[0].Bytes(scratch)
}
