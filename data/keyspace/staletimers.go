package keyspace

import (
	"kvorum/data/ds/wheel"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A key that is deleted or renamed, or gets an earlier TTL, leaves a stale timer in the wheel. The sweep removes these.
//
// Looking up the key does not tell whether a timer is stale: a key that is recreated with the same deadline gets a timer that
// equals its old ones. So the sweep works like a copying collector. Each pass begins a new generation, to which all new timers belong. It
// drops every timer of the other generation, and gives a record that counts on one a new timer. That changes the record's stamp, so the
// duplicates find nobody who counts on them. One bit is enough for the generation: a timer that a pass had to skip is skipped by the
// next one too, and is dropped by the third.
//
// Bound, for each wheel: background slices sweep above sweepFactor timers for each one that is needed, plus staleMin. Above
// assistFactor, plus assistMin, whoever adds timers sweeps too. So the bound holds at any rate of writes, and during a load.

const (
	sweepFactor = 2
	staleMin    = 64

	assistFactor = 3
	assistMin    = 256
	// One in assistEvery new timers pays, by looking up the keys of assistLookups old ones.
	assistEvery   = 8
	assistLookups = 32
	// assistPiecesMax bounds the search for so many timers while most shards are locked, as by a large transaction.
	assistPiecesMax = 32

	// pieceTimers is the budget of a piece of the sweep. The wheel may exceed it by a block.
	pieceTimers = 64
	// renewalsMax is the capacity for the new timers of a piece. A timer for whose successor there is no room is skipped.
	renewalsMax = 3 * pieceTimers

	noShard = -1
)

// generation returns the generation of new timers. The caller holds g.mu, and the group has a wheel.
func (g *dbGroup) generation() uint64 { return g.wheel.Passes() & 1 }

// hasMoreTimers reports whether the wheel has more than factor timers for each one that is needed, plus extra.
func (g *dbGroup) hasMoreTimers(factor, extra int64) bool {
	return int64(g.wheel.Count()) > factor*(g.volatile.Load()+g.timers())+extra
}

// needsAssist reports whether the caller, who has just added a timer, must call assistSweep.
func (g *dbGroup) needsAssist() bool {
	return g.wheel.Count()%assistEvery == 0 && g.hasMoreTimers(assistFactor, assistMin)
}

// assistSweep does a writer's share of the sweep. The caller holds g.mu and the lock of shard.
func (db *DB) assistSweep(g *dbGroup, shard int) {
	s := timerSweep{db: db, group: g, held: shard}
	for range assistPiecesMax {
		if s.piece(pieceTimers) || s.lookups >= assistLookups {
			return
		}
	}
}

// Sweep removes stale timers of one group of the database, if it has too many. It looks at about budget timers and reports whether
// more is to do.
func (db *DB) Sweep(i, budget int) (more bool) { return db.SweepBeyond(i, budget, staleMin) }

// SweepBeyond is Sweep with another number in place of staleMin.
func (db *DB) SweepBeyond(i, budget int, tolerated int64) (more bool) {
	g := &db.groups[i]
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.wheel == nil || !g.hasMoreTimers(sweepFactor, tolerated) {
		return false
	}
	s := timerSweep{db: db, group: g, held: noShard}
	for ; budget > 0; budget -= pieceTimers {
		if s.piece(min(budget, pieceTimers)) {
			return false
		}
	}
	return true
}

// timerSweep is the state of one goroutine's work on a pass, under the group's lock.
type timerSweep struct {
	db         *DB
	group      *dbGroup
	held       int    // the shard that the caller has locked, or noShard
	generation uint64 // of the pass
	lookups    int

	// renewals are new timers that wait for the end of the piece, because the wheel must not change during it.
	renewals [renewalsMax]struct{ tick, hash uint64 }
	renewed  int
}

// piece sweeps about budget timers, and reports whether the pass is done.
func (s *timerSweep) piece(budget int) (done bool) {
	w := s.group.wheel
	w.BeginPass()
	s.generation = s.group.generation()
	done = w.Sweep(budget, s.keep)
	for _, r := range s.renewals[:s.renewed] {
		w.Add(r.tick, r.hash)
	}
	s.renewed = 0
	return done
}

// keep reports whether a timer stays in the wheel. The group's lock comes after the shards' in the lock order, so keep must not wait for
// a shard: it skips a timer whose shard is locked.
func (s *timerSweep) keep(t wheel.Timer) bool {
	if generationOf(t) == s.generation {
		return true
	}
	shard := TimerShard(t)
	if shard == s.held {
		return !s.replace(t)
	}
	mu := &s.db.ks.shards[shard].mu
	if !mu.TryLock() {
		return true
	}
	replaced := s.replace(t)
	mu.Unlock()
	return !replaced
}

// replace gives a new timer to each record that counts on t, and reports whether none counts on it any more. There can be several, since
// a timer has only a part of the hash.
func (s *timerSweep) replace(t wheel.Timer) (replaced bool) {
	db := s.db
	s.lookups++
	for l, more := db.lookupTimer(t), true; more; more = l.next() {
		for p := tableIn(db.tables, l.hash).Probe(l.hash); p.Next(); {
			h := p.Handle()
			ofKey, ofFields := countsOn(h, t)
			if !ofKey && !ofFields || db.ks.timerHash(db.ks.HashOf(h)) != keyBits(t) {
				continue
			}
			if s.renewed+2 > renewalsMax {
				return false
			}
			if expiry := object.Expiry(h); ofKey && expiry >= 0 {
				s.renew(t, h, KeyExpired, expiry)
			} else if ofKey {
				object.SetExpiry(h, 0, 0, false) // the key has lost its TTL, and now its timer
			}
			if ofFields {
				expiry, _ := object.FieldTimer(h)
				s.renew(t, h, FieldsExpired, expiry)
			}
		}
	}
	return true
}

// renew gives the record h a new timer in place of old. Its tick comes from the record, since old may be a stale timer with the
// same stamp and a later tick.
func (s *timerSweep) renew(old wheel.Timer, h mem.Handle, what Expired, expiry int64) {
	r := &s.renewals[s.renewed]
	s.renewed++
	r.tick, r.hash = tickOf(expiry), s.generation<<generationShift|keyBits(old)
	setTimer(h, what, expiry, stamp(s.generation, r.tick))
}
