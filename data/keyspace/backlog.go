package keyspace

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// backlog is what waits to be freed: large values whose keys are gone, and flushed databases. Each is a job. A goroutine takes a
// job, frees a part of it without any lock, and gives it back, so several goroutines can free at once.
//
// Bound: backlogGrowthMax, beside what was live data when it was deleted. Above it, whoever allocates frees: assist.go.
//
// B1: who has taken a job waits for nothing but mu and the allocator. B2: mu is held only to change the lists. So both may
// happen under any lock of the keyspace.
type backlog struct {
	jobs      atomic.Int64 // in the lists, or taken; changed under mu
	pending   atomic.Int64 // records in all jobs, for lazyfree_pending_objects
	freed     atomic.Int64 // records freed since the start
	heapBytes atomic.Int64 // what the flushed databases take of Go's heap
	ceiling   atomic.Int64 // see assist.go
	growthMax atomic.Int64

	// background is held by Reclaim and ReclaimNow, so that only one event loop at a time gives its slices to lazy free.
	background sync.Mutex

	mu       sync.Mutex
	returned sync.Cond    // a job was given back
	taken    int          // number of jobs that goroutines work on
	orphans  []mem.Handle // large values; the newest is freed first, as it may still be in the CPU's cache
	flushed  []*detached  // the oldest first; those that are taken stay in the list
	cut      []cutRecord  // jobs that need the lock of a shard first
}

// job is an orphan or a flushed database.
type job struct {
	orphan  mem.Handle
	flushed *detached
}

// cutRecord is a record of a flushed database whose value a walk may still read.
type cutRecord struct {
	rec   mem.Handle
	shard int
}

// orphansKept is the capacity that the list of orphans keeps after a burst.
const orphansKept = 4096

func (b *backlog) init() {
	b.returned.L = &b.mu
	b.growthMax.Store(backlogGrowthMax)
}

func (b *backlog) isEmpty() bool { return b.jobs.Load() == 0 }

// countJobLocked counts a new job. The first one begins without a ceiling.
func (b *backlog) countJobLocked() {
	if b.isEmpty() {
		b.ceiling.Store(math.MaxInt64)
	}
	b.jobs.Add(1)
}

// countFreed counts pending records as freed.
func (b *backlog) countFreed(records int64) {
	b.pending.Add(-records)
	b.freed.Add(records)
}

// addOrphan adds a large value, which pending counts already.
func (b *backlog) addOrphan(h mem.Handle) {
	object.PrepareFree(h)
	b.mu.Lock()
	b.countJobLocked()
	b.orphans = append(b.orphans, h)
	b.mu.Unlock()
}

// addCut adds a record that pending counts already.
func (b *backlog) addCut(c cutRecord) {
	b.mu.Lock()
	b.countJobLocked()
	b.cut = append(b.cut, c)
	b.mu.Unlock()
}

// addFlushed adds a database.
func (b *backlog) addFlushed(d *detached) {
	b.pending.Add(d.keys)
	b.heapBytes.Add(int64(d.heapBytes()))
	b.mu.Lock()
	b.countJobLocked()
	b.flushed = append(b.flushed, d)
	b.mu.Unlock()
}

// takeCut removes all cut records, and returns them.
func (b *backlog) takeCut() []cutRecord {
	b.mu.Lock()
	defer b.mu.Unlock()
	list := b.cut
	b.cut = nil
	b.jobs.Add(-int64(len(list)))
	return list
}

// take returns a job for the caller alone, until giveBack. ok is false if there is none that can be worked on now.
func (b *backlog) take() (j job, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := len(b.orphans); n > 0 {
		j.orphan = b.orphans[n-1]
		b.orphans = b.orphans[:n-1]
		if n == 1 && cap(b.orphans) > orphansKept {
			b.orphans = nil
		}
	} else {
		j.flushed = b.nextFlushedLocked()
		if j.flushed == nil {
			return j, false
		}
		j.flushed.taken = true
	}
	b.taken++
	return j, true
}

// giveBack ends take. done says that nothing of the job is left.
func (b *backlog) giveBack(j job, done bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case j.flushed != nil && done:
		i := slices.Index(b.flushed, j.flushed)
		b.flushed = slices.Delete(b.flushed, i, i+1)
		b.heapBytes.Add(-int64(j.flushed.heapBytes()))
	case j.flushed != nil:
		j.flushed.taken = false
	case !done:
		b.orphans = append(b.orphans, j.orphan)
	}
	if done {
		b.jobs.Add(-1)
	}
	b.taken--
	b.returned.Broadcast()
}

// nextFlushedLocked returns the database to free next; nil if there is none, or if all are taken or needed by walks.
func (b *backlog) nextFlushedLocked() *detached {
	for _, d := range b.flushed {
		if !d.taken && !d.held() {
			return d
		}
	}
	return nil
}

// hasWorkLocked reports whether the lists have something that can be worked on now.
func (b *backlog) hasWorkLocked() bool {
	return len(b.orphans) > 0 || len(b.cut) > 0 || b.nextFlushedLocked() != nil
}

// hasWork reports whether there is something that can be worked on now. With wait, it first waits for the jobs that others have taken,
// if there is nothing else.
func (b *backlog) hasWork(wait bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for wait && b.taken > 0 && !b.hasWorkLocked() {
		b.returned.Wait()
	}
	return b.hasWorkLocked()
}
