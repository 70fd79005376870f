package persist

import (
	"sync/atomic"
	"time"
)

// The maintainer of the AOF has little to do while nothing is written. Then it idles, and whoever gives it work wakes it.

const (
	// maintainerTick is how often the maintainer checks whether it has something to do.
	maintainerTick = 100 * time.Millisecond
	// maintainerIdleTick is the time between two checks while the maintainer idles.
	maintainerIdleTick = time.Second
)

// maintainerIdle is the idle state of the maintainer.
type maintainerIdle struct {
	on   atomic.Bool
	over chan struct{} // has an element when somebody has woken the maintainer
	end  int64         // end of the stream at the last check; only the maintainer uses it
}

// wake ends the idle period of the maintainer. Any goroutine.
func (r *maintainerIdle) wake() {
	if !r.on.Load() || !r.on.CompareAndSwap(true, false) {
		return
	}
	select {
	case r.over <- struct{}{}:
	default: // the maintainer has not taken the end of an earlier idle period
	}
}

// pause returns the time until the next check of the maintainer. It counts as idle before the state of the AOF is read, so
// work that comes later wakes it.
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
