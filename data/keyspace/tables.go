package keyspace

import (
	"math"

	"kvorum/data/ds/table"
)

// TableSlots returns how many records the tables of the database have places for
// in their buckets, and how many more in overflow buckets. The caller is
// exclusive.
func (db *DB) TableSlots() (slots, overflow int64) {
	for i := range db.tables {
		t := &db.tables[i]
		slots += int64(t.Buckets()) * table.SlotCount
		overflow += int64(t.Overflows()) * table.SlotCount
	}
	return slots, overflow
}

// Presize gives the table of a shard, if it is empty, the buckets for its share of so many keys. The caller has locked the shard, and
// calls Trim when the keys are in. It does nothing in a keyspace by slots, where the keys may be in any number of tables.
func (db *DB) Presize(shard int, keys int64) {
	if !db.ks.bySlot && db.walks.Load() == 0 {
		db.tables[shard].Presize(db.ks.arenaOf(shard), int(min(keys/ShardCount, math.MaxInt32)))
	}
}

// Trim frees the buckets of Presize that the keys of a shard do not need. The caller has locked the shard.
func (db *DB) Trim(shard int) {
	db.tables[shard].Trim(db.ks.arenaOf(shard), db.ks)
}
