package keyspace

import (
	"bytes"
	"runtime"
	"slices"
	"sync/atomic"
)

// Waiting for keys. A client that waits for several keys stands in the queue of each of them, in
// the order of arrival. A queue belongs to the shard of its key. Whoever changes a key that has a
// queue finds the queue on the shard's ready list before it unlocks the shard, and serves the
// clients in it.

// The states of a Wait.
const (
	waiting uint32 = iota
	trying         // a goroutine tries to serve the client
	done           // the client was served, or gave up
)

// Wait is one client that waits. Its places in queues are guarded by the locks of their shards.
type Wait struct {
	Owner any // the one who waits; the keyspace does not look at the value
	// More are the keys that will be needed to serve the client, besides those that it waits for.
	More []Key
	// Gone tells that the client also waits for the keys to be deleted: for INFO.
	Gone  bool
	state atomic.Uint32
	nodes []waitNode
	one   [1]waitNode // the memory of nodes if there is one key
}

// waitNode is the place of a Wait in the queue of one key.
type waitNode struct {
	w          *Wait
	q          *queue
	prev, next *waitNode
	group      *waitGroup // nil if the client is in none
}

// queue holds the clients that wait for one key of one database; the first to come is the head.
type queue struct {
	db         int
	key        Key // with a copy of the bytes
	head, tail *waitNode
	first      *waitNode // all clients in front of this one are done, and have only not left yet
	size       int       // clients
	groups     map[string]*waitGroup
	walks      uint64    // how often Ready has returned the queue
	gone       int       // clients with Wait.Gone
	more       keyCounts // Wait.More of all clients
	ready      bool      // the queue is on the shard's ready list
	other      *queue    // next queue of the same hash: nearly always that of the same key in another database
}

// Wait puts w into the queue of each of the keys. The caller holds the locks of
// their shards. group is the name of its waitGroup, or empty. It is copied, as are the bytes of the keys.
func (db *DB) Wait(w *Wait, keys []Key, group []byte) {
	w.nodes = slices.Grow(w.one[:0], len(keys))
	for _, k := range keys {
		q := db.queueOf(k, true)
		if q.tail != nil && q.tail.w == w {
			continue // the key was named twice
		}
		w.nodes = append(w.nodes, waitNode{w: w, q: q, prev: q.tail, group: q.join(group)})
		n := &w.nodes[len(w.nodes)-1]
		if q.tail != nil {
			q.tail.next = n
		} else {
			q.head = n
		}
		q.tail = n
		if q.first == nil {
			q.first = n
		}
		q.count(w, 1)
	}
	db.ks.waits.Add(1)
	if len(w.More) > 0 {
		db.ks.needMore.Add(1)
	}
}

// count adds a client to the sums of the queue (change is 1), or takes it out (-1).
func (q *queue) count(w *Wait, change int) {
	q.size += change
	if w.Gone {
		q.gone += change
	}
	for _, k := range w.More {
		q.more.add(k, change)
	}
}

// keyCounts is a multiset of keys. The workers of a job queue mostly move their jobs to the same list: however many
// they are, a push has to look at one more key.
type keyCounts struct {
	keys   []Key // each key once
	counts []int
	at     map[string]int // index in keys and counts
}

// add changes how often the set has a key. The set keeps the bytes of k.
func (c *keyCounts) add(k Key, change int) {
	i, found := c.at[string(k.Bytes)]
	if !found {
		if c.at == nil {
			c.at = make(map[string]int)
		}
		i = len(c.keys)
		c.at[string(k.Bytes)] = i
		c.keys, c.counts = append(c.keys, k), append(c.counts, 0)
	}
	c.counts[i] += change
	if c.counts[i] > 0 {
		return
	}
	last := len(c.keys) - 1
	c.keys[i], c.counts[i] = c.keys[last], c.counts[last]
	c.at[string(c.keys[i].Bytes)] = i
	delete(c.at, string(k.Bytes))
	c.keys[last] = Key{}
	c.keys, c.counts = c.keys[:last], c.counts[:last]
}

// NeedsMoreKeys reports whether a command that writes must look at more than its own keys: a client waits
// that will need others, too (Wait.More), or keys are pinned. Safe from any goroutine.
func (ks *Keyspace) NeedsMoreKeys() bool { return ks.needMore.Load() > 0 }

