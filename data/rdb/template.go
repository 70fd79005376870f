package rdb

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object/hash"
)

// Redis 8.10 can store the names of fields once for many hashes that have the same fields. It
// calls such a list of names a template.
//
//	in a payload of DUMP:  | type | names | values |
//	in a file:             | opcode | number | n | n names | ... | type | key | number | values | ...
//
//	names:   | 0 | listpack of the names |, or | 1 | n | n names |
//	values:  n strings, or a listpack: number of the template, n values
//
// A builder knows nothing of the file that a value is from. So the scanner puts the names in place
// of the number, as in a payload.

// The forms in which the names of a hash precede its values.
const (
	namesPacked   = 0
	namesSeparate = 1
)

// template reads the names of fields that hashes further on refer to.
func (s *Scanner) template() {
	in := s.in
	id, n := in.length(), in.length()
	names := appendLen([]byte{namesSeparate}, n)
	for ; n > 0 && in.err == nil; n-- {
		name := in.element()
		names = append(appendLen(names, uint64(len(name))), name...)
	}
	if s.templates == nil {
		s.templates = map[uint64][]byte{}
	}
	s.templates[id] = names
}

// named reads a value of type t that refers to a template, and makes it one that contains the
// names itself.
func (s *Scanner) named(t byte) {
	in, it := s.in, &s.item
	in.mark = in.r
	id, skip := uint64(0), 0
	if t == typeNamedRef {
		id = in.length()
		skip = in.r - in.mark
	} else {
		id = packedNumber(in.element())
	}
	names, ok := s.templates[id]
	if !ok {
		in.corrupt("a hash of the template %d, which the file does not have", id)
		return
	}
	if t == typeNamedRef {
		count := input{buf: names, r: 1}
		for n := count.length(); n > 0 && in.err == nil; n-- {
			in.skipString()
		}
	}
	if in.err != nil {
		return
	}
	s.joined = append(append(s.joined[:0], names...), in.buf[in.mark+skip:in.r]...)
	in.mark = -1
	it.Type, it.Key, it.Value = t-1, s.key, s.joined
}

// packedNumber returns the integer with which a listpack begins, or a number that no template has.
func packedNumber(lp []byte) uint64 {
	lp, _ = listpack.Widen(nil, lp)
	if n, ok := listpack.Entries(lp); ok && n > 0 {
		if v, _ := listpack.At(lp, listpack.HeaderSize); v.Str == nil {
			return uint64(v.Int)
		}
	}
	return ^uint64(0)
}

// buildNamed makes a hash whose names stand before its values.
func (b *Builder) buildNamed(in *input, to target, t byte) mem.Handle {
	b.readNames(in)
	if in.err != nil {
		return 0
	}
	names, n := b.fields.done(), b.fields.n
	if n == 0 {
		in.err = ErrEmpty
		return 0
	}
	var values []byte
	at := listpack.HeaderSize
	if t == typeNamedPack {
		values = b.pack.widen(in.element())
		if in.err != nil {
			return 0
		}
		if entries, ok := listpack.Entries(values); !ok || entries != n+1 {
			in.corrupt("Hash listpack integrity check failed.")
			return 0
		}
		at = listpack.Next(values, at) // behind the number of the template
	}
	rec := hash.New(to.arena, to.key, to.access)
	h := hash.Open(rec)
	if n > b.Limits.Hash.Entries {
		h.Unpack()
	}
	var digits, text [24]byte
	for p := listpack.HeaderSize; p < listpack.End(names); {
		b.pause()
		name, next := listpack.At(names, p)
		p = next
		var value []byte
		if values == nil {
			value = in.element()
		} else {
			var v listpack.Value
			v, at = listpack.At(values, at)
			value = v.Bytes(text[:])
		}
		if in.err != nil {
			return rec
		}
		if !h.Set(name.Bytes(digits[:]), value, b.Limits.Hash, &b.buf) {
			in.corrupt("Duplicate hash fields detected")
			return rec
		}
	}
	return rec
}

// readNames reads the names of all fields of a hash into b.fields.
func (b *Builder) readNames(in *input) {
	switch form := in.length(); form {
	case namesPacked:
		if !b.fields.fromListpack(in.element()) {
			in.corrupt("Hash listpack integrity check failed.")
		}
	case namesSeparate:
		b.fields.reset()
		for n := in.length(); n > 0 && in.err == nil; n-- {
			b.fields.add(listpack.Of(in.element()))
		}
	default:
		in.corrupt("names of fields in the form %d", form)
	}
}
