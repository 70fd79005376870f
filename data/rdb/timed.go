package rdb

import (
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

// Hashes with TTLs on fields are written in the forms of Redis 7.4, so that it can read them:
//
//	packed:  | next due 8 | listpack of (field, value, due) |
//	table:   | base due 8 | n | n times: due-base+1 or 0, field, value |
//	Valkey:  | n | n times: field, value, due 8 or -1 |
//
// Valkey 9 reads only its own form, which stands in files of VersionValkey.
//
// "next due" and "base due" are the time at which the next field expires. In a table the due times
// of fields are relative to it. The older forms have absolute due times and nothing in front. When
// a table is staged in parts the base is baseParted, because the next due time may change between
// the head and the elements.

// baseParted as the base makes relative due times equal to absolute ones.
const baseParted = 1

// typeOfTimed is typeOf for a hash with room for TTLs on fields. If no field has a TTL, the hash is
// written as a plain hash that older servers can read, unless version 12 is asked for.
func (f *Form) typeOfTimed(rec mem.Handle) byte {
	packed, due := object.Load(rec).Encoding() == object.EncListpackEx, object.NextFieldDue(rec) >= 0
	switch {
	case f.noFieldTTLs:
		return typeHash
	case f.dueLast() && due:
		return typeHashDueLast
	case f.dueLast():
		return typeHash
	case packed && (due || f.Version >= VersionTimed) && !ambiguous(rec):
		return typeHashPackDue
	case due:
		return typeHashDue
	}
	return typeHash
}

// dueLast reports whether due times of fields are written in the form of Valkey.
func (f *Form) dueLast() bool { return f.Version >= VersionValkeyMin }

// versionOf returns the version of a DUMP payload whose value has type t.
func versionOf(t byte, version int) int {
	if t == typeStream5 {
		return VersionStreams
	}
	if t >= typeHashDueOld {
		return max(version, VersionTimed)
	}
	return version
}

func stageTimedPack(dst []byte, rec mem.Handle) []byte {
	dst = appendWordFrame(dst, uint64(max(object.NextFieldDue(rec), 0)))
	return appendString(dst, object.PackedBytes(rec))
}

func (f *Form) stageTimedTable(dst []byte, rec mem.Handle) []byte {
	h := hash.Open(rec)
	base := object.NextFieldDue(rec)
	if !f.dueLast() {
		dst = appendWordFrame(dst, uint64(base))
	}
	dst = appendLenFrame(dst, h.Len())
	var it hash.Iter
	for it.Start(&h); it.Next(); dst = f.part(dst) {
		dst = f.appendTimed(dst, it.Field(), it.Value(), it.Due(), base)
	}
	return dst
}

func (f *Form) appendTimed(dst, field, value []byte, due, base int64) []byte {
	if f.dueLast() {
		return appendDueLast(appendString(appendString(dst, field), value), due)
	}
	if due != 0 {
		due -= base - 1
	}
	dst = appendLenFrame(dst, int(due))
	return appendString(appendString(dst, field), value)
}

// appendDueLast appends the due time behind a field in the form of Valkey.
func appendDueLast(dst []byte, due int64) []byte {
	if due == 0 {
		due = -1
	}
	return appendWordFrame(dst, uint64(due))
}

// buildTimed is buildHash for a hash with due times of fields.
func (b *Builder) buildTimed(in *input, to target, t byte) mem.Handle {
	base := uint64(1)
	if t == typeHashDue {
		base = in.uint64()
	}
	rec, h, n := b.beginHash(in, to)
	if rec == 0 {
		return 0
	}
	h.MakeTimed()
	for ; n > 0; n-- {
		b.pause()
		due := in.length()
		if due != 0 {
			due += base - 1
		}
		if due > hash.DueMax {
			in.corrupt("invalid expireAt time: %d", due)
		}
		if !b.addField(in, &h) {
			return rec
		}
		h.SetDue(b.name, int64(due), &b.buf)
	}
	return rec
}

// buildDueLast is buildTimed for the form of Valkey 9: a field, its value, its due time in 8 bytes,
// which is -1 if the field has none.
//
// COMPAT: late-fields: Valkey allows due times until the year 292278994, kvorum until 4199. A later
// one becomes the latest one.
func (b *Builder) buildDueLast(in *input, to target, _ byte) mem.Handle {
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
		due := int64(in.uint64())
		switch {
		case in.err != nil:
			return rec
		case due == -1:
			continue
		case due < -1:
			in.corrupt("invalid expireAt time: %d", due)
			return rec
		}
		h.SetDue(b.name, min(max(due, 1), hash.DueMax), &b.buf) // 0 would be no TTL
	}
	return rec
}

// packedTimed makes a hash of a listpack of triples: field, value, due time. It uses the listpack
// unchanged if the due times are in order, else it adds the fields one by one.
func (b *Builder) packedTimed(in *input, lp []byte, to target) mem.Handle {
	ordered, before := true, int64(1)
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		v, next := listpack.At(lp, skipEntries(lp, p, object.TimedStride-1))
		if v.Str != nil || v.Int < 0 || v.Int > hash.DueMax {
			in.corrupt("Hash listpack with an invalid field expiry time")
			return 0
		}
		due := v.Int
		if due == 0 {
			due = hash.DueMax + 1
		}
		ordered = ordered && before <= due
		before, p = due, next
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
		due, end := listpack.At(lp, p2)
		f := field.Bytes(name[:])
		h.Set(f, value.Bytes(text[:]), b.Limits.Hash, &b.buf)
		h.SetDue(f, due.Int, &b.buf)
		p = end
	}
	return rec
}
