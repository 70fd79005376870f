package upkeep

import (
	"kvorum/data/ds/wheel"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// Samples for the volatile policies where few keys have a TTL. A search of the tables would pass many permanent keys for each candidate.
// The expiry wheels have a timer for every key with a TTL, so they serve as the index of these keys, at no cost in memory.
//
// A wheel has no random access, and neighbours in it have about the same age. So a worker takes a sample from all over the wheel in one
// walk, and then draws from that in random order. A timer is only a hash: if its key is gone, the draw finds nothing.

const (
	// sparseShare says when timers are used: less than this part of a group's keys has a TTL. Looking a timer up costs about as
	// much as passing so many keys in a table.
	sparseShare = 6
	// timerSampleSize is the number of timers that share the cost of a walk.
	timerSampleSize = 256
	// walkedTimersMax is the size of the largest wheel that is walked: about 2,000 blocks, under the wheel's lock.
	walkedTimersMax = 128 << 10
)

// timerSample is what a worker has left of its sample from one wheel.
type timerSample struct {
	timers [timerSampleSize]wheel.Timer
	n      int
}

// drawTimers returns up to want random timers of a group, borrowed until the next draw. It returns none if the policy's
// candidates are better found in the tables.
func (ev *evictor) drawTimers(db *keyspace.DB, group, want int) []wheel.Timer {
	if !ev.limit.Policy.volatile() {
		return nil
	}
	keys := db.GroupLen(group, false)
	if sparseShare*db.GroupLen(group, true) >= keys {
		return nil
	}
	of := &ev.samplings[db.Index()]
	if of.timers == nil {
		of.timers = new([keyspace.GroupCount]timerSample)
	}
	s, rng := &of.timers[group], ev.k.ctx.Rng
	if s.n == 0 {
		db.SweepBeyond(group, timerSampleSize, 0) // evicted keys leave their timers behind
		// Permanent keys can have timers too, for their fields or from a former TTL. If most do, the wheel is no help.
		s.n = db.SampleTimers(group, min(int(keys)/2, walkedTimersMax), rng.Uint32(), s.timers[:])
	}
	end := s.n
	for range min(want, end) {
		i := rng.Intn(s.n)
		s.n--
		s.timers[i], s.timers[s.n] = s.timers[s.n], s.timers[i]
	}
	return s.timers[s.n:end]
}

// offerTimers offers the keys of timers to the pool, and returns how many there are.
func (ev *evictor) offerTimers(db *keyspace.DB, timers []wheel.Timer) (found int) {
	prefetchTimers(db, timers)
	for _, t := range timers {
		shard := keyspace.TimerShard(t)
		ev.s.ks.Lock(shard)
		if e := db.FindVolatile(t); e.OK() {
			found++
			ev.offer(db, e.Rec, e.TakeVisit())
		}
		ev.s.ks.Unlock(shard)
	}
	return found
}

// evictTimer removes the key of a timer and returns the bytes freed, 0 if there is none.
func (ev *evictor) evictTimer(db *keyspace.DB, t wheel.Timer) (freed int64) {
	shard := keyspace.TimerShard(t)
	ev.k.host.LockShard(shard)
	if e := db.FindVolatile(t); e.OK() {
		freed = ev.remove(db, ev.s.ks.Key(object.Key(e.Rec)), e)
	}
	ev.k.host.UnlockShard(shard)
	return freed
}
