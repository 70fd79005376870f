package upkeep

import (
	"math"
	"slices"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Eviction. Before a batch, and before each command that may need memory once the
// headroom that was found then is used up, the worker evicts keys until there is headroom
// again or its time is over; what is left to do is done by the next requests and
// by background slices. It holds no locks when it begins, and one shard's at a time
// while it looks for candidates and removes one.
//
// Each worker has a pool of the best candidates it has met, as Redis has. Unlike
// there, a candidate that was used after it was drawn is dropped when its turn
// comes, as its rank is no longer what it was drawn for.
//
// COMPAT: eviction-order: what was used since stays, what has expired goes first.
//
// E1: no lock is held across two steps; a candidate is looked up again by hash and
// handle under the lock of its shard before it goes. E2: one call works at most
// limit.Usec plus one step, whatever there is to evict.

const (
	poolSize = 16
	// headroomMax bounds what a worker counts on between two checks of the memory in use:
	// others take of it at the same time.
	headroomMax = 64 << 10
	// overshootShare is the part of the limit that is freed beyond what is missing, so
	// that not every write has to evict; overshootMax bounds it.
	overshootShare = 1024
	overshootMax   = 16 << 10
	// keyCost is what a new key may cost beyond the bytes of its request.
	keyCost = 64
	// stepKeys are evicted between checks of the clock.
	stepKeys = 16
	// Where few flushed keys are left to free, or few stale timers, one step frees them all,
	// so that a write is refused or not whatever the clock shows. reclaimSteps, of clearBudget
	// each, and sweepSteps, passes over the timers, bound that.
	reclaimFew   = 1024
	reclaimSteps = 32
	sweepSteps   = 4
	// unknownSize stands for the bytes of an evicted collection whose blocks nobody has counted.
	// It is more than any step wants, so the step ends and the memory in use is looked at again.
	unknownSize = math.MaxInt64 / (2 * stepKeys)
	// drawsMax bounds the draws in search of volatile keys between checks of the
	// clock.
	drawsMax = 64
	// Each step looks at the timers of sweepGroups groups and sweeps those with more
	// than staleTimers stale ones: evicted keys leave theirs behind.
	sweepGroups = 4
	staleTimers = 64
	// countedPerStep is how many databases a step pays for counting. With more databases, several steps share one count, but only
	// for countAgeMsMax: other loops change the databases meanwhile.
	countedPerStep = 16
	countAgeMsMax  = 10
)

// candidate is a key that may be evicted.
type candidate struct {
	rank   int64  // the smaller, the sooner it goes
	hash   uint64 // hash of the key
	rec    mem.Handle
	access uint64 // what the rank was computed from
	db     int
}

// expiredRank is the rank of a key that has expired.
const expiredRank = math.MinInt64 / 2

// evictor is a worker's part of eviction.
type evictor struct {
	k *Maintainer
	s *Shared

	limit    Limit
	headroom int64  // bytes that requests may bring before the next check
	idle     bool   // nothing may be evicted, and nothing is refused for want of memory
	tired    bool   // eviction has used up its time in this batch
	brought  int64  // bytes of requests since values were last compressed to free memory
	squeezed bool   // this batch has compressed values to free memory
	full     bool   // nothing could be evicted at the last check and memory is short
	dirty    uint64 // changes that the worker had made to the data at that look

	growth  int64 // bytes in use above the baseline at the last check: backpressure.go
	stalled bool  // the last attempt to free memory has evicted and freed nothing
	behind  bool  // writers have to wait

	pool [poolSize]candidate // by rank, the best last
	n    int
	draw keyspace.Draw

	samplings []sampling // by database
	tagged    int        // evictions for which the last hash tag in a draw still counts

	total     int64   // keys to choose from, at the last count
	counts    []int64 // keys to choose from in each database and all before it
	credit    int     // steps that may still use that count
	countedMs int64   // when it was made
	swept     int     // group of a database whose timers were looked at last
}

// Limited reports whether there is a limit.
func (k *Maintainer) Limited() bool { return k.evictor.limit.Max > 0 }

// SetIdle has nothing evicted, and nothing refused for want of memory, or ends that.
func (k *Maintainer) SetIdle(on bool) { k.evictor.idle = on }

// RecheckMemory has the memory in use looked at before the next command, which may find another amount.
func (k *Maintainer) RecheckMemory() { k.evictor.headroom, k.evictor.tired = 0, false }

// Adopt takes over the limit.
func (k *Maintainer) Adopt(limit *Limit) {
	ev := &k.evictor
	if ev.limit.Policy != limit.Policy {
		ev.n = 0 // ranks of another kind
		ev.credit = 0
	}
	ev.limit = *limit
	ev.headroom = 0
	ev.full, ev.behind = false, false
}

// CheckMemory looks at the memory in use at the start of a batch and evicts if it
// must.
func (k *Maintainer) CheckMemory() {
	k.evictor.tired, k.evictor.squeezed = false, false
	k.evictor.makeHeadroom()
}

// OutOfMemory reports whether a command that may need memory is to be refused,
// after having evicted what it may. The caller holds no lock.
func (k *Maintainer) OutOfMemory(s *command.Session, args [][]byte) bool {
	if s.Replays() {
		return false // an AOF or a master decides for itself
	}
	ev := &k.evictor
	ev.take(args)
	if ev.headroom < 0 {
		ev.makeHeadroom()
	}
	return ev.full
}

// WasFull reports whether a command of a script is to be refused. It evicts nothing, as the script
// holds locks: what counts is whether OutOfMemory found headroom before the script took them.
func (k *Maintainer) WasFull(args [][]byte) bool {
	k.evictor.take(args)
	return k.evictor.full
}

// take counts the memory that a command with these arguments may need.
func (ev *evictor) take(args [][]byte) {
	size := int64(keyCost)
	for _, a := range args {
		size += int64(len(a))
	}
	ev.headroom -= size
	ev.brought += size
}

// makeHeadroom evicts keys while memory is short, if it may, and sets the headroom that
// there is and whether writers have to wait.
func (ev *evictor) makeHeadroom() {
	if !ev.behind { // a request that waits has paid at its first attempt
		ev.repay(-ev.headroom)
	}
	ev.findHeadroom()
	ev.behind = ev.isBehind()
}

// findHeadroom is makeHeadroom without backpressure.
func (ev *evictor) findHeadroom() {
	if ev.idle {
		ev.full, ev.headroom = false, headroomMax
		return
	}
	missing, holes := ev.measure()
	if holes > 0 && !ev.tired {
		ev.helpCompact()
	}
	if missing <= 0 {
		ev.full, ev.stalled = false, false
		ev.headroom = min(-missing, headroomMax)
		ev.s.noteExceeded(false)
		return
	}
	ev.headroom = 0
	if ev.limit.Compression == CompressionOn {
		first := !ev.squeezed
		ev.squeezed = true
		helps := ev.spare(first, ev.deadline())
		ev.k.host.CommandBegins(ev.s.clock.Ticks())
		if helps {
			ev.full, ev.stalled = false, true // compression has its own backpressure
			return
		}
	}
	if ev.tired && !(ev.full && ev.mayFindMemory()) {
		return
	}
	ev.tired = true
	start := ev.s.clock.Ticks()
	ev.evict(missing, ev.deadline())
	now := ev.s.clock.Ticks()
	ev.k.host.Sample(EventEviction, now-start)
	ev.k.host.CommandBegins(now)
}

// deadline returns the time of the tick clock until which a request may work for memory.
func (ev *evictor) deadline() int64 {
	if ev.limit.Usec < 0 {
		return math.MaxInt64
	}
	return ev.s.clock.Ticks() + ev.s.clock.NsToTicks(ev.limit.Usec*clock.NsPerUs)
}

// spare frees flushed data and then compresses values, until the clock shows end. It reports whether nothing is to be evicted
// or refused. first is that of squeezeForClient.
func (ev *evictor) spare(first bool, end int64) bool {
	for more := first && ev.s.ks.PendingObjects() > 0; more; {
		more = ev.s.ks.ReclaimNow(clearBudget) && ev.s.clock.Ticks() < end
	}
	missing, holes := ev.s.over(&ev.limit)
	return missing <= 0 || ev.k.squeezeForClient(missing, holes, first, end) || ev.s.UsedMemory() < ev.s.compression.ceiling.Load()
}

// mayFindMemory reports whether another look for memory may find some though the last one of
// the same batch did not: the batch has changed data since, so there may be other keys to
// evict, or flushed data can be freed.
func (ev *evictor) mayFindMemory() bool {
	return *ev.k.dirty != ev.dirty || ev.s.ks.PendingObjects() > 0 && !ev.s.ks.Held()
}

// relieve evicts in a background slice and reports whether there is more to do.
func (ev *evictor) relieve(end int64) (more bool) {
	if ev.idle {
		return false
	}
	missing, _ := ev.s.over(&ev.limit)
	if missing <= 0 {
		ev.s.noteExceeded(false)
		return false
	}
	if ev.limit.Compression == CompressionOn && ev.spare(true, end) {
		return true
	}
	start := ev.s.clock.Ticks()
	ev.evict(missing, end)
	ev.k.host.Sample(EventEviction, ev.s.clock.Ticks()-start)
	return !ev.full && ev.headroom <= 0
}

// evict removes keys until missing bytes and some headroom are freed, nothing is left
// to remove, or the clock shows end.
func (ev *evictor) evict(missing, end int64) {
	ev.k.host.BeginInternal()
	target := -min(ev.limit.Max/overshootShare, overshootMax)
	if ev.limit.Compression == CompressionOn {
		missing, _ = ev.s.over(&ev.limit) // spare may have freed some
	}
	before := missing
	ev.stalled = true
	for done := false; !done && missing > target; {
		done = ev.evictStep(missing - target)
		// Looked at again each time: other workers do the same at the same time.
		missing, _ = ev.measure()
		done = done || ev.s.clock.Ticks() >= end || ev.k.host.LimitChanged()
	}
	if ev.limit.Compression == CompressionOn {
		ev.s.noteEvicted(before - missing)
	}
	ev.full, ev.dirty = ev.full && missing > 0, *ev.k.dirty
	ev.headroom = min(max(-missing, 0), headroomMax)
	ev.s.noteExceeded(missing > 0)
}

// evictStep removes up to stepKeys keys, until want bytes are freed. done tells that there
// is no need any more, or nothing to remove, which sets full.
func (ev *evictor) evictStep(want int64) (done bool) {
	flushed := ev.s.ks.PendingObjects() > 0
	for n := 0; ev.s.ks.ReclaimNow(clearBudget); n++ {
		if n == reclaimSteps || ev.s.ks.PendingObjects() > reclaimFew {
			ev.full, ev.stalled = false, false // flushed data go first
			return false
		}
	}
	if flushed {
		if missing, _ := ev.s.over(&ev.limit); missing <= 0 {
			ev.full = false // and no key for what they took
			return true
		}
	}
	ev.full = ev.limit.Policy == NoEviction || !ev.hasKeys()
	if ev.full {
		// The last to go are timers of keys that are gone.
		for n := 0; ev.full && ev.sweep(ev.s.ks.DBCount()*keyspace.GroupCount, 0); n++ {
			ev.full = n < sweepSteps
		}
		return ev.full
	}
	ev.sweep(sweepGroups, staleTimers)
	freed := int64(0)
	for range stepKeys {
		if ev.limit.Policy.random() {
			freed += ev.evictRandom()
		} else {
			ev.fillPool()
			freed += ev.evictBest()
		}
		if freed >= want {
			break
		}
	}
	if freed == 0 {
		ev.credit = 0 // the keys may be elsewhere by now
	}
	return false
}

// hasKeys reports whether there are keys to choose from. The answer yes can come from the count of an earlier step: the counts only
// weigh the databases for sampling.
func (ev *evictor) hasKeys() bool {
	now := ev.k.ctx.Now
	if age := now - ev.countedMs; ev.credit > 0 && age >= 0 && age <= countAgeMsMax {
		ev.credit--
		return true
	}
	ev.credit = 0
	if !ev.countKeys() {
		return false
	}
	ev.credit, ev.countedMs = (ev.s.ks.DBCount()-1)/countedPerStep, now
	return true
}

// countKeys counts the keys to choose from by database and reports whether there
// are any.
func (ev *evictor) countKeys() bool {
	ks := ev.s.ks
	ev.counts = ev.counts[:0]
	ev.total = 0
	if ev.samplings == nil {
		ev.samplings = make([]sampling, ks.DBCount())
	}
	volatile := ev.limit.Policy.volatile()
	for i := range ks.DBCount() {
		db := ks.DB(i)
		for g := range keyspace.GroupCount {
			ev.total += max(db.GroupLen(g, volatile), 0)
		}
		ev.counts = append(ev.counts, ev.total)
	}
	if volatile {
		return ev.total > 0
	}
	return ev.total > ks.DB(0).ReservedLen()
}

// place draws a database and a group, each in proportion to the keys to choose
// from.
func (ev *evictor) place() (db *keyspace.DB, group int) {
	ks := ev.s.ks
	n := int64(ev.k.ctx.Rng.Uint64n(uint64(ev.total)))
	i, _ := slices.BinarySearch(ev.counts, n+1)
	if i > 0 {
		n -= ev.counts[i-1]
	}
	db = ks.DB(i)
	return db, ev.group(db, n)
}

// group returns the group that key number n of a database, in the order of groups,
// is in, or another if that has more keys: keys of one size then go evenly, and come
// to where others have left holes.
func (ev *evictor) group(db *keyspace.DB, n int64) (group int) {
	volatile := ev.limit.Policy.volatile()
	for group < keyspace.GroupCount-1 {
		have := db.GroupLen(group, volatile)
		if n < have {
			break
		}
		n -= have
		group++
	}
	if other := ev.k.ctx.Rng.Intn(keyspace.GroupCount); db.GroupLen(other, volatile) > db.GroupLen(group, volatile) {
		return other
	}
	return group
}

// drawFrom draws keys of a group of a database and returns how many of them the policy may choose.
func (ev *evictor) drawFrom(db *keyspace.DB, group int) (found int) {
	if timers := ev.drawTimers(db, group, hintMax); len(timers) > 0 {
		return ev.offerTimers(db, timers)
	}
	return ev.drawFromShard(db, group, ev.firstShard(db, group))
}

// drawFromShard is drawFrom for a draw that begins with a given shard of the group.
func (ev *evictor) drawFromShard(db *keyspace.DB, group, first int) (found int) {
	ks := ev.s.ks
	volatile := ev.limit.Policy.volatile()
	for i := 0; i < keyspace.GroupShards && found == 0; i++ {
		shard := group + (first+i)%keyspace.GroupShards*keyspace.GroupCount
		ks.Lock(shard)
		ev.collect(db, shard)
		for n, rec := range ev.draw.Records() {
			if volatile && object.Load(rec)&object.FlagVolatile == 0 || db.Protects(rec) {
				continue
			}
			found++
			ev.offer(db, rec, ev.draw.Visited(n))
		}
		ks.Unlock(shard)
		if volatile && i >= drawsMax/4 {
			break // let the caller draw another place
		}
	}
	return found
}

// offer puts a record into the pool if it is better than the worst there. Its shard
// is locked.
func (ev *evictor) offer(db *keyspace.DB, rec mem.Handle, visited bool) {
	rank, access := ev.rank(rec)
	rank *= 2
	if visited {
		rank++ // among keys of the same rank, one that was used again goes last
	}
	if ev.n == poolSize && rank >= ev.pool[0].rank {
		return
	}
	at := ev.n
	for at > 0 && ev.pool[at-1].rank < rank {
		at--
	}
	for i := at - 1; i >= 0 && ev.pool[i].rank == rank; i-- {
		if ev.pool[i].rec == rec {
			return // drawn before
		}
	}
	c := candidate{rank: rank, rec: rec, access: access, db: db.Index(), hash: ev.s.ks.HashOf(rec)}
	if ev.n < poolSize {
		copy(ev.pool[at+1:ev.n+1], ev.pool[at:ev.n])
		ev.pool[at] = c
		ev.n++
		return
	}
	copy(ev.pool[:at-1], ev.pool[1:at])
	ev.pool[at-1] = c
}

// rank returns the rank of a record under the policy and what it was made from: it
// is good as long as that stays the same.
func (ev *evictor) rank(rec mem.Handle) (rank int64, access uint64) {
	d := object.Load(rec)
	if d&object.FlagVolatile != 0 {
		expiry := object.Expiry(rec)
		if ev.k.ctx.Now > expiry {
			return expiredRank, uint64(expiry)
		}
		if ev.limit.Policy == VolatileTTL {
			return expiry, uint64(expiry)
		}
	}
	if lfu := ev.k.ctx.LFU; lfu != nil {
		return lfu.Rank(d.Access(), ev.k.ctx.Now), uint64(d.Access())
	}
	return command.LRURank(d.Access(), ev.k.ctx.Now), uint64(d.Access())
}

// evictBest removes the best of the pool that is still what it was, and returns the
// bytes freed, 0 if there is none.
func (ev *evictor) evictBest() (freed int64) {
	ks := ev.s.ks
	for ev.n > 0 && freed == 0 {
		ev.n--
		c := &ev.pool[ev.n]
		db, shard := ks.DB(c.db), keyspace.ShardOf(c.hash)
		ev.k.host.LockShard(shard)
		if e, k, ok := db.FindRecord(c.hash, c.rec); ok && ev.stillMeant(c, e) {
			freed = ev.remove(db, k, e)
		}
		ev.k.host.UnlockShard(shard)
	}
	return freed
}

// stillMeant reports whether the record of a candidate may be evicted for the rank
// that it was drawn with.
func (ev *evictor) stillMeant(c *candidate, e keyspace.Entry) bool {
	if ev.limit.Policy.volatile() && object.Load(c.rec)&object.FlagVolatile == 0 {
		return false
	}
	rank, access := ev.rank(c.rec)
	return access == c.access && !e.Visited() || rank == expiredRank
}

// evictRandom removes a random key and returns the bytes
// freed, 0 if it found none.
func (ev *evictor) evictRandom() (freed int64) {
	ks := ev.s.ks
	db, group := ev.place()
	if timers := ev.drawTimers(db, group, 1); len(timers) > 0 {
		return ev.evictTimer(db, timers[0])
	}
	volatile := ev.limit.Policy.volatile()
	first := ev.firstShard(db, group)
	for i := 0; i < keyspace.GroupShards && freed == 0; i++ {
		shard := group + (first+i)%keyspace.GroupShards*keyspace.GroupCount
		ev.k.host.LockShard(shard)
		db.CollectRandom(shard, ev.k.ctx.Rng.Uint32(), &ev.draw)
		recs := ev.draw.Records()
		for n, from := 0, ev.k.ctx.Rng.Intn(max(len(recs), 1)); n < len(recs); n++ {
			rec := recs[(from+n)%len(recs)]
			if volatile && object.Load(rec)&object.FlagVolatile == 0 || db.Protects(rec) {
				continue
			}
			if e, k, ok := db.FindRecord(ks.HashOf(rec), rec); ok {
				freed = ev.remove(db, k, e)
				break
			}
		}
		ev.k.host.UnlockShard(shard)
	}
	return freed
}

// remove evicts a key whose shard is locked, or expires it if it has expired and nobody else
// says when keys have expired, and returns the bytes freed, or unknownSize.
func (ev *evictor) remove(db *keyspace.DB, k keyspace.Key, e keyspace.Entry) (freed int64) {
	if ev.s.ks.Pins.Has(k) || db.Protects(e.Rec) {
		return 0
	}
	if ev.k.host.LimitChanged() { // the key may have been written after CONFIG SET had raised maxmemory
		return 0
	}
	ev.stalled = false
	freed = unknownSize
	if size, known := object.Footprint(e.Rec); known {
		freed = int64(size)
	}
	if e.Expired(ev.k.ctx.Now) && !ev.k.ctx.KeepExpired {
		ev.k.ctx.Expire(db, k, e)
	} else {
		ev.k.ctx.Evict(db, k, e, ev.limit.Lazy)
	}
	db.DropEmpty(keyspace.ShardOf(k.Hash))
	return freed
}

// sweep drops timers of keys that went, of one group after the other, when there
// are more than minded. It reports whether it found any to drop.
func (ev *evictor) sweep(groups int, minded int64) (found bool) {
	ks := ev.s.ks
	for range groups {
		ev.swept = (ev.swept + 1) % (ks.DBCount() * keyspace.GroupCount)
		db := ks.DB(ev.swept / keyspace.GroupCount)
		if db.SweepBeyond(ev.swept%keyspace.GroupCount, sweepBudget, minded) {
			found = true
		}
	}
	return found
}
