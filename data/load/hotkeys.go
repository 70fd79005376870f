// Package load counts which keys and which slots cause the load of a server: HotKeys for the command HOTKEYS, Slots for
// CLUSTER SLOT-STATS. Any goroutine may use both.
//
// HotKeys has fixed memory however many keys there are. Keys are spread over parts by their hashes, and each part has a few
// counters for time and as many for bytes. A key without a counter takes the one with the lowest count, and goes on from this count
// (the algorithm Space-Saving, by Metwally, Agrawal and El Abbadi):
//
//	key ─► part: lock │ counters for time │ counters for bytes
//	counter:     hash │ count │ inherited: what the count was when the key took the counter
//
// I1: a key that causes more than 1/counters of the load of its part has a counter. I2: the amount that is told for a key, count minus
// inherited, is never more than the key has caused, and is exact if the key has never lost its counter.
//
// The package must not know commands or read clocks.
package load

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/base/slot"
)

const (
	partBits = 7
	counters = 16 // counters that each part has for time, and again for bytes
	lanes    = 16 // sets of totals; goroutines that add to different sets share no cache line

	// KeyBytesMax is how many bytes of a key are kept. Longer keys with the same beginning are still counted apart.
	KeyBytesMax = 1024
)

// Cost is what commands have taken.
type Cost struct {
	Ns    uint64 // time of execution
	Bytes uint64 // requests and replies
}

// Options say what HotKeys counts.
type Options struct {
	ByTime, ByBytes bool      // whether keys are ranked by time, and whether by bytes
	Count           int       // keys in each ranking
	Sample          uint64    // keys are counted for one command out of Sample; at least 1
	Slots           *slot.Set // only keys of these slots are counted; nil: all
}

// HotKeys finds the keys that cause the most load.
type HotKeys struct {
	Options
	totals [lanes]lane
	parts  [1 << partBits]part
}

// Share says how far a command has come on its way to being counted for its keys.
type Share uint8

// The shares. A command that is Sampled is also Selected, and every command is in Any.
const (
	Any      Share = iota // every command
	Selected              // a command whose slot is in Options.Slots
	Sampled               // a command whose keys are counted
	shares
)

// lane has the costs of commands by their highest Share. Its size is that of two cache lines.
type lane struct {
	sums [shares]struct{ ns, bytes atomic.Uint64 }
	_    [80]byte
}

type part struct {
	mu          sync.Mutex
	time, bytes ranking
}

// ranking is the counters of a part for one kind of load. A counter with the count 0 is free.
type ranking struct {
	hashes, counts, inherited [counters]uint64
	keys                      [counters][]byte
}

// NewHotKeys returns counters that are all 0. They take about 200 KB, and the bytes of 4096 keys.
func NewHotKeys(o Options) *HotKeys { return &HotKeys{Options: o} }

// NoteCommand adds a command to the totals. goroutine is any number that tells its callers apart.
func (h *HotKeys) NoteCommand(goroutine uint64, share Share, c Cost) {
	sum := &h.totals[goroutine%lanes].sums[share]
	sum.ns.Add(c.Ns)
	sum.bytes.Add(c.Bytes)
}

// NoteKey adds to the load of a key, which is borrowed. Keys with the same hash count as one.
func (h *HotKeys) NoteKey(key []byte, hash uint64, c Cost) {
	const spread = 0x9e3779b97f4a7c15 // some bits of a hash may be the slot, which many keys can share
	p := &h.parts[hash*spread>>(64-partBits)]
	p.mu.Lock()
	if h.ByTime && c.Ns > 0 {
		p.time.add(key, hash, c.Ns)
	}
	if h.ByBytes && c.Bytes > 0 {
		p.bytes.add(key, hash, c.Bytes)
	}
	p.mu.Unlock()
}

// add adds an amount to the counter of a key. A key without a counter takes the one with the lowest count.
func (r *ranking) add(key []byte, hash, amount uint64) {
	for i := range r.hashes {
		if r.hashes[i] == hash && r.counts[i] > 0 {
			r.counts[i] += amount
			return
		}
	}
	lowest, count := 0, r.counts[0]
	for i := range r.counts {
		if r.counts[i] < count {
			lowest, count = i, r.counts[i]
		}
	}
	r.hashes[lowest], r.inherited[lowest], r.counts[lowest] = hash, count, count+amount
	r.keys[lowest] = append(r.keys[lowest][:0], key[:min(len(key), KeyBytesMax)]...)
}

// HotKey is a key with the nanoseconds or bytes that it has caused.
type HotKey struct {
	Key    string
	Amount uint64
}

// Result is what HotKeys has counted up to some moment.
type Result struct {
	Totals           [shares]Cost // by Share: the cost of all commands that have this Share or a higher one
	Longest, Largest []HotKey     // the rankings by time and by bytes: up to Options.Count keys each, the hottest first
}

// Result returns what has been counted so far. Cost: some tens of microseconds.
func (h *HotKeys) Result() (r Result) {
	for i := range h.totals {
		for highest := range shares {
			sum := &h.totals[i].sums[highest]
			ns, bytes := sum.ns.Load(), sum.bytes.Load()
			for share := range highest + 1 {
				r.Totals[share].Ns += ns
				r.Totals[share].Bytes += bytes
			}
		}
	}
	for i := range h.parts {
		p := &h.parts[i]
		p.mu.Lock()
		r.Longest, r.Largest = p.time.rank(r.Longest, h.Count), p.bytes.rank(r.Largest, h.Count)
		p.mu.Unlock()
	}
	return r
}

// rank merges the keys of r into top, which is sorted with the hottest key first, and keeps the first limit keys.
func (r *ranking) rank(top []HotKey, limit int) []HotKey {
	for i := range r.counts {
		amount := r.counts[i] - r.inherited[i]
		if amount == 0 || len(top) == limit && amount < top[limit-1].Amount {
			continue
		}
		key := HotKey{string(r.keys[i]), amount}
		at, _ := slices.BinarySearchFunc(top, key, func(a, b HotKey) int { return cmp.Or(cmp.Compare(b.Amount, a.Amount), cmp.Compare(a.Key, b.Key)) })
		top = slices.Insert(top, at, key)
		top = top[:min(len(top), limit)]
	}
	return top
}
