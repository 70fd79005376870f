// Package upkeep does what happens to keys without a command that asks for it: keys that
// are past their TTL expire, keys are evicted when memory is short, flushed data are freed, idle
// values are compressed, and records are moved together. Each executing goroutine has a Maintainer, which works in short
// slices between batches and evicts before commands that need memory; Shared is what the
// maintainers of all goroutines have in common.
//
// U1: a Maintainer belongs to one goroutine, which is in a batch and holds no lock when it calls.
// U2: a Maintainer holds one shard's lock at a time. U3: no slice is longer than its end plus one
// step, whatever there is to do, except where writers outrun expiry (overtime.go).
//
// The package must not execute commands or write to the feed: what it changes goes through the
// worker's context, which feeds and tells it.
package upkeep

import (
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/tracking"
)

// Background work is done in slices between the batches of the executing
// goroutines, each short enough not to show in the latency of requests, with
// pauses so that the share of the processor stays small until there is a
// backlog.
const (
	SliceNs    = 50_000        // length of a slice
	IdleNs     = 100_000_000   // pause when there is nothing to do
	QuietNs    = 1_000_000_000 // pause when there is nothing to do and no client has sent anything but heartbeats for a while
	ExpireNs   = 50_000_000    // between polls of the wheels
	restNs     = 500_000       // pause between two slices; slices take a tenth of the processor
	restBusyNs = 150_000       // pause between two slices with a backlog; slices take a third of the processor
	catchUpNs  = 10_000_000    // after so long without a request on any loop, lazy free goes on without pauses

	clearBudget = 32 // buckets freed between checks of the clock
	sweepBudget = 64 // timers swept between checks of the clock
)

// Names of the latency monitor's events about background work.
//
// COMPAT: latency-events: freeing in slices leaves no event for removing one key.
const (
	EventExpireCycle = "expire-cycle"
	EventEviction    = "eviction-cycle"
	EventCompaction  = "active-defrag-cycle"
)

// Hooks are calls to the surroundings of the engine. Any may be nil. engine.Hooks describes them.
type Hooks struct {
	ClientBytes  func() int64
	ClientExcess func() int64
}

// Shared is what the maintainers of all goroutines have in common. Any goroutine may call its
// methods.
type Shared struct {
	ks       *keyspace.Keyspace
	clock    clock.Clock
	tracking *tracking.Registry
	hooks    Hooks

	pressure    pressure
	compaction  compaction
	compression compression
	expiry      expiry
	own         ownKeys      // keys that clients wrote on a replica with replica-read-only no
	maintainers atomic.Int32 // maintainers that do slices
	requestsNs  atomic.Int64 // see NoteRequests
}

// New returns what the maintainers of a keyspace share. cached is the registry of clients that cache,
// whose memory counts.
func New(ks *keyspace.Keyspace, c clock.Clock, cached *tracking.Registry, hooks Hooks) *Shared {
	s := &Shared{ks: ks, clock: c, tracking: cached, hooks: hooks}
	s.expiry.on.Store(true)
	return s
}

// Host is the worker that a Maintainer belongs to.
type Host interface {
	// BeginInternal makes the worker's context fit for work of no client.
	BeginInternal()
	// LockShard and UnlockShard lock a shard whose changes are told as the worker's.
	LockShard(shard int)
	UnlockShard(shard int)
	// LimitChanged reports whether another Limit is in force than the one that the worker has adopted.
	LimitChanged() bool
	// Sample tells the latency monitor how many clock ticks something has taken.
	Sample(event string, ticks int64)
	// CommandBegins tells that the next command begins at a time of the tick clock, as the maintainer has
	// worked until then.
	CommandBegins(ticks int64)
}

// Counts are a maintainer's statistics.
type Counts struct {
	ExpireTicks  uint64 // clock ticks spent in expiry and in compaction
	CompactTicks uint64
	ExpireCapped uint64 // slices of expiry that ended with keys left
}

// Maintainer is the part of one executing goroutine in the upkeep.
type Maintainer struct {
	s      *Shared
	host   Host
	ctx    *command.Ctx
	counts *Counts
	dirty  *uint64 // changes that the worker has made to the data

	joined  bool // counted in Shared.maintainers
	evictor evictor
	expirer expirer

	compressor compressor
}

// Init prepares a maintainer. ctx is the context of its worker, counts is where it counts, and dirty is
// where the worker counts its changes to the data.
func (k *Maintainer) Init(s *Shared, host Host, ctx *command.Ctx, counts *Counts, dirty *uint64) {
	*k = Maintainer{s: s, host: host, ctx: ctx, counts: counts, dirty: dirty}
	k.evictor = evictor{k: k, s: s}
	k.expirer = expirer{k: k, s: s, overtime: overtime{k: k}, ownOvertime: overtime{k: k}}
	ctx.Pressure = k
}

// Leave says that the maintainer does no more slices.
func (k *Maintainer) Leave() {
	if k.joined {
		k.joined = false
		k.s.maintainers.Add(-1)
	}
}

// NoteRequests tells that a worker has served requests at nowNs, on the clock of slices. It is needed only while there are objects to free.
func (s *Shared) NoteRequests(nowNs int64) {
	if nowNs-s.requestsNs.Load() > clock.NsPerMs { // the loops share the cache line
		s.requestsNs.Store(nowNs)
	}
}

// Slice does background work until the tick clock shows end, and returns how long the maintainer may
// rest. nowNs is a monotonic time. own says that clients of a replica change its data, quiet that the worker has not
// served anybody for a while.
func (k *Maintainer) Slice(nowNs, end int64, own, quiet bool) (idleNs int64) {
	if !k.joined {
		k.joined = true
		k.s.maintainers.Add(1)
	}
	frees := k.reclaim(end)
	busy := frees
	if k.Limited() && k.evictor.relieve(end) {
		busy = true
	}
	if k.compact(nowNs, end) {
		busy = true
	}
	sweeps := k.compress(end)
	x := &k.expirer
	lag := x.expire(nowNs, end)
	if own {
		x.expireOwn(end)
	} else if x.expires() {
		k.s.own.forget()
	}
	expiring := x.busy || own && x.ownBusy
	switch {
	case frees && nowNs-k.s.requestsNs.Load() > catchUpNs:
		return 0
	case lag >= lagBusyMs || busy && k.evictor.tight() || sweeps && quiet:
		return restBusyNs
	case busy || expiring || sweeps:
		return restNs
	case quiet:
		k.Leave() // other maintainers take its share of the wheels
		return max(x.quietNs(own), ExpireNs)
	case x.nextNs > nowNs && x.volatile():
		return x.nextNs - nowNs
	}
	return IdleNs
}

// reclaim frees large values and flushed data until the slice ends and reports whether more is
// left.
func (k *Maintainer) reclaim(end int64) (more bool) {
	for k.s.ks.Reclaim(clearBudget) {
		if k.s.clock.Ticks() >= end {
			return true
		}
	}
	return false
}
