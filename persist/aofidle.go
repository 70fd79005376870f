package persist

import (
	"sync/atomic"
	"time"
)

// The keeper of the log has little to do while nothing is written. Then it rests, and whoever gives it work ends the rest.

const (
	// maintainerTick is how often the keeper checks whether it has something to do.
	maintainerTick = 100 * time.Millisecond
	// maintainerIdleTick is the time between two checks while the keeper rests.
	maintainerIdleTick = time.Second
)

// maintainerIdle is the rest of the keeper.
type maintainerIdle struct {
	on   atomic.Bool
	over chan struct{} // has an element when somebody has ended the rest
	end  int64         // end of the stream at the last check; only the keeper uses it
}

// wake ends the rest of the keeper. Any goroutine.
func (r *maintainerIdle) wake() {
	if !r.on.Load() || !r.on.CompareAndSwap(true, false) {
		return
	}
	select {
	case r.over <- struct{}{}:
	default: // the keeper has not taken the end of an earlier rest
	}
}

// pause returns the time until the next check of the keeper. A rest begins before the state of the log is looked at, so
// work that comes later ends it.
func (a *AOF) pause() time.Duration {
	a.idle.on.Store(true)
	if a.mayIdle() {
		return maintainerIdleTick
	}
	a.idle.on.Store(false)
	return maintainerTick
}

// mayIdle reports whether nothing is written, and nothing waits to be done.
func (a *AOF) mayIdle() bool {
	w := a.writer.Load()
	if a.work.Load() != 0 || a.rewriting != nil {
		return false
	}
	if w == nil {
		return aofState(a.state.Load()) == aofOff
	}
	end := a.eng.Feed.Offset()
	moved := end != a.idle.end
	a.idle.end = end
	if moved || w.lag() > 0 || w.syncer.busy.Load() || a.incomplete.Load() || !a.retryAt.IsZero() || a.saving() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.writeErrText == "" && a.syncErrText == "" && !a.lagging
}
