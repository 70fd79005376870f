package keyspace

import (
	"math/bits"
	"slices"

	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Scan visits one step of the database: the records of the buckets that cursor
// names, under the lock of their shard, which Scan takes itself unless locked.
// It returns the next cursor, 0 at the end, and the number of records visited.
// Empty tables are skipped at once. The guarantee is that of table.Scan: a key
// present from the first call to the last is visited at least once. fn gets
// borrowed entries and must not write to the database. Keys of hidden slots are left out.
//
// A cursor is the table's cursor above the table's number.
func (db *DB) Scan(cursor uint64, locked bool, fn func(Entry)) (next uint64, visited int) {
	return db.scanTables(cursor, uint64(len(db.tables)), locked, fn)
}

// ScanSlots is DB.Scan for the keys of the slots before end, in a keyspace by slots. A slot's number is the
// cursor with which it begins.
func (db *DB) ScanSlots(cursor uint64, end int, fn func(Entry)) (next uint64) {
	next, _ = db.scanTables(cursor, uint64(end), false, fn)
	return next
}

// scanTables is DB.Scan for the tables before end.
func (db *DB) scanTables(cursor, end uint64, locked bool, fn func(Entry)) (next uint64, visited int) {
	count := uint64(len(db.tables))
	bits := bits.TrailingZeros64(count)
	i, at := cursor&(count-1), cursor>>bits
	for ; i < end; i++ {
		if !locked {
			db.ks.Lock(int(i & shardMask))
		}
		t := &db.tables[i]
		if t.Len() > 0 && !db.ks.hidesTable(int(i)) {
			at = t.Scan(at, func(s table.Slot) {
				fn(Entry{s.Handle(), s})
				visited++
			})
		} else {
			at = 0
		}
		if !locked {
			db.ks.Unlock(int(i & shardMask))
		}
		if at != 0 {
			return at<<bits | i, visited
		}
		if visited > 0 {
			i++
			break
		}
	}
	if i >= end {
		return 0, visited
	}
	return i, visited
}

// ScanShard visits all records of one shard, whose lock the caller holds. fn
// must not write to the database.
func (db *DB) ScanShard(shard int, fn func(Entry)) {
	for i := shard; i < len(db.tables); i += ShardCount {
		t := &db.tables[i]
		for b := range t.Buckets() {
			t.Walk(b, func(s table.Slot) { fn(Entry{s.Handle(), s}) })
		}
	}
}

// ScanSlot visits the records of one slot, in a keyspace by slots, until fn returns false. The caller
// holds the lock of the slot's shard. fn must not write to the database.
func (db *DB) ScanSlot(slot int, fn func(Entry) bool) {
	t, more := &db.tables[slot], true
	for b := 0; b < t.Buckets() && more; b++ {
		t.Walk(b, func(s table.Slot) { more = more && fn(Entry{s.Handle(), s}) })
	}
}

// SlotLen returns the number of keys of a slot, in a keyspace by slots. The caller holds the lock of the
// slot's shard.
func (db *DB) SlotLen(slot int) int { return db.tables[slot].Len() }

// SlotLen is DB.SlotLen for all databases together.
func (ks *Keyspace) SlotLen(slot int) (keys int) {
	for _, db := range ks.dbs {
		keys += db.SlotLen(slot)
	}
	return keys
}

// partBuckets is the number of buckets of a part: less than 0.1 ms of work for KEYS.
const partBuckets = 64

// partShift is the width of a table's cursor in that of ScanPart. The bits above say which of the
// shard's tables comes next.
const partShift = 40

// ScanPart visits the records of one part of a shard, whose lock the caller holds, and
// returns where the next part begins. 0 begins the first part and, returned, ends the last
// one. The caller may give the lock back between two parts: a key that is there all the
// time is visited exactly once, whatever is added and removed meanwhile. Keys of hidden slots are
// left out. fn must not write to the database.
func (db *DB) ScanPart(shard int, at uint64, fn func(Entry)) (next uint64) {
	i := shard + int(at>>partShift)*ShardCount
	if at = db.ScanSlotPart(i, at&(1<<partShift-1), fn); at == 0 {
		i += ShardCount
		if i >= len(db.tables) {
			return 0
		}
	}
	return uint64(i/ShardCount)<<partShift | at
}

// ScanSlotPart is ScanPart for one table, which in a keyspace by slots has the records of the slot with its number.
func (db *DB) ScanSlotPart(slot int, at uint64, fn func(Entry)) (next uint64) {
	if db.ks.hidesTable(slot) {
		return 0
	}
	return db.ks.scanPart(&db.tables[slot], at, fn)
}

func (ks *Keyspace) scanPart(t *table.Table, at uint64, fn func(Entry)) (next uint64) {
	shrunk, from := false, uint64(0)
	visit := func(s table.Slot) {
		e := Entry{s.Handle(), s}
		if shrunk && bits.Reverse64(ks.Hash(object.Key(e.Rec))) < from {
			return // two buckets were joined, and the one of this record was visited before
		}
		fn(e)
	}
	for range partBuckets {
		level := bits.Len(uint(t.Buckets())) - 1 // bits of the hash that all buckets have in common
		shrunk, from = level >= 0 && at>>level != 0, bits.Reverse64(at)
		if at = t.Scan(at, visit); at == 0 {
			break
		}
	}
	return at
}

// ShardLen returns the number of keys of one shard, whose lock the caller holds.
func (db *DB) ShardLen(shard int) (n int) {
	for i := shard; i < len(db.tables); i += ShardCount {
		n += db.tables[i].Len()
	}
	return n
}

// ShardAt returns the shard of key number n, counted shard by shard, or -1 when there are not so
// many keys. With a random n from [0, Len) each shard is drawn in proportion to its keys. It locks
// the shards that it looks at, one at a time.
func (db *DB) ShardAt(n int64) int {
	for group := range db.groups {
		have := db.groups[group].keys.Load()
		if n >= have {
			n -= have
			continue
		}
		for shard := group; shard < ShardCount; shard += GroupCount {
			db.ks.Lock(shard)
			have := int64(db.ShardLen(shard))
			db.ks.Unlock(shard)
			if n < have {
				return shard
			}
			n -= have
		}
		return -1 // some of the group's keys have gone meanwhile
	}
	return -1
}

// Sample draws one record of a shard, whose lock the caller holds, with two
// random numbers. All records of the shard are equally likely. ok is false when
// the draw must be repeated.
func (db *DB) Sample(shard int, r1, r2 uint32) (e Entry, ok bool) {
	s, ok := db.sampledTable(shard, r1, r2).Sample(r1, r2)
	if !ok {
		return Entry{}, false
	}
	return Entry{s.Handle(), s}, true
}

// SampleBucket is Sample for all records of a bucket, perhaps none, which cost hardly more cache misses than one. It starts
// fetching them, and leaves their visited marks alone.
func (db *DB) SampleBucket(shard int, r1, r2 uint32, d *Draw) {
	d.n, d.visits = 0, 0
	if t := db.sampledTable(shard, r1, r2); t.Len() > 0 {
		d.fetch(t, int(uint64(r1)*uint64(t.Buckets())>>32))
	}
}

func (db *DB) sampledTable(shard int, r1, r2 uint32) *table.Table {
	if len(db.tables) > ShardCount {
		return drawTable(db.tables, shard, db.ShardLen(shard), r1, r2)
	}
	return &db.tables[shard]
}

// drawTable chooses one of the tables of a shard, in proportion to their keys.
func drawTable(tables []table.Table, shard, keys int, r1, r2 uint32) *table.Table {
	const mix = 0x9e3779b97f4a7c15 // r1 and r2 also choose the place in the table
	n := int((uint64(r1)<<32 | uint64(r2)) * mix >> 32 * uint64(keys) >> 32)
	i := shard
	for ; n >= tables[i].Len() && i+ShardCount < len(tables); i += ShardCount {
		n -= tables[i].Len()
	}
	return &tables[i]
}

// Hint returns where a hash belongs in its table, for fetching ahead.
func (db *DB) Hint(hash uint64) table.Hint { return tableIn(db.tables, hash).Hint(hash) }

// FetchTables starts to fetch what Hint reads for some keys, if the database has a table for each slot of a cluster. The few tables of
// other databases stay in the processor's cache.
func (db *DB) FetchTables(keys []Key) {
	if tables := db.tables; len(tables) > ShardCount {
		fetchTables(tables, keys)
	}
}

// FetchShardTables starts to fetch the tables that FetchTables leaves out.
func (db *DB) FetchShardTables(keys []Key) {
	if tables := db.tables; len(tables) == ShardCount {
		fetchTables(tables, keys)
	}
}

func fetchTables(tables []table.Table, keys []Key) {
	var addrs [16]uintptr
	for some := range slices.Chunk(keys, len(addrs)) {
		for i := range some {
			addrs[i] = tableIn(tables, some[i].Hash).Header()
		}
		mem.Prefetch16(&addrs, len(some))
	}
	for some := range slices.Chunk(keys, len(addrs)) {
		for i := range some {
			addrs[i] = tableIn(tables, some[i].Hash).Directory(some[i].Hash)
		}
		mem.Prefetch16(&addrs, len(some))
	}
}

// tableBlocks calls fn for every block of the database's tables and records.
func (db *DB) tableBlocks(fn func(mem.Handle)) {
	for i := range db.tables {
		t := &db.tables[i]
		t.Blocks(fn)
		for b := range t.Buckets() {
			t.Walk(b, func(s table.Slot) { object.Blocks(s.Handle(), fn) })
		}
	}
}
