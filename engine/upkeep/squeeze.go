package upkeep

import (
	"math"

	"kvorum/base/clock"
	"kvorum/data/keyspace"
)

// Compression under memory pressure. Whoever needs memory runs the sweep without pauses, and evicts or refuses a write only if
// that does not help. The work is the backpressure: a writer cannot outrun the sweep, because it does the sweep.
//
// Two passes mark and then compress everything that is not accessed in between. If two passes free less than a 64th of the
// capacity, the sweep is exhausted, and rests until a 32nd of the capacity has been written. A rest that was in vain doubles the
// next one, so a full cache of incompressible values pays little.
//
// While clients wait for the sweep, their writes are accepted beyond maxmemory. If that excess grows by a 16th, for example
// by one large transaction, the next client waits until the sweep has taken that back. Eviction begins only if it cannot.

const (
	// roundGroups is the length of a round: two whole passes, wherever the cursor is at its beginning.
	roundGroups    = 2*keyspace.GroupCount + 1
	exhaustedShare = 64
	restShare      = 32
	restShiftMax   = 5
	restKeyNs      = 1000 // a rest also ends after this time for each key of the round, if data have changed
	restMinNs      = 100_000_000
	excessShare    = 16
	// roundGapNs is the pause after which a new round begins: what the last one has seen may no longer hold.
	roundGapNs = 1_000_000_000

	// A client does a step for each bytesPerStep by which its requests have increased the excess, and stepsMax at most.
	bytesPerStep = 512
	stepsMax     = 2048
	// A client that must take an excess back has stepsMax steps, and earns another one with each bytesPerStepEarned that it frees.
	bytesPerStepEarned = 64

	// replayCheckBytes is how many bytes replayed commands may bring between two checks of the memory in use.
	replayCheckBytes = 16 << 10
)

// squeeze is the state of the sweep under pressure. compression.mu guards it.
type squeeze struct {
	groups          int   // finished in this round
	saved, examined int64 // in this round
	least           int64 // smallest excess over maxmemory in this round ...
	limit           int64 // ... since it has this value
	lastStep        int64 // ticks

	resting   bool
	atLimit   bool  // the rest was begun by a client at maxmemory, not by a replay below it
	restUntil int64 // ticks
	restFrom  int64 // used bytes plus evicted at the beginning of the rest
	restShift int
	evicted   int64  // bytes since the start
	epoch     uint64 // of the dictionaries at the beginning of the round
}

// squeezeForClient compresses values while memory is short by missing bytes, of which holes are for fragmentation. It reports
// whether the sweep is taking care of that, so that nothing is to be evicted or refused. The first call of a batch works for the
// whole excess, later ones only for its growth.
func (k *Maintainer) squeezeForClient(missing, holes int64, first bool, end int64) (helps bool) {
	s, l := k.s, &k.evictor.limit
	s.ks.SetHeadroom(0)
	k.noteChanges()
	if missing-holes >= s.ks.UsedBytes() { // not even an empty keyspace would fit
		return false
	}
	least, ok := s.beginSqueeze(l, missing-holes, true)
	if !ok {
		return false
	}
	growth := missing - holes - least
	if beyond := growth - l.Max/excessShare; beyond > 0 {
		k.evictor.brought = 0
		return s.squeeze(l, &k.compressor.Compressor, squeezeJob{want: beyond, steps: stepsMax, atLimit: true, must: true})
	}
	job := squeezeJob{want: growth, end: end, atLimit: true}
	if first {
		job.want = missing + min(l.Max/overshootShare, overshootMax)
	}
	// A large request pays for its size, however long that takes. Otherwise it would outrun the sweep.
	job.steps = min(min(growth, k.evictor.brought)/bytesPerStep, stepsMax)
	k.evictor.brought = 0
	return s.squeeze(l, &k.compressor.Compressor, job)
}

// MakeFit precedes RESTORE, and a write of an AOF or a master, which is neither refused nor frees memory by eviction. It compresses values if
// memory is getting short. The caller holds no lock.
func (k *Maintainer) MakeFit(args [][]byte) {
	co := &k.compressor
	if co.limit.Compression != CompressionOn {
		return
	}
	co.brought += keyCost
	for _, a := range args {
		co.brought += len(a)
	}
	if co.brought < replayCheckBytes {
		return
	}
	k.noteChanges()
	k.s.Fit(&co.limit, &co.Compressor, int64(co.brought))
	co.brought = 0
}

