package keyspace

import (
	"fmt"
	"sync/atomic"

	"kvorum/data/compress"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Value compression. A table slot may refer to a compressed record (data/object/compressed.go), whose value the accessors of
// package object refuse to read. There are two ways to the value:
//
//	Views.Plain   a temporary plain record, for reading; the stored record stays compressed
//	DB.Expand     replaces the stored record by a plain one, for changing it or because it is read often
//
// Neither compression nor expansion is a change of the key: no watcher, observer or walk learns of it. The slot keeps its
// flags, so a walk takes the key exactly once, in whichever form it has then.
//
// C1: each compressed record has one reference to its dictionary, and counts in the totals, from newCompressed to
// freeCompressed. C2: the record of a pinned key is not compressed, because a long command may hold its handle. C3: the
// functions that replace, move or delete a key accept an Entry of a temporary record, and act on the stored one.

// compression is the keyspace's state of value compression.
type compression struct {
	store compress.Store
	sweep sweep

	keys     atomic.Int64 // compressed records
	saved    atomic.Int64 // by how many bytes they are smaller than plain ones
	headroom atomic.Int64 // see TakeHeadroom
	// temporary has the bytes of temporary records, by group. They do not count as used, so that reads cause no eviction.
	temporary [GroupCount]struct {
		bytes atomic.Int64
		_     [cacheLine - 8]byte
	}
}

// Dictionaries returns the dictionaries of the compressed values.
func (ks *Keyspace) Dictionaries() *compress.Store { return &ks.compression.store }

// Compressed returns the number of compressed values, and how many more bytes they would take as plain ones. Flushed values
// count until they are freed.
func (ks *Keyspace) Compressed() (keys, savedBytes int64) {
	return ks.compression.keys.Load(), ks.compression.saved.Load()
}

// SetHeadroom says by how many bytes values may grow that are expanded without need.
func (ks *Keyspace) SetHeadroom(bytes int64) { ks.compression.headroom.Store(bytes) }

// TakeHeadroom takes so many bytes of what SetHeadroom has granted, and reports whether they were there.
func (ks *Keyspace) TakeHeadroom(bytes int) bool {
	headroom := &ks.compression.headroom
	return headroom.Load() > 0 && headroom.Add(-int64(bytes)) >= 0
}

// Compressed reports whether the record of the entry is compressed.
func (e Entry) Compressed() bool { return object.Load(e.Rec).Compressed() }

// Stored returns the entry with the record that is in the table. That differs from e only if e comes from Views.Plain.
func (e Entry) Stored() Entry {
	if object.Load(e.Rec).Use() == object.Temporary {
		e.Rec = e.slot.Handle()
	}
	return e
}

// Saving returns how many more bytes the compressed record h would take as a plain one.
func Saving(h mem.Handle) int {
	plain, _ := object.PlainFootprint(h)
	return plain - mem.BlockSize(h)
}

// count adds a compressed record to the totals (by is 1), or subtracts it (-1).
func (c *compression) count(h mem.Handle, by int64) {
	c.keys.Add(by)
	c.saved.Add(by * int64(Saving(h)))
}

// newCompressed is object.NewCompressed for a record of this keyspace.
func (ks *Keyspace) newCompressed(like mem.Handle, data []byte, size int, d *compress.Dictionary) mem.Handle {
	h := object.NewCompressed(mem.ArenaOf(like), like, data, size, d.ID())
	d.Retain()
	ks.compression.count(h, 1)
	return h
}

// freeCompressed frees a compressed record.
func (ks *Keyspace) freeCompressed(h mem.Handle) {
	ks.compression.count(h, -1)
	ks.compression.store.Get(object.CompressedOf(h).Dictionary).Release()
	mem.Free(h, mem.KindRecord)
}

// clone is object.Clone. The saving of a compressed record depends on the length of its key.
func (ks *Keyspace) clone(a *mem.Arena, old mem.Handle, key []byte, expiry bool) mem.Handle {
	h := object.Clone(a, old, key, expiry)
	if object.Load(h).Compressed() {
		ks.compression.count(old, -1)
		ks.compression.count(h, 1)
	}
	return h
}

// decompress returns the value of the compressed record h, borrowed from b or from the record.
func (ks *Keyspace) decompress(h mem.Handle, b *compress.Buffer) []byte {
	v := object.CompressedOf(h)
	return ks.compression.store.Get(v.Dictionary).Decompress(b, v.Data, v.Size)
}

// Expand replaces the compressed record of e by a plain one, and returns the new entry.
func (db *DB) Expand(e Entry, b *compress.Buffer) Entry {
	old := e.Rec
	e.Rec = object.NewPlain(mem.ArenaOf(old), old, db.ks.decompress(old, b), object.Used)
	e.slot.Replace(e.Rec)
	db.ks.freeCompressed(old)
	return e
}

const (
	// compressMin is the size of the smallest value that is worth an attempt.
	compressMin = 32
	// savingShare: a value is stored compressed only if that saves an eighth of the key's memory, for reads become slower.
	savingShare = 8
)

// Compressor compresses records. It belongs to one goroutine; the zero value is ready for use.
type Compressor struct {
	// Stress has all values compressed, whether or not they shrink, and new dictionaries trained all the time.
	Stress bool

	buffer  compress.Buffer
	batch   []candidate // of the sweep
	copies  []byte      // the values of batch
	decoded compress.Buffer
	text    []byte // of a document that has several blocks
}

// worthTrying returns the value of a plain record if it should be compressed when it is idle, else nil. It is borrowed until the next call.
func (c *Compressor) worthTrying(h mem.Handle) (value []byte) {
	value = object.Compressible(h, &c.text)
	if len(value) < compressMin && !c.Stress {
		return nil
	}
	return value
}

// worthStoring reports whether the record h should be replaced by one with data of so many bytes.
func (c *Compressor) worthStoring(h mem.Handle, dataSize int) bool {
	plain, _ := object.PlainFootprint(h)
	return c.Stress || object.CompressedFootprint(h, dataSize) <= plain-plain/savingShare
}

// compress returns the data of a value, borrowed until the next call, and lets the store learn from it.
func (c *Compressor) compress(ks *Keyspace, d *compress.Dictionary, keyHash uint64, value []byte) (data []byte) {
	data = d.Compress(&c.buffer, value)
	ks.compression.store.Observe(keyHash, value, len(data))
	if c.Stress {
		ks.compression.store.Stress()
	}
	return data
}

// compressed returns a compressed record in the place of the plain record h, or 0 if the value is better left plain.
func (c *Compressor) compressed(ks *Keyspace, k Key, h mem.Handle) (rec mem.Handle) {
	value := c.worthTrying(h)
	if value == nil {
		return 0
	}
	d := ks.compression.store.Acquire()
	if data := c.compress(ks, d, k.Hash, value); c.worthStoring(h, len(data)) {
		rec = ks.newCompressed(h, data, len(value), d)
	}
	d.Release()
	return rec
}

// Record compresses a record for the key k that is in no table yet. It returns the record that takes its place, which may
// be the same one.
func (c *Compressor) Record(ks *Keyspace, k Key, h mem.Handle) mem.Handle {
	rec := c.compressed(ks, k, h)
	if rec == 0 {
		return h
	}
	object.Free(h)
	return rec
}

// Key compresses the value of a key at once, if there is such a key and it is worth it. The caller holds the lock of its
// shard, and no entry of it.
func (c *Compressor) Key(db *DB, k Key) {
	e := db.Find(k)
	if !e.OK() || db.ks.Pins.Has(k) {
		return
	}
	if rec := c.compressed(db.ks, k, e.Rec); rec != 0 {
		e.slot.Replace(rec)
		object.Free(e.Rec)
	}
}

// checkCompressed compares the totals and the references to dictionaries with the records. Goroutines without access to
// the data, such as the trainer, may have references too.
func (ks *Keyspace) checkCompressed() error {
	var keys, saved int64
	var references [compress.DictionariesMax]int64
	add := func(s table.Slot) {
		if h := s.Handle(); object.Load(h).Compressed() {
			keys++
			saved += int64(Saving(h))
			references[object.CompressedOf(h).Dictionary]++
		}
	}
	walk := func(tables []table.Table) {
		for i := range tables {
			for b := range tables[i].Buckets() {
				tables[i].Walk(b, add)
			}
		}
	}
	ks.backlog.background.Lock()
	defer ks.backlog.background.Unlock()
	for _, db := range ks.dbs {
		walk(db.tables)
	}
	for _, d := range ks.backlog.flushed {
		walk(d.tables)
	}
	if haveKeys, haveSaved := ks.Compressed(); haveKeys != keys || haveSaved != saved {
		return fmt.Errorf("keyspace: %d compressed values save %d bytes, but the totals are %d and %d", keys, saved, haveKeys, haveSaved)
	}
	for id, want := range references {
		if have := ks.compression.store.References(compress.ID(id)); have < want || have > want+1 {
			return fmt.Errorf("keyspace: dictionary %d has %d references, and %d values", id, have, want)
		}
	}
	return nil
}
