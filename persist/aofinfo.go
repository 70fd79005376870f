package persist

import "sync/atomic"

// What INFO reports about the AOF.

// rewriteWork says which work on rewrites is running or waiting. All of it is in one word, so that
// a reader cannot miss a rewrite that changes from waiting to running, or back after a failure.
type rewriteWork struct{ atomic.Int32 }

const (
	rewriteBusy      int32 = 1 << iota // a rewrite is running
	rewriteScheduled                   // a rewrite waits
	enablingOne                        // the other bits count the requests to turn the AOF on that the maintainer has not handled yet
)

func (w *rewriteWork) has(what int32) bool { return w.Load()&what != 0 }

// inProgress reports whether a rewrite is running or about to begin.
func inProgress(work int32) bool { return work&^rewriteScheduled != 0 }

// sinceStart returns for how many seconds the present rewrite has been running, -1 without one.
func (f aofCounters) sinceStart(nowSec int64) int64 {
	if f.rewriteStart == 0 {
		return -1
	}
	return nowSec - f.rewriteStart
}

// enabled reports whether the AOF is on or will soon be. An AOF that CONFIG SET has turned off counts as off at once,
// although the maintainer may still write the rest.
func (a *AOF) enabled() bool {
	return a.wanted.Load() && (aofState(a.state.Load()) != aofOff || a.work.Load() >= enablingOne)
}

// inProgress reports whether a rewrite is running or about to begin.
func (a *AOF) inProgress() bool { return inProgress(a.work.Load()) }

// startsFirst reports whether the AOF has been turned on and its first base file is being written or about to be,
// so that the AOF could not be loaded yet.
func (a *AOF) startsFirst() bool {
	work := a.work.Load() // before the state: the maintainer sets the state before it counts a request as handled
	if work >= enablingOne && a.wanted.Load() {
		return true
	}
	return aofState(a.state.Load()) == aofWaiting && inProgress(work)
}

// lag returns how many bytes of the stream still have to be written.
func (a *AOF) lag() int64 {
	if w := a.writer.Load(); w != nil {
		return w.lag()
	}
	return 0
}

// syncing reports whether the syncer is syncing a file.
func (a *AOF) syncing() bool {
	w := a.writer.Load()
	return w != nil && w.syncer.busy.Load()
}

// resetStats resets the stats that CONFIG RESETSTAT resets.
func (a *AOF) resetStats() {
	a.mu.Lock()
	a.counters.delayed, a.counters.rewrites = 0, 0
	a.mu.Unlock()
}

// SlowAOF implements command.SaveHost.
func (a *AOF) SlowAOF(us int64) { a.flushSleepUs.Store(us) }

// saving reports whether a background save is running.
func (a *AOF) saving() bool { return a.saves.running() != nil }

// RewriteFailed reports whether the last rewrite has failed. Any goroutine.
func (a *AOF) RewriteFailed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.counters.rewriteFailed
}
