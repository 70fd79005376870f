package keyspace

import "kvorum/data/mem"

// waited is the queues of one shard. Each change of a key has to look for the key's queue. With a
// hundred thousand queues a lookup in a map reads several places of memory that are in no cache. So
// each shard also has a waitFilter, which rules out most of the keys without a queue.
//
// I1: the filter has the bit of every queue's hash. Bits of queues that are gone stay until the
// filter is rebuilt. It is rebuilt when as many queues were added since the last time as there were
// then, and at least filterFresh: each added queue costs O(1).
type waited struct {
	byHash map[uint64]*queue
	free   int // queues that may still be added before the filter is rebuilt
}

// waitFilter has a bit for each key with a queue. The filters of all shards take 256 KB, and their
// addresses are known without reading a shard, so that a batch can fetch them ahead. They rule out
// 95 % of the keys that nobody waits for when 100 000 others are waited for in all shards, and 60 %
// at a million. A filter means nothing while its shard has no queues.
type waitFilter [filterWords]uint64

const (
	filterWords = 32
	filterFresh = 128
	filterShift = 42 // the hash bits above those that name the shard
)

func (f *waitFilter) word(hash uint64) *uint64 { return &f[hash>>(filterShift+6)%filterWords] }

func (f *waitFilter) mark(hash uint64) { *f.word(hash) |= 1 << (hash >> filterShift & 63) }

func (f *waitFilter) has(hash uint64) bool {
	return *f.word(hash)&(1<<(hash>>filterShift&63)) != 0
}

// queuesOf returns the queues of a hash, or nil. The caller holds the shard's lock.
func (ks *Keyspace) queuesOf(hash uint64) *queue {
	w := ks.shards[ShardOf(hash)].waited
	if w == nil || !ks.filters[ShardOf(hash)].has(hash) {
		return nil
	}
	return w.byHash[hash]
}

// queues returns the queues of a shard by the hash of their keys.
func (s *Shard) queues() map[uint64]*queue {
	if s.waited == nil {
		return nil
	}
	return s.waited.byHash
}

// put makes q the first queue of its hash. f is the filter of the same shard.
func (w *waited) put(q *queue, f *waitFilter) {
	hash := q.key.Hash
	w.byHash[hash] = q
	if w.free > 0 {
		w.free--
		f.mark(hash)
		return
	}
	w.free = max(filterFresh, len(w.byHash))
	*f = waitFilter{}
	for hash := range w.byHash {
		f.mark(hash)
	}
}

// TouchWaited starts fetching what a change of a key with this hash reads while Waits is true. Safe
// from any goroutine: it reads nothing itself.
func (ks *Keyspace) TouchWaited(hash uint64) {
	mem.PrefetchValue(ks.filters[ShardOf(hash)].word(hash))
}
