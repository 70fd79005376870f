package upkeep

import (
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/data/keyspace"
)

// Compaction moves the records of sparse spans together. One goroutine at a time does it.

const (
	// compactEveryNs is the pause after a search that found no span to empty. While there are some, each group can get a pass in this time.
	compactEveryNs  = 1_000_000_000
	passEveryNs     = compactEveryNs / keyspace.GroupCount
	compactMinBytes = 1 << 20
	compactBudget   = 64 // buckets
	// helpBuckets is the work on compaction that a batch does when holes in spans
	// have taken the space.
	helpBuckets = 64
	// tightAgainNs is the pause after a search that found no span to empty.
	tightAgainNs = 5_000_000
)

// compaction is the state of the pass under way.
type compaction struct {
	on        atomic.Bool
	from      atomic.Int64 // ticks at its beginning
	nextNs    atomic.Int64 // when the next pass may begin, on the clock of slices
	nextTight atomic.Int64 // ticks: when a tight pass is worth looking for again
	usedBytes atomic.Int64 // memory in use at the last call of shrinksByLazyFree
}

// beginCompaction notes that a pass of compaction is under way.
func (s *Shared) beginCompaction() {
	s.compaction.from.Store(s.clock.Ticks())
	s.compaction.on.Store(true)
}

// Compacting reports whether records are being moved together, and for how many
// milliseconds already.
func (s *Shared) Compacting() (on bool, ms int64) {
	if !s.compaction.on.Load() {
		return false, 0
	}
	return true, max(s.clock.TicksToNs(s.clock.Ticks()-s.compaction.from.Load())/clock.UsPerMs/clock.NsPerUs, 0)
}

// compact moves records out of sparse spans until the slice ends.
func (k *Maintainer) compact(nowNs, end int64) (more bool) {
	s, c := k.s, &k.s.compaction
	if s.expiry.lagMs.Load() >= lagBusyMs {
		return false // memory is being freed anyway: what moves now may go in a moment
	}
	if !c.on.Load() {
		next := c.nextNs.Load()
		tight := k.evictor.tight()
		if !tight && nowNs < next || !c.nextNs.CompareAndSwap(next, nowNs+passEveryNs) {
			return false
		}
		if s.shrinksByLazyFree() {
			return false // likewise
		}
		if tight {
			if !s.ks.CompactTight(k.evictor.tightBudget()) {
				return false
			}
		} else if !s.ks.CompactBegin(compactMinBytes) {
			c.nextNs.Store(nowNs + compactEveryNs)
			return false
		}
		s.beginCompaction()
	}
	start := s.clock.Ticks()
	now := start
	for more = s.ks.CompactStep(compactBudget); more; more = s.ks.CompactStep(compactBudget) {
		if now = s.clock.Ticks(); now >= end {
			break
		}
	}
	k.counts.CompactTicks += uint64(max(now-start, 0))
	k.host.Sample(EventCompaction, now-start)
	if !more {
		c.on.Store(false)
	}
	return more
}

// shrinksByLazyFree reports whether there is a backlog to free, and less memory is in use than at the last call. A backlog alone says
// nothing: under a steady load there always is one.
func (s *Shared) shrinksByLazyFree() bool {
	used := s.ks.UsedBytes()
	before := s.compaction.usedBytes.Swap(used)
	return s.ks.Freeing() && used < before
}

// tight reports whether holes in spans take so much memory that compaction must not
// wait.
func (ev *evictor) tight() bool {
	limit := ev.limit.Max
	return limit >= boundMin && ev.s.ks.SpanBytes()+ev.s.pressure.resident.Load() > limit+slack(limit)/2
}

// helpCompact does a step of compaction, and begins a pass if there is none.
func (ev *evictor) helpCompact() {
	c := &ev.s.compaction
	if !c.on.Load() {
		now := ev.s.clock.Ticks()
		if now < c.nextTight.Load() {
			return
		}
		if !ev.s.ks.CompactTight(ev.tightBudget()) {
			c.nextTight.Store(now + ev.s.clock.NsToTicks(tightAgainNs))
			return
		}
		ev.s.beginCompaction()
	}
	if !ev.s.ks.CompactStep(helpBuckets) {
		c.on.Store(false)
	}
}

// tightBudget returns how many bytes one pass of compaction may move when holes take the space.
func (ev *evictor) tightBudget() int {
	return int(max(ev.limit.Max/tightShare, tightMin))
}
