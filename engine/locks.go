package engine

import (
	"math"
	"math/bits"
	"slices"

	"kvorum/command"
	"kvorum/data/keyspace"
)

// lockSet is the one place where the locks of a command's keys are taken: the
// shards of all keys, each once, in ascending order, all before the first
// effect. So two commands never wait for each other.
type lockSet struct {
	e     *Engine
	words [keyspace.ShardCount / 64]uint64
	count int
	one   int  // the only shard, when count is 1
	all   bool // the world stands still, which is as good as the locks of all shards
}

// lock locks the shards of keys.
func (l *lockSet) lock(keys []keyspace.Key) {
	ks := l.e.KS
	switch len(keys) {
	case 0:
		l.count = 0
		return
	case 1:
		l.count, l.one = 1, keyspace.ShardOf(keys[0].Hash)
		ks.Lock(l.one)
		return
	}
	l.count = len(keys)
	ks.FetchLocks(keys)
	for i := range keys {
		s := keyspace.ShardOf(keys[i].Hash)
		l.words[s>>6] |= 1 << (s & 63)
	}
	for w, word := range l.words {
		for ; word != 0; word &= word - 1 {
			ks.Lock(w<<6 + bits.TrailingZeros64(word))
		}
	}
}

// holds reports whether a shard is locked by the running command.
func (l *lockSet) holds(shard int) bool {
	if l.all {
		return true
	}
	if l.count <= 1 {
		return l.count == 1 && l.one == shard
	}
	return l.words[shard>>6]>>(shard&63)&1 != 0
}

// tryAdd locks a shard that lock has not locked, if nobody else has it, and reports whether it did.
func (l *lockSet) tryAdd(shard int) bool {
	if !l.e.KS.TryLock(shard) {
		return false
	}
	switch l.count {
	case 0:
		l.count, l.one = 1, shard
		return true
	case 1:
		l.words[l.one>>6] |= 1 << (l.one & 63)
	}
	l.words[shard>>6] |= 1 << (shard & 63)
	l.count++
	return true
}

// unlock unlocks what lock locked.
func (l *lockSet) unlock() {
	ks := l.e.KS
	if l.count <= 1 {
		if l.count == 1 {
			ks.Unlock(l.one)
		}
		return
	}
	for w, word := range l.words {
		if word == 0 {
			continue
		}
		l.words[w] = 0
		for ; word != 0; word &= word - 1 {
			ks.Unlock(w<<6 + bits.TrailingZeros64(word))
		}
	}
}

// lendObservers has the worker told of changes in the shards that lock locked.
func (l *lockSet) lendObservers(t *keyspace.Observer) {
	ks := l.e.KS
	if l.count <= 1 {
		if l.count == 1 {
			ks.LendObserver(l.one, t)
		}
		return
	}
	for w, word := range l.words {
		for ; word != 0; word &= word - 1 {
			ks.LendObserver(w<<6+bits.TrailingZeros64(word), t)
		}
	}
}

// returnObservers ends lendObservers.
func (l *lockSet) returnObservers() {
	ks := l.e.KS
	if l.count <= 1 {
		if l.count == 1 {
			ks.ReturnObserver(l.one)
		}
		return
	}
	for w, word := range l.words {
		for ; word != 0; word &= word - 1 {
			ks.ReturnObserver(w<<6 + bits.TrailingZeros64(word))
		}
	}
}

// lockFor takes the locks of a command's keys and, if others wait for these who will
// need more to be served, of those, too: all before the first effect. It returns
// all keys whose shards are locked; ok is false when the request has to wait for a long
// command, and nothing is locked. The command adds nothing to the first keys, sources in number, so it serves nobody who waits for them.
func (l *lockSet) lockFor(s *command.Session, writes bool, keys []keyspace.Key, sources int) (held []keyspace.Key, ok bool) {
	l.lock(keys)
	if !writes || !l.e.KS.NeedsMoreKeys() {
		return keys, true
	}
	held = l.lockMore(keys, sources)
	return held, !l.waitsForPins(s, held)
}

// lockMore is lockFor when the locks of the keys themselves have been taken.
func (l *lockSet) lockMore(keys []keyspace.Key, sources int) []keyspace.Key {
	all := slices.Clip(keys) // appending must not write into the memory of the caller
	for {
		known := len(all)
		for _, k := range all[sources:] {
			// Pins are looked up by key, so they need the real keys.
			if l.e.KS.CountMore(k) > moreKeysMax && !l.e.KS.Pins.Any() {
				return l.lockEveryShard(keys)
			}
			for _, more := range l.e.KS.AppendMore(nil, k) {
				if !l.holds(keyspace.ShardOf(more.Hash)) {
					all = append(all, more)
				}
			}
		}
		if len(all) == known {
			return all
		}
		l.unlock()
		l.lock(all)
	}
}

// moreKeysMax is how many destinations the clients that wait for a key may have before it is cheaper to lock all shards than to look at
// each. So the cost of a write has a bound, however many workers of a job queue wait in BLMOVE with a list of their own.
const moreKeysMax = 128

// onePerShard returns at most ShardCount keys that have the same shards as keys.
func onePerShard(keys []keyspace.Key) (few []keyspace.Key) {
	if len(keys) <= keyspace.ShardCount {
		return keys
	}
	var seen [keyspace.ShardCount]bool
	for _, k := range keys {
		if shard := keyspace.ShardOf(k.Hash); !seen[shard] {
			seen[shard] = true
			few = append(few, k)
		}
	}
	return few
}

// everyShard has a key of each shard. Nobody may change it.
var everyShard = func() (keys [keyspace.ShardCount]keyspace.Key) {
	for shard := range keys {
		keys[shard] = keyspace.KeyIn(shard)
	}
	return keys
}()

// isEveryShard reports whether keys is everyShard itself.
func isEveryShard(keys []keyspace.Key) bool {
	return len(keys) == len(everyShard) && &keys[0] == &everyShard[0]
}

// lockEveryShard replaces the locks of keys by those of all shards, and returns what lockMore does.
func (l *lockSet) lockEveryShard(keys []keyspace.Key) []keyspace.Key {
	l.unlock()
	l.count = keyspace.ShardCount
	for w := range l.words {
		l.words[w] = math.MaxUint64
	}
	for shard := range keyspace.ShardCount {
		l.e.KS.Lock(shard)
	}
	if l.e.KS.Pins.Any() { // a long command has begun meanwhile, perhaps on one of the keys
		return slices.Concat(keys, everyShard[:])
	}
	return everyShard[:]
}
