package upkeep

import (
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/data/ds/table"
	"kvorum/data/ds/wheel"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
)

// Expiry finds expired keys in the timer wheels of the keyspace. The maintainers take turns: each one looks at the
// next wheel that nobody has looked at, and at as many wheels as the others. So every wheel has its turn,
// also when maintainers come and go.

const (
	lagBusyMs  = 500 // lag of expiry that counts as backlog
	expiredMax = 32  // timers taken at a time
	hintMax    = 16  // timers whose memory accesses overlap
	fieldsMax  = 64  // fields of a hash removed at a time: its timer comes again
)

// expiry is the state of expiry that maintainers share.
type expiry struct {
	on    atomic.Bool
	lagMs atomic.Int64  // age of the oldest due timer at the last check
	turn  atomic.Uint32 // counts the wheels that maintainers have looked at
}

// SetActiveExpire turns background expiry on or off, as DEBUG
// SET-ACTIVE-EXPIRE does.
func (s *Shared) SetActiveExpire(on bool) { s.expiry.on.Store(on) }

// ExpireLagMs returns the age of the oldest key that was waiting to be expired
// at the last check, in milliseconds.
func (s *Shared) ExpireLagMs() int64 { return s.expiry.lagMs.Load() }

// expirer is a maintainer's part of expiry.
type expirer struct {
	k *Maintainer
	s *Shared

	nextNs int64 // when the wheels are looked at next
	wheel  int   // number of the wheel that is looked at
	left   int   // wheels to look at after this one
	busy   bool  // the last check left due timers behind
	timers [expiredMax]wheel.Timer

	overtime    overtime
	ownOvertime overtime // of expireOwn
	ownBusy     bool     // the last slice of expireOwn left expired keys behind
}

// volatile reports whether any key, or a field, has an expiry time.
func (x *expirer) volatile() bool {
	for i := range x.s.ks.DBCount() {
		if db := x.s.ks.DB(i); db.VolatileLen() > 0 || db.HasFieldTimers() {
			return true
		}
	}
	return false
}

// quietNs returns for how long no key is to be deleted here, at most until the next beat of the quiet maintainers. own says
// that clients of a replica change its data.
func (x *expirer) quietNs(own bool) int64 {
	limit := x.s.clock.UntilBeat(QuietNs)
	if limit < ExpireNs {
		limit += QuietNs // the maintainer has woken a little early, or has just become quiet
	}
	if own && x.s.own.count.Load() > 0 {
		return min(limit, IdleNs)
	}
	if !x.expires() {
		return limit
	}
	rest := (limit + clock.NsPerMs - 1) / clock.NsPerMs
	for i := 0; i < x.s.ks.DBCount() && rest > 0; i++ {
		if db := x.s.ks.DB(i); db.VolatileLen() > 0 || db.HasFieldTimers() {
			rest = db.ExpiryRest(x.k.ctx.Now, rest)
		}
	}
	return rest * clock.NsPerMs
}

// expires reports whether expired keys are deleted now.
func (x *expirer) expires() bool {
	return x.s.expiry.on.Load() && !x.k.ctx.KeepExpired && !x.handsSlotsOver()
}

// handsSlotsOver reports whether a slot migration is at its cutover. The target would not hear of an expiry now, and announce it again.
func (x *expirer) handsSlotsOver() bool {
	if !x.k.ctx.InCluster() {
		return false
	}
	v := x.k.ctx.Host.Cluster.View()
	return v != nil && v.Held != nil
}

// expire does removeExpired if it is time, measures it, and returns its lag. Where no keys are deleted, as on a replica, stale timers
// are still swept.
func (x *expirer) expire(nowNs, end int64) (lagMs int64) {
	if nowNs < x.nextNs && !x.busy {
		return 0
	}
	if !x.expires() {
		return x.removeExpired(nowNs, end) // no time of expiry, for INFO and the latency monitor
	}
	start := x.s.clock.Ticks()
	lagMs = x.removeExpired(nowNs, end)
	spent := max(x.s.clock.Ticks()-start, 0)
	x.k.counts.ExpireTicks += uint64(spent)
	if x.busy {
		x.k.counts.ExpireCapped++
	}
	x.k.host.Sample(EventExpireCycle, spent)
	return lagMs
}

// removeExpired removes expired keys in the maintainer's share of the wheels until
// the slice ends, and returns the lag in milliseconds.
func (x *expirer) removeExpired(nowNs, end int64) (lagMs int64) {
	x.k.host.BeginInternal()
	x.overtime.begin(end, x.busy)
	ks := x.s.ks
	wheels := ks.DBCount() * keyspace.GroupCount
	if !x.busy {
		maintainers := int(x.s.maintainers.Load())
		x.left = (wheels + maintainers - 1) / maintainers
	}
	for x.busy || x.left > 0 {
		if !x.busy {
			x.left--
			x.wheel = int(x.s.expiry.turn.Add(1)) % wheels
		}
		lag, more := x.expireGroup(ks.DB(x.wheel/keyspace.GroupCount), x.wheel%keyspace.GroupCount, end)
		lagMs = max(lagMs, lag)
		x.busy = more
		if more {
			x.overtime.pause()
			x.s.expiry.lagMs.Store(lagMs)
			return lagMs
		}
	}
	x.s.expiry.lagMs.Store(lagMs)
	x.nextNs = nowNs + ExpireNs
	return lagMs
}

// expireGroup works on one wheel and reports whether the slice ended before it
// was done.
func (x *expirer) expireGroup(db *keyspace.DB, group int, end int64) (lagMs int64, more bool) {
	for x.expires() {
		n, lag := db.TakeExpired(group, x.k.ctx.Now, x.timers[:])
		lagMs = max(lagMs, lag)
		if n == 0 && lag == 0 {
			break // 0 timers with a lag: the wheel is still sorting, ask again
		}
		prefetchTimers(db, x.timers[:n])
		fields := x.k.ctx.St.ExpiredFields
		for _, t := range x.timers[:n] {
			x.fire(db, t)
		}
		if x.overtime.isOver(max(n, int(x.k.ctx.St.ExpiredFields-fields))) {
			return lagMs, true
		}
	}
	for db.Sweep(group, sweepBudget) {
		if x.s.clock.Ticks() >= end {
			return lagMs, true
		}
	}
	return lagMs, false
}

func (x *expirer) fire(db *keyspace.DB, t wheel.Timer) {
	shard := keyspace.TimerShard(t)
	x.k.host.LockShard(shard)
	switch e, k, expired := db.Fire(t, x.k.ctx.Now); expired {
	case keyspace.KeyExpired:
		x.k.ctx.Expire(db, k, e)
	case keyspace.FieldsExpired:
		x.k.ctx.ExpireFields(db, k, e, fieldsMax)
	}
	x.k.host.UnlockShard(shard)
}

// prefetchTimers prefetches the buckets and records of timers.
func prefetchTimers(db *keyspace.DB, timers []wheel.Timer) {
	var hints [hintMax]table.Hint
	var addrs [hintMax]uintptr
	for from := 0; from < len(timers); from += hintMax {
		part := timers[from:min(len(timers), from+hintMax)]
		for i, t := range part {
			hints[i] = db.Hint(keyspace.TimerHash(t))
			addrs[i] = hints[i].Bucket()
		}
		mem.Prefetch16(&addrs, len(part))
		for i := range part {
			addrs[i], _ = hints[i].Record()
		}
		mem.Prefetch16(&addrs, len(part))
	}
}
