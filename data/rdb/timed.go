package rdb

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

// Hashes with TTLs on fields are written in the forms of Redis 7.4, so that it can read them:
//
//	packed:  | next expiry 8 | listpack of (field, value, expiry) |
//	table:   | base expiry 8 | n | n times: expiry-base+1 or 0, field, value |
//	Valkey:  | n | n times: field, value, expiry 8 or -1 |
//
// Valkey 9 reads only its own form, which stands in files of VersionValkey.
//
// "next expiry" and "base expiry" are the time at which the next field expires. In a table the expiry times
// of fields are relative to it. The older forms have absolute expiry times and nothing in front. When
// a table is staged in parts the base is baseParted, because the next expiry time may change between
// the head and the elements.

// baseParted as the base makes relative expiry times equal to absolute ones.
const baseParted = 1

// typeOfTimed is typeOf for a hash with room for TTLs on fields. If no field has a TTL, the hash is
// written as a plain hash that older servers can read, unless version 12 is asked for.
func (f *Form) typeOfTimed(rec mem.Handle) byte {
	packed, expiry := object.Load(rec).Encoding() == object.EncListpackEx, object.NextFieldExpiry(rec) >= 0
	switch {
	case f.noFieldTTLs:
		return typeHash
	case f.expiryLast() && expiry:
		return typeHashExpiryLast
	case f.expiryLast():
		return typeHash
	case packed && (expiry || f.Version >= VersionTimed) && !ambiguous(rec):
		return typeHashPackExpiry
	case expiry:
		return typeHashExpiry
	}
	return typeHash
}

// expiryLast reports whether expiry times of fields are written in the form of Valkey.
func (f *Form) expiryLast() bool { return f.Version >= VersionValkeyMin }

// versionOf returns the version of a DUMP payload whose value has type t.
func versionOf(t byte, version int) int {
	if t == typeStream5 {
		return VersionStreams
	}
	if t >= typeHashExpiryOld {
		return max(version, VersionTimed)
	}
	return version
}

func stageTimedPack(dst []byte, rec mem.Handle) []byte {
	dst = appendWordFrame(dst, uint64(max(object.NextFieldExpiry(rec), 0)))
	return appendString(dst, object.PackedBytes(rec))
}

func (f *Form) stageTimedTable(dst []byte, rec mem.Handle) []byte {
	h := hash.Open(rec)
	base := object.NextFieldExpiry(rec)
	if !f.expiryLast() {
		dst = appendWordFrame(dst, uint64(base))
	}
	dst = appendLenFrame(dst, h.Len())
	var it hash.Iter
	for it.Start(&h); it.Next(); dst = f.part(dst) {
		dst = f.appendTimed(dst, it.Field(), it.Value(), it.Expiry(), base)
	}
	return dst
}

func (f *Form) appendTimed(dst, field, value []byte, expiry, base int64) []byte {
	if f.expiryLast() {
		return appendExpiryLast(appendString(appendString(dst, field), value), expiry)
	}
	if expiry != 0 {
		expiry -= base - 1
	}
	dst = appendLenFrame(dst, int(expiry))
	return appendString(appendString(dst, field), value)
}

// appendExpiryLast appends the expiry time behind a field in the form of Valkey.
func appendExpiryLast(dst []byte, expiry int64) []byte {
	if expiry == 0 {
		expiry = -1
	}
	return appendWordFrame(dst, uint64(expiry))
}

// buildTimed is buildHash for a hash with expiry times of fields.
func (b *Builder) buildTimed(in *input, to target, t byte) mem.Handle {
	base := uint64(1)
	if t == typeHashExpiry {
		base = in.uint64()
	}
	rec, h, n := b.beginHash(in, to)
	if rec == 0 {
		return 0
	}
	h.MakeTimed()
	for ; n > 0; n-- {
		b.pause()
		expiry := in.length()
		if expiry != 0 {
			expiry += base - 1
		}
		if expiry > hash.ExpiryMax {
			in.corrupt("invalid expireAt time: %d", expiry)
		}
		if !b.addField(in, &h) {
			return rec
		}
		h.SetExpiry(b.name, int64(expiry), &b.buf)
	}
	return rec
}

// buildExpiryLast is buildTimed for the form of Valkey 9: a field, its value, its expiry time in 8 bytes,
// which is -1 if the field has none.
//
// COMPAT: late-fields: Valkey allows expiry times until the year 292278994, kvorum until 4199. A later
// one becomes the latest one.
func (b *Builder) buildExpiryLast(in *input, to target, _ byte) mem.Handle {
	rec, h, n := b.beginHash(in, to)
	if rec == 0 {
		return 0
	}
	h.MakeTimed()
	for ; n > 0; n-- {
		b.pause()
		if !b.addField(in, &h) {
			return rec
		}
		expiry := int64(in.uint64())
		switch {
		case in.err != nil:
			return rec
		case expiry == -1:
			continue
		case expiry < -1:
			in.corrupt("invalid expireAt time: %d", expiry)
			return rec
		}
		h.SetExpiry(b.name, min(max(expiry, 1), hash.ExpiryMax), &b.buf) // 0 would be no TTL
	}
	return rec
}

// packedTimed makes a hash of a listpack of triples: field, value, expiry time. It uses the listpack
// unchanged if the expiry times are in order, else it adds the fields one by one.
func (b *Builder) packedTimed(in *input, lp []byte, to target) mem.Handle {
	ordered, before := true, int64(1)
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		v, next := listpack.At(lp, skipEntries(lp, p, object.TimedStride-1))
		if v.Str != nil || v.Int < 0 || v.Int > hash.ExpiryMax {
			in.corrupt("Hash listpack with an invalid field expiry time")
			return 0
		}
		expiry := v.Int
		if expiry == 0 {
			expiry = hash.ExpiryMax + 1
		}
		ordered = ordered && before <= expiry
		before, p = expiry, next
	}
	if !ordered {
		return b.sortedTimed(lp, to)
	}
	rec := object.NewPackedTimed(to.arena, to.key, lp, to.access)
	if b.pack.n/object.TimedStride > b.Limits.Hash.Entries {
		h := hash.Open(rec)
		h.Unpack()
	}
	return rec
}

func (b *Builder) sortedTimed(lp []byte, to target) mem.Handle {
	rec := hash.New(to.arena, to.key, to.access)
	h := hash.Open(rec)
	h.MakeTimed()
	var name, text [24]byte
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		field, p1 := listpack.At(lp, p)
		value, p2 := listpack.At(lp, p1)
		expiry, end := listpack.At(lp, p2)
		f := field.Bytes(name[:])
		h.Set(f, value.Bytes(text[:]), b.Limits.Hash, &b.buf)
		h.SetExpiry(f, expiry.Int, &b.buf)
		p = end
	}
	return rec
}
