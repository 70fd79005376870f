package keyspace

import (
	"sync"
	"sync/atomic"

	"kvorum/internal/lockorder"
)

// Pinned keys. A long command reads its keys in slices, and other commands may lock the same shards
// in between. Until the long command is over its keys are pinned: their values can be read, but
// neither change nor move. All other keys can be changed.
//
//	long command  ── TryAdd ──► reads ─ yields ─ reads ─ ... ──► Remove
//	a command that writes to the key ── BeginWait ──► waits ──► tries again ── EndWait
//	expiry, eviction, compaction     ── Has ──► leave the key alone meanwhile
//	FLUSHALL, SWAPDB                 ── BeginWaitAll ──► wait for all pins that are not lent (pinloan.go)
//
// A name is pinned in all databases at once: which one a command changes is not known
// before it runs (SELECT in a transaction, MOVE, COPY).
//
// P1: pins of a shard are guarded by its lock. P2: a command with a PinWait is not overtaken:
// nobody pins its key for reading meanwhile. P3: all keys of a command are pinned at once or none,
// and a command that waits to pin holds no pin: commands never wait for each other in a circle.

// Pins are the pinned keys of a keyspace, and the commands that wait for them. The pins of a shard
// are a list at the Shard, guarded by its lock. Lock order: shard < mu.
type Pins struct {
	ks    *Keyspace
	count atomic.Int64 // number of commands that have pinned keys
	lent  atomic.Int64 // how many of them have lent their keys: see Loan

	mu       sync.Mutex // guards the fields below
	changed  *sync.Cond // signalled when a key can be pinned that could not be before
	seq      uint64     // number of times that changed was signalled
	draining int        // number of PinWaits for all keys
	parked   []any      // whom to wake when Busy returns false
	loans    []*Loan
}

// pin is what is known about a key that is pinned, or that a command waits for.
type pin struct {
	key     Key // with a copy of the bytes
	shard   int
	readers int   // number of commands that have pinned the key to read it
	writer  bool  // a command has pinned the key to change it
	waits   int   // number of PinWaits for the key
	parked  []any // whom to wake when the key is no longer pinned
	next    *pin
}

// PinWait is the place of a command that waits until a key, or all keys, are not pinned. Until
// Pins.EndWait nobody else can pin the key for reading, so that the command gets its turn.
type PinWait struct{ p *pin } // nil: all keys

// init prepares the pins of a new keyspace.
func (ps *Pins) init(ks *Keyspace) {
	ps.ks = ks
	ps.changed = sync.NewCond(&ps.mu)
}

// Any reports whether any key is pinned. Safe from any goroutine.
func (ps *Pins) Any() bool { return ps.count.Load() > 0 }

// of returns the pin of a key, or nil. The caller holds the lock of the key's shard.
func (ps *Pins) of(k Key) *pin {
	for p := ps.ks.shards[ShardOf(k.Hash)].pins; p != nil; p = p.next {
		if p.key.Hash == k.Hash && string(p.key.Bytes) == string(k.Bytes) {
			return p
		}
	}
	return nil
}

func (p *pin) held() bool { return p.readers > 0 || p.writer }

// Wanted reports whether a command waits until one of keys, which are pinned, is no longer. The
// caller holds the locks of their shards.
func (ps *Pins) Wanted(keys []Key) bool {
	for _, k := range keys {
		if p := ps.of(k); p != nil && p.waits > 0 {
			return true
		}
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.draining > 0
}

// Has reports whether a key may not be changed now. The caller holds the lock of
// its shard.
func (ps *Pins) Has(k Key) bool {
	if !ps.Any() {
		return false
	}
	p := ps.of(k)
	return p != nil && p.held()
}

// HasAny reports whether any of keys is pinned. The caller holds the locks of
// their shards.
func (ps *Pins) HasAny(keys []Key) bool {
	for _, k := range keys {
		if ps.Has(k) {
			return true
		}
	}
	return false
}

// ofOrNew returns the pin of a key, a new one that no command holds if there was none.
func (ps *Pins) ofOrNew(k Key) *pin {
	if p := ps.of(k); p != nil {
		return p
	}
	shard := ShardOf(k.Hash)
	s := &ps.ks.shards[shard]
	p := &pin{key: Key{append([]byte(nil), k.Bytes...), k.Hash}, shard: shard, next: s.pins}
	s.pins = p
	ps.ks.needMore.Add(1)
	return p
}

// drop forgets a pin that no command holds or waits for.
func (ps *Pins) drop(p *pin) {
	if p.held() || p.waits > 0 {
		return
	}
	at := &ps.ks.shards[p.shard].pins
	for *at != p {
		at = &(*at).next
	}
	*at = p.next
	ps.ks.needMore.Add(-1)
}

// TryAdd pins keys, all or none, and reports whether it did. With write the command will change the
// keys, else it only reads them. The caller holds the locks of their shards.
func (ps *Pins) TryAdd(keys []Key, write bool) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.draining > 0 {
		return false
	}
	for _, k := range keys {
		p := ps.of(k)
		if p != nil && (p.writer || write && p.readers > 0 || !write && p.waits > 0) {
			return false
		}
	}
	ps.count.Add(1)
	for _, k := range keys {
		p := ps.ofOrNew(k)
		if write {
			p.writer = true // perhaps set twice, for a key that was named twice
		} else {
			p.readers++
		}
	}
	return true
}

