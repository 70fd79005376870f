package keyspace

import (
	"slices"
	"sync/atomic"
)

// watchKey names a key and its database.
type watchKey struct {
	db  int
	key string
}

// Watcher is a client's interest in keys: it learns whether any of them was
// modified since it was watched. The zero value watches nothing.
type Watcher struct {
	dirty atomic.Bool
	keys  []watchKey
	hash  []uint64
	bytes int // memory of all watches
}

// watch is one Watcher of a key, guarded by the lock of the key's shard.
type watch struct {
	w    *Watcher
	gone bool // the key had expired but was still stored when it was watched: its removal is no change
}

// Dirty reports whether a watched key was modified. Safe from any goroutine.
func (w *Watcher) Dirty() bool { return w.dirty.Load() }

// Len returns the number of keys watched.
func (w *Watcher) Len() int { return len(w.keys) }

// Bytes returns about the memory that watching takes.
func (w *Watcher) Bytes() int { return w.bytes }

// watchBytes is what a watched key takes besides its bytes, which are kept twice.
const watchBytes = 128

// Watch begins to watch a key of the database. The caller holds the lock of the key's shard.
// Watching a key twice has no further effect.
func (db *DB) Watch(k Key, w *Watcher, nowMs int64) {
	wk := watchKey{db.index, string(k.Bytes)}
	if !w.watches(wk, db.ks.shards[ShardOf(k.Hash)].watchers[wk]) {
		db.watch(k, wk, w, nowMs)
	}
}

// watches reports whether w is among the watchers of a key. It searches the shorter list, the client's keys or the key's
// watchers, so that neither many keys nor many clients cost quadratic time.
func (w *Watcher) watches(wk watchKey, watchers []watch) bool {
	if len(w.keys) < len(watchers) {
		return slices.Contains(w.keys, wk)
	}
	return slices.ContainsFunc(watchers, func(have watch) bool { return have.w == w })
}

// watch is Watch of a key that w does not watch yet. wk names the key.
func (db *DB) watch(k Key, wk watchKey, w *Watcher, nowMs int64) {
	s := &db.ks.shards[ShardOf(k.Hash)]
	if s.watchers == nil {
		s.watchers = make(map[watchKey][]watch)
	}
	if len(s.watchers[wk]) == 0 {
		db.ks.watchedKeys.Add(1)
	}
	if len(w.keys) == 0 {
		db.ks.watchingClients.Add(1)
	}
	s.watchers[wk] = append(s.watchers[wk], watch{w, db.stale(k, nowMs)})
	w.keys = append(w.keys, wk)
	w.hash = append(w.hash, k.Hash)
	w.bytes += 2*len(wk.key) + watchBytes
}

// stale reports whether a key has expired but is still stored.
func (db *DB) stale(k Key, nowMs int64) bool {
	e := db.Find(k)
	return e.OK() && e.Expired(nowMs)
}

// AppendKeys appends the keys watched to dst.
func (w *Watcher) AppendKeys(dst []Key) []Key {
	for i := range w.keys {
		dst = append(dst, Key{[]byte(w.keys[i].key), w.hash[i]})
	}
	return dst
}

// Expired reports whether a watched key has expired since it was watched, though nobody has removed
// the key yet. The caller holds the locks of all watched keys.
func (w *Watcher) Expired(ks *Keyspace, nowMs int64) bool {
	for i, wk := range w.keys {
		k := Key{[]byte(wk.key), w.hash[i]}
		if !ks.dbs[wk.db].stale(k, nowMs) {
			continue
		}
		for _, have := range ks.shards[ShardOf(k.Hash)].watchers[wk] {
			if have.w == w && !have.gone {
				return true
			}
		}
	}
	return false
}

// Unwatch ends all of w's watches; w is clean afterwards. The caller holds no
// shard's lock.
func (ks *Keyspace) Unwatch(w *Watcher) {
	if len(w.keys) > 0 {
		ks.watchingClients.Add(-1)
	}
	for i, wk := range w.keys {
		shard := ShardOf(w.hash[i])
		ks.Lock(shard)
		if ks.shards[shard].remove(wk, w) {
			ks.watchedKeys.Add(-1)
		}
		ks.Unlock(shard)
	}
	w.keys, w.hash, w.bytes = w.keys[:0], w.hash[:0], 0
	w.dirty.Store(false)
}

// Watched returns how many clients watch keys, and how many keys are watched.
func (ks *Keyspace) Watched() (clients, keys int64) {
	return ks.watchingClients.Load(), ks.watchedKeys.Load()
}

// remove ends w's watch of a key, and reports whether it was the last one of the key.
func (s *Shard) remove(wk watchKey, w *Watcher) (last bool) {
	list := s.watchers[wk]
	for i, have := range list {
		if have.w == w {
			list[i] = list[len(list)-1]
			list[len(list)-1] = watch{}
			list = list[:len(list)-1]
			break
		}
	}
	if len(list) > 0 {
		s.watchers[wk] = list
		return false
	}
	delete(s.watchers, wk)
	if len(s.watchers) == 0 {
		s.watchers = nil
	}
	return true
}

// modified is called after every change of a key, under its shard's lock. It is the one place that
// tells watchers, waiting clients and client-side caches of a change.
func (db *DB) modified(k Key) {
	if db.unseen {
		return
	}
	s := &db.ks.shards[ShardOf(k.Hash)]
	if s.observer != nil {
		s.observer.Changed(db.index, k)
	}
	if s.watchers != nil {
		db.wake(s, k)
	}
	if s.waited != nil {
		db.signal(k)
	}
}

func (db *DB) wake(s *Shard, k Key) {
	list := s.watchers[watchKey{db.index, string(k.Bytes)}]
	for i := range list {
		if list[i].gone && !db.Find(k).OK() {
			list[i].gone = false // the key counted as absent already: nothing has changed
			continue
		}
		list[i].w.dirty.Store(true)
	}
}

// touchWatched tells the Watchers of a database that is flushed (other is nil), or about to get the
// data of other, which of their keys change: those that exist before or after. A key that has
// expired counts as absent. The caller is exclusive.
func (ks *Keyspace) touchWatched(db, other *DB, nowMs int64) {
	for i := range ks.shards {
		for wk, list := range ks.shards[i].watchers {
			if wk.db != db.index {
				continue
			}
			k := ks.Key([]byte(wk.key))
			was := db.Find(k).OK()
			comes := other != nil && other.Find(k).OK()
			for n := range list {
				switch {
				case !was && !comes:
				case list[n].gone && !comes:
					list[n].gone = false
				case (list[n].gone || !was) && other.stale(k, nowMs):
					list[n].gone = true
				default:
					list[n].w.dirty.Store(true)
				}
			}
		}
	}
}
