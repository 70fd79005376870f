package engine

import (
	"kvorum/base/slot"
	"kvorum/data/snapshot"
	"kvorum/engine/upkeep"
)

// Snapshots. The walk of a snapshot is done by the loops between their batches: a step
// holds the lock of a shard for some microseconds, which nobody should do who may be
// put aside amid it. A loop with requests gives a share of its time; one that has
// none does slice after slice, as long as the encoder keeps up.

const (
	// walkShare is the share of its time that a loop with requests gives, one in so many.
	walkShare = 3
	// walkSliceMaxNs bounds a slice, and so what it adds to the latency of a request. Slices are only this
	// long if the loop's round of requests before has taken at least twice as long.
	walkSliceMaxNs = 2_000_000
	// walkIdleNs is how long a loop has no requests before it does nothing but walk.
	walkIdleNs = 1_000_000
	// walkWaitNs is the pause when there is nothing to do for the moment.
	walkWaitNs = 1_000_000
	// walkStep is how many bytes a walk copies between checks of the clock.
	walkStep = 32 << 10
)

// BeginSnapshot makes the cut of a snapshot, which the workers then carry on. The
// caller is exclusive, and lets a goroutine call Run. Error: keyspace.ErrWalks.
func (e *Engine) BeginSnapshot(st snapshot.Stager) (*snapshot.Snapshot, error) {
	return e.BeginSnapshotOf(nil, st)
}

// BeginSnapshotOf is BeginSnapshot for the keys of some slots of a cluster; nil: all keys.
func (e *Engine) BeginSnapshotOf(slots *slot.Set, st snapshot.Stager) (*snapshot.Snapshot, error) {
	s, err := snapshot.Begin(e.KS, slots, st)
	if err != nil {
		return nil, err
	}
	e.mu.Lock()
	list := append([]*snapshot.Snapshot{s}, e.Snapshots()...)
	e.snapshots.Store(&list)
	e.mu.Unlock()
	e.wakeLoops()
	return s, nil
}

// Snapshots returns those whose walks are under way, the last one first.
func (e *Engine) Snapshots() []*snapshot.Snapshot {
	if list := e.snapshots.Load(); list != nil {
		return *list
	}
	return nil
}

// walked takes a snapshot off the list whose walk has come to its end.
func (e *Engine) walked(s *snapshot.Snapshot) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var list []*snapshot.Snapshot
	for _, have := range e.Snapshots() {
		if have != s {
			list = append(list, have)
		}
	}
	if list == nil {
		e.snapshots.Store(nil)
		return
	}
	e.snapshots.Store(&list)
}

// walk goes on with the snapshots under way for a slice, and returns how long to wait
// for the next one, -1 if there is none.
func (tk *ticker) walk(nowNs int64) (restNs int64) {
	list := tk.e.Snapshots()
	if list == nil {
		tk.walkedNs = 0
		return -1
	}
	if tk.walkedNs == 0 {
		tk.walkedNs = nowNs // the time before the cut earns no share
	}
	if tk.calls.all != tk.served {
		tk.served, tk.servedNs = tk.calls.all, nowNs
	}
	idle := nowNs-tk.servedNs > walkIdleNs
	ns := min(max((nowNs-tk.walkedNs)/walkShare, upkeep.SliceNs), walkSliceMaxNs)
	tk.walkedNs = nowNs
	end := tk.e.clock.Ticks() + tk.e.clock.NsToTicks(ns)
	moved := false
	for tk.e.stepWalks(list) {
		moved = true
		if tk.e.clock.Ticks() >= end {
			break
		}
	}
	switch {
	case !moved:
		return walkWaitNs
	case idle:
		return 0
	}
	return upkeep.SliceNs * walkShare
}

// stepWalks does a step of each walk, and reports whether any has gone on and has more to
// do. The caller is in a batch and holds no lock.
func (e *Engine) stepWalks(list []*snapshot.Snapshot) (moved bool) {
	for _, s := range list {
		n, more := s.Step(walkStep)
		if !more {
			e.walked(s)
		}
		moved = moved || more && n > 0
	}
	return moved
}

// pause slows the worker down when the snapshots under way do not keep up with what it
// changes. It is in no batch.
func (w *Worker) pause() {
	for _, s := range w.e.Snapshots() {
		if us := s.Delay(); us > 0 && w.e.hooks.Host != nil {
			w.e.hooks.Host.Server.Sleep(us)
			return
		}
	}
}