// AppendMore appends the keys that the clients which wait for k will need besides k. It looks at
// the queues of all databases: a command may change k in another one than its client's. The caller
// holds the lock of k's shard.
func (ks *Keyspace) AppendMore(dst []Key, k Key) []Key {
	for q := ks.queuesOf(k.Hash); q != nil; q = q.other {
		if string(q.key.Bytes) == string(k.Bytes) {
			dst = append(dst, q.more.keys...)
		}
	}
	return dst
}

// CountMore returns how many keys AppendMore would append.
func (ks *Keyspace) CountMore(k Key) (n int) {
	for q := ks.queuesOf(k.Hash); q != nil; q = q.other {
		if string(q.key.Bytes) == string(k.Bytes) {
			n += len(q.more.keys)
		}
	}
	return n
}

// Awaited reports whether any client waits for a key. The caller holds the lock of the key's shard.
func (db *DB) Awaited(k Key) bool {
	return db.queueOf(k, false) != nil
}

// queueOf returns the queue of a key; if there is none, a new one if create is set, else nil.
func (db *DB) queueOf(k Key, create bool) *queue {
	first := db.ks.queuesOf(k.Hash)
	for q := first; q != nil; q = q.other {
		if q.db == db.index && string(q.key.Bytes) == string(k.Bytes) {
			return q
		}
	}
	if !create {
		return nil
	}
	q := &queue{db: db.index, key: Key{append([]byte(nil), k.Bytes...), k.Hash}, other: first}
	s := &db.ks.shards[ShardOf(k.Hash)]
	if s.waited == nil {
		s.waited = &waited{byHash: make(map[uint64]*queue)}
	}
	s.waited.put(q, &db.ks.filters[ShardOf(k.Hash)])
	return q
}

// signal puts the queue of a changed key, if there is one, on the ready list of its shard.
func (db *DB) signal(k Key) {
	if q := db.queueOf(k, false); q != nil {
		db.ks.markReady(q)
	}
}

// markReady puts a queue on the ready list of its shard, unless it is there.
func (ks *Keyspace) markReady(q *queue) {
	if q.ready {
		return
	}
	shard := ShardOf(q.key.Hash)
	q.ready, ks.hasReady[shard] = true, 1
	ks.shards[shard].ready = append(ks.shards[shard].ready, q)
}

// NextReadyShard returns the first shard from a number on whose ready list is not empty, or -1. The caller holds the locks of all shards.
func (ks *Keyspace) NextReadyShard(from int) int {
	if i := bytes.IndexByte(ks.hasReady[from:], 1); i >= 0 {
		return from + i
	}
	return -1
}

// Signal has the clients that wait for a key served, though nothing has changed for those who watch
// the key. The caller holds the lock of the key's shard.
func (db *DB) Signal(k Key) {
	if db.ks.Waits() {
		db.signal(k)
	}
}

// Waits reports whether any client waits for a key. Safe from any goroutine.
func (ks *Keyspace) Waits() bool { return ks.waits.Load() > 0 }

// Ready takes a queue off the ready list of a shard, whose lock the caller holds, and reports
// whether there was one. The caller goes through it with Next.
func (ks *Keyspace) Ready(shard int) (r Ready, ok bool) {
	s := &ks.shards[shard]
	for len(s.ready) > 0 {
		q := s.ready[0]
		s.ready[0] = nil
		if len(s.ready) > 1 {
			s.ready = s.ready[1:]
		} else {
			s.ready, ks.hasReady[shard] = s.ready[:0], 0
		}
		q.ready = false
		if q.head != nil {
			for q.first != nil && q.first.w.state.Load() == done {
				q.first = q.first.next
			}
			q.walks++
			return Ready{n: q.first, q: q, undecided: q.size}, true
		}
		ks.dropQueue(s, q)
	}
	return Ready{}, false
}

// Ready walks the clients that wait for a key, in the order of arrival. The shard of the key stays
// locked.
type Ready struct {
	n         *waitNode
	q         *queue
	group     *waitGroup // of the client that Next has returned last
	undecided int        // at least the clients from n on whose group is not drained
}

// Key returns the key that the clients wait for. Its bytes are borrowed while any client waits.
func (r *Ready) Key() Key { return r.q.key }

