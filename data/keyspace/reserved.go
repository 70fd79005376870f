package keyspace

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// Reserved keys. A cluster stores the record of a pool's migration (package proxy/move) as a key, so that it is replicated, persisted and
// migrated with its slot. The record is no user data: it is not listed, counted, evicted or flushed. Commands that name it work as usual.
//
// COMPAT: reserved-keys: Redis has no such keys.

// ReservedPrefix begins the names of the reserved keys. Only database 0 of a cluster node has any.
const ReservedPrefix = "__kvorum_move__:"

// reservedSet is the names of a database's reserved keys. Keys of several shards are added at the same time, so it has its own lock.
type reservedSet struct {
	mu    sync.Mutex // a leaf: no other lock is taken under it
	names map[string]bool
	count atomic.Int64 // len(names)
}

// HasReservedPrefix reports whether a key or a pattern begins with ReservedPrefix.
func HasReservedPrefix(name []byte) bool {
	return len(name) >= len(ReservedPrefix) && string(name[:len(ReservedPrefix)]) == ReservedPrefix
}

// IsReserved reports whether a key of the database is reserved.
func (db *DB) IsReserved(key []byte) bool {
	return db.ks.bySlot && HasReservedPrefix(key) && db.index == 0
}

// Protects reports whether a record must survive eviction and FLUSHALL: its key is reserved, and nobody has given it a TTL.
func (db *DB) Protects(rec mem.Handle) bool {
	return db.reserved.count.Load() != 0 && db.IsReserved(object.Key(rec)) && object.Load(rec)&object.FlagVolatile == 0
}

// ReservedLen returns the number of reserved keys, including those in hidden slots. It takes no lock.
func (db *DB) ReservedLen() int64 { return db.reserved.count.Load() }

// ReservedKeys returns the reserved keys outside of hidden slots, sorted.
func (db *DB) ReservedKeys() (keys []Key) {
	if db.ReservedLen() == 0 {
		return nil
	}
	db.reserved.mu.Lock()
	defer db.reserved.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(db.reserved.names)) {
		if k := db.ks.Key([]byte(name)); !db.ks.Hides(k.Hash) {
			keys = append(keys, k)
		}
	}
	return keys
}

// UserLen is VisibleLen without the reserved keys.
func (db *DB) UserLen() int64 { return db.VisibleLen() - int64(len(db.ReservedKeys())) }

// set adds or removes a name.
func (r *reservedSet) set(key []byte, present bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !present:
		delete(r.names, string(key))
	case r.names == nil:
		r.names = map[string]bool{string(key): true}
	default:
		r.names[string(key)] = true
	}
	r.count.Store(int64(len(r.names)))
}

// replace exchanges all names.
func (r *reservedSet) replace(names map[string]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = names
	r.count.Store(int64(len(names)))
}