// Fit compresses values if memory is getting short, after a load has brought so many bytes. It frees at most twice as much, so
// a large excess does not stall a replica. The caller is in a batch or holds a pass, and holds no lock.
func (s *Shared) Fit(l *Limit, c *keyspace.Compressor, brought int64) {
	capacity := s.capacity(l)
	missing := s.UsedMemory() - (capacity - capacity/crowdedShare)
	if missing <= 0 {
		return
	}
	s.ks.SetHeadroom(0)
	if _, ok := s.beginSqueeze(l, 0, false); ok {
		s.ks.Dictionaries().Grow()
		s.squeeze(l, c, squeezeJob{want: min(missing, 2*brought), end: math.MaxInt64})
	}
}

// squeezeJob says for how long squeeze works: until want bytes are freed, or the clock shows end and so many steps are done.
type squeezeJob struct {
	want, end, steps int64
	atLimit          bool // for a client at maxmemory
	must             bool // freed bytes earn steps, and the job has failed unless want bytes are freed
}

// squeeze does at least one step of the sweep. It returns false if the sweep is exhausted, or the job has failed.
func (s *Shared) squeeze(l *Limit, c *keyspace.Compressor, job squeezeJob) (helps bool) {
	store := s.ks.Dictionaries()
	for {
		// Clients wait only for the first dictionary. The server trains later ones in the background.
		if store.SampleReady() && (!job.atLimit || store.Untrained()) {
			store.Train()
		}
		swept := c.SweepStep(s.ks, keyspace.SweepUrgent)
		s.noteSwept(swept, false)
		if !s.noteSqueezed(l, swept, job.atLimit) {
			return false
		}
		job.want -= int64(swept.Saved)
		job.steps--
		if job.must {
			job.steps += int64(swept.Saved) / bytesPerStepEarned
		}
		if job.want <= 0 || job.steps <= 0 && s.clock.Ticks() >= job.end {
			return job.want <= 0 || !job.must
		}
	}
}

// beginSqueeze reports whether the sweep may run, and returns the smallest excess over maxmemory of the round.
func (s *Shared) beginSqueeze(l *Limit, excess int64, atLimit bool) (least int64, ok bool) {
	c, q := &s.compression, &s.compression.squeeze
	c.mu.Lock()
	defer c.mu.Unlock()
	now := s.clock.Ticks()
	begins := q.lastStep == 0 || now-q.lastStep > s.clock.NsToTicks(roundGapNs)
	if q.resting {
		written := s.ks.UsedBytes() + q.evicted - q.restFrom
		over := written >= s.capacity(l)/restShare<<q.restShift || now >= q.restUntil && c.changed.Load()
		if !over && q.epoch == s.ks.Dictionaries().Epoch() && (q.atLimit || !atLimit) {
			return 0, false
		}
		q.resting, begins = false, true
	}
	if begins {
		q.groups, q.saved, q.examined, q.least, q.lastStep = 0, 0, 0, math.MaxInt64, now
		q.epoch = s.ks.Dictionaries().Epoch()
	}
	if q.limit != l.Max { // the excess over a lowered limit is no growth, for which one client would have to wait
		q.limit, q.least = l.Max, math.MaxInt64
	}
	q.least = min(q.least, max(excess, 0))
	return q.least, true
}

// noteSqueezed counts a step, and reports whether the sweep should go on.
func (s *Shared) noteSqueezed(l *Limit, swept keyspace.Swept, atLimit bool) (goesOn bool) {
	c, q := &s.compression, &s.compression.squeeze
	c.mu.Lock()
	defer c.mu.Unlock()
	if q.resting { // another goroutine has ended the round
		return false
	}
	q.lastStep = s.clock.Ticks()
	q.groups += swept.Groups
	q.saved += int64(swept.Saved)
	q.examined += int64(swept.Examined)
	if q.groups < roundGroups {
		return true
	}
	if q.saved >= s.capacity(l)/exhaustedShare {
		q.groups, q.saved, q.examined, q.restShift = 0, 0, 0, -1
		q.epoch = s.ks.Dictionaries().Epoch()
		return true
	}
	q.restShift = min(q.restShift+1, restShiftMax)
	q.resting, q.atLimit, q.restFrom = true, atLimit, s.ks.UsedBytes()+q.evicted
	q.restUntil = q.lastStep + max(q.examined*restKeyNs, restMinNs)<<q.restShift/clock.NsPerMs*s.clock.TicksPerMs()
	return false
}

// noteEvicted counts bytes that eviction has freed for new data.
func (s *Shared) noteEvicted(bytes int64) {
	s.compression.mu.Lock()
	s.compression.squeeze.evicted += max(bytes, 0)
	s.compression.mu.Unlock()
}