// AnyGone reports whether a client in the queue has Wait.Gone. If none has, nobody can be served while the key is absent.
func (r *Ready) AnyGone() bool { return r.q.gone > 0 }

// Next returns the next client that still waits, nil at the end. The caller alone may try to serve
// the client: it must call Served or Unserved.
func (r *Ready) Next() *Wait {
	for r.n != nil && r.undecided > 0 {
		n := r.n
		r.n, r.group = n.next, n.group
		if n.group == nil {
			r.undecided--
		} else if n.group.drainedIn == r.q.walks {
			continue
		}
		if n.w.claim() {
			return n.w
		}
	}
	return nil
}

// claim gives the caller alone the right to serve w, and returns false if w is done. If another
// goroutine has the right, claim spins: the other one needs microseconds, and waits for no lock.
func (w *Wait) claim() bool {
	for {
		switch {
		case w.state.CompareAndSwap(waiting, trying):
			return true
		case w.state.Load() == done:
			return false
		}
		runtime.Gosched()
	}
}

// Try is Next for one client, whose keys are locked: it reports whether the client still waits.
func (w *Wait) Try() bool { return w.claim() }

// Served ends the waiting of a client that was served. Its places in queues stay until Leave.
func (w *Wait) Served() { w.state.Store(done) }

// Unserved lets a client that could not be served wait on.
func (w *Wait) Unserved() { w.state.Store(waiting) }

// GiveUp ends the waiting of a client that was not served, and reports whether it did: false if the
// client was served before. The caller holds no lock of a shard.
func (w *Wait) GiveUp() bool {
	if !w.claim() {
		return false
	}
	w.state.Store(done)
	return true
}

// Leave takes a Wait that is done out of all queues. Called once; the caller holds
// no lock of a shard.
func (ks *Keyspace) Leave(w *Wait) {
	for i := range w.nodes {
		n := &w.nodes[i]
		shard := ShardOf(n.q.key.Hash)
		ks.Lock(shard)
		n.unlink()
		if n.q.head == nil {
			ks.dropQueue(&ks.shards[shard], n.q)
		}
		ks.Unlock(shard)
	}
	ks.waits.Add(-1)
	if len(w.More) > 0 {
		ks.needMore.Add(-1)
	}
}

func (n *waitNode) unlink() {
	n.q.count(n.w, -1)
	n.q.leave(n.group)
	if n.q.first == n {
		n.q.first = n.next
	}
	if n.prev != nil {
		n.prev.next = n.next
	} else {
		n.q.head = n.next
	}
	if n.next != nil {
		n.next.prev = n.prev
	} else {
		n.q.tail = n.prev
	}
}

// dropQueue forgets an empty queue.
func (ks *Keyspace) dropQueue(s *Shard, q *queue) {
	if q.ready {
		return // Ready drops the queue when it finds it empty
	}
	id, byHash := q.key.Hash, s.waited.byHash
	if byHash[id] == q {
		if q.other == nil {
			delete(byHash, id)
		} else {
			byHash[id] = q.other
		}
	} else {
		for p := byHash[id]; p != nil; p = p.other {
			if p.other == q {
				p.other = q.other
				break
			}
		}
	}
	if len(byHash) == 0 {
		s.waited, s.ready = nil, nil
	}
}

// WaitedKeys returns the number of keys that clients wait for. Exclusive: no command runs.
func (ks *Keyspace) WaitedKeys() (n int) {
	for i := range ks.shards {
		for _, q := range ks.shards[i].queues() {
			for ; q != nil; q = q.other {
				if q.head != nil {
					n++
				}
			}
		}
	}
	return n
}

// WaitedKeysGone is WaitedKeys for keys that some client also waits for to be deleted.
func (ks *Keyspace) WaitedKeysGone() (n int) {
	for i := range ks.shards {
		for _, q := range ks.shards[i].queues() {
			for ; q != nil; q = q.other {
				if q.gone > 0 {
					n++
				}
			}
		}
	}
	return n
}

// signalAll puts the queues of all keys of a database on the ready lists of their shards, after the
// data were exchanged or flushed. Exclusive: no command runs.
func (ks *Keyspace) signalAll(db *DB) {
	for i := range ks.shards {
		for _, q := range ks.shards[i].queues() {
			for ; q != nil; q = q.other {
				if q.db == db.index {
					ks.markReady(q)
				}
			}
		}
	}
}
