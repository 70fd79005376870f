package rdb

import (
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

// hashCodec is the codec of hashes.
type hashCodec struct{}

func (hashCodec) typeOf(f Form, rec mem.Handle) byte {
	switch {
	case object.Load(rec).Timed():
		return f.typeOfTimed(rec)
	case f.asListpack(rec, versionListpacks):
		return typeHashListpack
	}
	return typeHash
}

// digest adds, for each field, a digest of the field and its value.
func (hashCodec) digest(d *Digest, rec mem.Handle) {
	h := hash.Open(rec)
	var it hash.Iter
	for it.Start(&h); it.Next(); {
		var e Digest
		e.Mix(it.Field())
		e.Mix(it.Value())
		if it.Expiry() != 0 {
			e.Add(fieldExpireMark)
		}
		d.Add(e[:])
	}
}

func (hashCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	switch f.typeOf(rec) {
	case typeHashListpack:
		return appendString(dst, object.PackedBytes(rec))
	case typeHashPackExpiry:
		return stageTimedPack(dst, rec)
	case typeHashExpiry, typeHashExpiryLast:
		return f.stageTimedTable(dst, rec)
	}
	h := hash.Open(rec)
	dst = appendLenFrame(dst, h.Len())
	var it hash.Iter
	for it.Start(&h); it.Next(); dst = f.part(dst) {
		dst = appendString(dst, it.Field())
		dst = appendString(dst, it.Value())
	}
	return dst
}

// StageField appends the frames of a field, except for the bytes of its value, which follow without
// frames, and then the frames behind. timed has the meaning it has for StageElement.
func (f *Form) StageField(dst []byte, timed bool, elem mem.Handle) (out, behind []byte) {
	if timed && f.expiryLast() {
		behind = appendExpiryLast(nil, object.ElementExpiry(elem))
	} else if timed {
		dst = appendLenFrame(dst, int(object.ElementExpiry(elem)))
	}
	return appendLongFrame(appendString(dst, object.ElementName(elem)), object.ElementValueLen(elem)), behind
}

// beginHash reads the number of fields and makes an empty hash with the encoding for this number.
// rec and n are 0 after an error.
func (b *Builder) beginHash(in *input, to target) (rec mem.Handle, h hash.Hash, n uint64) {
	n = in.count()
	if in.err != nil {
		return 0, h, 0
	}
	rec = hash.New(to.arena, to.key, to.access)
	h = hash.Open(rec)
	if n > uint64(max(b.Limits.Hash.Entries, 0)) {
		h.Unpack()
	}
	return rec, h, n
}

// addField reads a field and its value and adds them to the hash. The field's name is in b.name
// afterwards. ok is false after an error.
func (b *Builder) addField(in *input, h *hash.Hash) (ok bool) {
	b.name = append(b.name[:0], in.element()...)
	value := in.element()
	if in.err != nil {
		return false
	}
	if !h.Set(b.name, value, b.Limits.Hash, &b.buf) {
		in.corrupt("Duplicate hash fields detected")
		return false
	}
	return true
}

func (b *Builder) buildHash(in *input, to target, _ byte) mem.Handle {
	rec, h, n := b.beginHash(in, to)
	for ; n > 0; n-- {
		b.pause()
		if !b.addField(in, &h) {
			return rec
		}
	}
	return rec
}

var (
	hashCommands        = rewriter{"HMSET", (*Commander).beginElements, 2, (*Commander).plainField}
	timedCommands       = rewriter{"HMSET", (*Commander).beginTimed, 3, (*Commander).timedField}
	packedHashCommands  = rewriter{"HMSET", (*Commander).wholePacked, 0, nil}
	packedTimedCommands = rewriter{"HMSET", (*Commander).wholePackedTimed, 0, nil}
)

func (c *Commander) plainField() { c.field(c.in.bytes(), c.in.bytes(), 0) }

func (c *Commander) beginTimed() {
	c.base = wordAt(c.in.bytes(), 0)
	c.beginElements()
}

func (c *Commander) timedField() {
	expiry := c.fieldExpiry()
	c.field(c.in.bytes(), c.in.bytes(), expiry)
}

// fieldExpiry reads when the next field expires, 0 if it has no TTL.
func (c *Commander) fieldExpiry() int64 {
	expiry := int64(c.length())
	if expiry != 0 {
		expiry += c.base - 1
	}
	return expiry
}

func (c *Commander) wholePackedTimed() {
	c.in.bytes() // when the next field expires
	c.wholePacked()
}