// Remove ends what TryAdd began, with the same arguments and under the same locks. It returns whom
// to wake: what BeginWait was given as who.
func (ps *Pins) Remove(keys []Key, write bool) (wake []any) {
	for _, k := range keys {
		p := ps.of(k)
		if p == nil || !p.held() {
			continue // the key was named twice
		}
		if write {
			p.writer = false
		} else {
			p.readers--
		}
		if p.held() {
			continue
		}
		wake = append(wake, p.parked...)
		p.parked = nil
		ps.drop(p)
	}
	ps.count.Add(-1)
	return append(wake, ps.removed()...)
}

// removed wakes the goroutines in Await. If no command is busy with pinned keys any more, it returns whom to
// wake of those that wait for all keys.
func (ps *Pins) removed() (wake []any) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.changes()
	if !ps.Busy() {
		wake, ps.parked = ps.parked, nil
	}
	return wake
}

// Recheck has the goroutines in Await check again whether they can go on.
func (ps *Pins) Recheck() {
	ps.mu.Lock()
	ps.changes()
	ps.mu.Unlock()
}

// changes wakes the goroutines in Await. Under mu.
func (ps *Pins) changes() {
	ps.seq++
	ps.changed.Broadcast()
}

// BeginWait begins to wait for the first of keys that is pinned; it returns nil if none is.
// Remove returns who when the key is no longer pinned. With who nil nobody is woken: the caller uses
// Await. The caller holds the locks of the keys' shards.
func (ps *Pins) BeginWait(keys []Key, who any) *PinWait {
	if !ps.Any() {
		return nil
	}
	for _, k := range keys {
		p := ps.of(k)
		if p == nil || !p.held() {
			continue
		}
		p.waits++
		if who != nil {
			p.parked = append(p.parked, who)
		}
		return &PinWait{p}
	}
	return nil
}

// BeginWaitAll is BeginWait for all keys. Exclusive: no command runs.
func (ps *Pins) BeginWaitAll(who any) *PinWait {
	if !ps.Any() {
		return nil
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.draining++
	if who != nil {
		ps.parked = append(ps.parked, who)
	}
	return &PinWait{}
}

// EndWait ends a PinWait. The caller is in a batch and holds no lock. If no other PinWait for
// the key is left, goroutines that want to pin the key (Await) are woken, and nobody else. So a
// goroutine that begins its next PinWait before it ends the last one does not wake itself.
func (ps *Pins) EndWait(t *PinWait) {
	last := false
	if t.p != nil {
		ps.ks.Lock(t.p.shard)
		t.p.waits--
		last = t.p.waits == 0
		ps.drop(t.p)
		ps.ks.Unlock(t.p.shard)
	}
	ps.mu.Lock()
	if t.p == nil {
		ps.draining--
		last = ps.draining == 0
	}
	if last {
		ps.changes()
	}
	ps.mu.Unlock()
}

// Seq returns the number of changes of pins so far, for Await.
func (ps *Pins) Seq() uint64 {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.seq
}

// Await waits until pins have changed since Seq returned seq, or until Recheck. The caller
// is in no batch and holds no lock.
func (ps *Pins) Await(seq uint64) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Pins, 0)
	}
	ps.mu.Lock()
	for ps.seq == seq {
		ps.changed.Wait()
	}
	ps.mu.Unlock()
}
