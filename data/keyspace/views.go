package keyspace

import (
	"hash/maphash"

	"kvorum/data/compress"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// Views makes temporary plain records of compressed ones. They are ordinary records in ordinary blocks, so all code that
// reads values works with them, and any number can be in use at the same time. A Views belongs to one goroutine; the zero
// value is ready for use.
type Views struct {
	// Verify has Release fail if a value was changed, for that change would be lost. It costs a hash of each value.
	Verify bool
	// Buffer is the working memory for decompression.
	Buffer compress.Buffer

	list []view
	// byStored finds the later ones of list by their stored record, so that a request that names a key a million times does not get
	// a million copies.
	byStored map[mem.Handle]mem.Handle
}

// view is a temporary record.
type view struct {
	rec      mem.Handle
	stored   mem.Handle
	group    int // in whose counter it is
	bytes    int
	encoding object.Encoding
	sum      uint64 // of the value, with Verify
}

const (
	viewsUnindexed = 16   // the first views are not in byStored
	viewsKept      = 1024 // capacity of the list that stays after a command with many keys
)

// Plain returns an entry through which the value of e can be read: e itself, unless it is compressed. The caller holds the
// lock of the key's shard. The temporary record lives until Release, and must not be changed.
func (v *Views) Plain(ks *Keyspace, e Entry) Entry {
	if !e.OK() || !e.Compressed() {
		return e
	}
	if rec, ok := v.byStored[e.Rec]; ok && object.KeyEqual(rec, object.Key(e.Rec)) { // the block may have another key by now
		e.Rec = rec
		return e
	}
	value := ks.decompress(e.Rec, &v.Buffer)
	made := view{stored: e.Rec, group: int(e.Rec>>4) & groupMask, encoding: object.PlainEncoding(e.Rec)} // any counter will do
	made.bytes, _ = object.PlainFootprint(e.Rec)
	if v.Verify {
		made.sum = maphash.Bytes(ks.seed, value)
	}
	ks.compression.temporary[made.group].bytes.Add(int64(made.bytes))
	arena := mem.ArenaOf(e.Rec)
	if !ks.backlog.isEmpty() {
		arena.Exempt(made.bytes) // a read does not pay for lazy free
	}
	made.rec = object.NewPlain(arena, e.Rec, value, object.Temporary)
	if len(v.list) >= viewsUnindexed {
		if v.byStored == nil {
			v.byStored = map[mem.Handle]mem.Handle{}
		}
		v.byStored[e.Rec] = made.rec
	}
	v.list = append(v.list, made)
	e.Rec = made.rec
	return e
}

// Len returns the number of temporary records.
func (v *Views) Len() int { return len(v.list) }

// Release frees all temporary records but the first keep ones. It needs no lock.
func (v *Views) Release(ks *Keyspace, keep int) {
	for _, made := range v.list[keep:] {
		d := object.Load(made.rec)
		changed := d.Use() != object.Temporary || d.Encoding() != made.encoding
		if changed || made.sum != 0 && made.sum != maphash.Bytes(ks.seed, object.Compressible(made.rec, new([]byte))) {
			invariants.Fail("keyspace: the temporary copy of the compressed key %q was changed", object.Key(made.rec))
		}
		object.Free(made.rec)
		delete(v.byStored, made.stored)
		ks.compression.temporary[made.group].bytes.Add(-int64(made.bytes))
	}
	v.list = v.list[:keep]
	if keep == 0 && cap(v.list) > viewsKept {
		v.list, v.byStored = nil, nil
	}
}

// temporaryBytes returns the bytes of all temporary records.
func (ks *Keyspace) temporaryBytes() (sum int64) {
	for i := range ks.compression.temporary {
		sum += ks.compression.temporary[i].bytes.Load()
	}
	return sum
}

// WithPlain calls fn with the record h, or with a temporary plain copy if h is compressed. It is for rare callers that have
// no Views. The caller holds the lock of the key's shard.
func (ks *Keyspace) WithPlain(h mem.Handle, fn func(plain mem.Handle)) {
	if !object.Load(h).Compressed() {
		fn(h)
		return
	}
	var v Views
	fn(v.Plain(ks, Entry{Rec: h}).Rec)
	v.Release(ks, 0)
}
