package frontend

import "sync/atomic"

// CronIdle lets a goroutine that samples the work of the loops work rarely while clients send nothing but heartbeats. The
// goroutine calls Begin; the first loop that reads anything else ends the idle period.
type CronIdle struct {
	on   atomic.Bool
	over chan struct{} // has an element when an idle period has ended
}

// Begin begins an idle period. Any goroutine.
func (r *CronIdle) Begin() { r.on.Store(true) }

// Over returns a channel that has an element when an idle period has ended.
func (r *CronIdle) Over() <-chan struct{} { return r.over }

// end ends an idle period. On a loop.
func (r *CronIdle) end() {
	if r.on.Load() && r.on.CompareAndSwap(true, false) {
		select {
		case r.over <- struct{}{}:
		default: // nobody has taken the end of the idle period before
		}
	}
}
