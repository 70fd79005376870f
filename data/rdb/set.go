package rdb

import (
	"kvorum/data/ds/intset"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/set"
)

// setCodec is the codec of sets.
type setCodec struct{}

func (setCodec) typeOf(f Form, rec mem.Handle) byte {
	switch {
	case object.Load(rec).Encoding() == object.EncIntset:
		return typeIntset
	case f.asListpack(rec, versionSetListpack):
		return typeSetListpack
	}
	return typeSet
}

// digest adds each member to the digest.
func (setCodec) digest(d *Digest, rec mem.Handle) {
	var s set.Set
	s.Open(rec)
	var it set.Iter
	for it.Start(&s); it.Next(); {
		d.Add(it.Member())
	}
}

func (setCodec) stage(f Form, dst []byte, rec mem.Handle) []byte {
	if f.typeOf(rec) != typeSet {
		return appendString(dst, object.PackedBytes(rec))
	}
	var s set.Set
	s.Open(rec)
	dst = appendLenFrame(dst, s.Len())
	var it set.Iter
	for it.Start(&s); it.Next(); dst = f.part(dst) {
		dst = appendString(dst, it.Member())
	}
	return dst
}

func (b *Builder) buildSet(in *input, to target, t byte) mem.Handle {
	if t == typeSetExpiry {
		in.uint64() // when the next member expires
	}
	n := in.count()
	if in.err != nil {
		return 0
	}
	enc := object.EncIntset
	if n > uint64(max(b.Limits.Set.Integers, 0)) {
		enc = object.EncHashtable
	}
	rec := set.NewAs(to.arena, to.key, enc, to.access)
	s := &b.views.set
	s.Open(rec)
	for ; n > 0; n-- {
		b.pause()
		if t == typeSetExpiry {
			b.refuseExpiry(in, in.length())
		}
		m := in.element()
		if in.err != nil {
			return rec
		}
		if !s.Add(m, b.Limits.Set, &b.buf) {
			in.corrupt("Duplicate set members detected")
			return rec
		}
	}
	return rec
}

var (
	setCommands       = rewriter{"SADD", (*Commander).beginElements, 1, (*Commander).member}
	packedSetCommands = rewriter{"SADD", (*Commander).wholePacked, 0, nil}
	intsetCommands    = rewriter{"SADD", (*Commander).wholeIntset, 0, nil}
)

func (c *Commander) member() {
	c.word(c.in.bytes())
	c.item()
}

func (c *Commander) wholeIntset() {
	s := c.in.bytes()
	for i := range intset.Len(s) {
		c.word(c.int(intset.At(s, i)))
		c.item()
	}
	c.end()
}
