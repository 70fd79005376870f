package keyspace

import (
	"kvorum/data/mem"
	"kvorum/data/object"
)

// lazyBlocks is the number of blocks from which on a value is freed in slices.
const lazyBlocks = 64

// ArenaOf returns the arena for the value of a key that is new.
func (db *DB) ArenaOf(k Key) *mem.Arena { return db.ks.arenaOf(ShardOf(k.Hash)) }

// Add stores a record, made in the key's arena, under the absent key k.
func (db *DB) Add(k Key, rec mem.Handle) Entry {
	slot := db.insert(k, rec)
	db.ScheduleFields(k, rec)
	db.modified(k)
	return Entry{rec, slot}
}

// release frees a record that is in no table any more: at once, or lazily if the
// record has many blocks.
func (ks *Keyspace) release(h mem.Handle) {
	if object.Load(h).Compressed() {
		ks.freeCompressed(h)
		return
	}
	if object.Load(h)&object.FlagCut != 0 && ks.leaveToWalks(h) {
		return
	}
	if object.FreeCost(h) < lazyBlocks {
		object.Free(h)
		return
	}
	ks.backlog.pending.Add(1)
	ks.backlog.addOrphan(h)
}

// Discard frees a record that is in no table: at once, or lazily.
func (ks *Keyspace) Discard(rec mem.Handle) { ks.release(rec) }

// Free is Discard for a caller that has only the database at hand.
func (db *DB) Free(rec mem.Handle) { db.ks.release(rec) }
