package rdbfile

import (
	"sync"

	"kvorum/engine/upkeep"
)

// A full resync with value-compression may end above maxmemory, and so may the data of a running server that gets a lower limit. They are
// then compressed again as after a load, while the server runs and evicts nothing.

// refit is the state of that goroutine.
type refit struct {
	mu    sync.Mutex
	done  chan struct{} // is closed at its end; nil while none runs
	again bool          // there are other data or another limit since it has begun
}

// BeginRefit runs FitLoaded in the background, if value-compression is on. It does not wait.
func (d *Dumps) BeginRefit() {
	limit, r := &d.eng.Settings().Memory, &d.refit
	if limit.Compression != upkeep.CompressionOn {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	d.eng.ExpectRefit(limit)
	r.again = true
	if r.done == nil {
		r.done = make(chan struct{})
		go d.guard(func() {
			for d.nextRefit() {
				_ = d.FitLoaded(false) // it fails only if the server stops
			}
		})
	}
}

// nextRefit reports whether one is pending, and ends the goroutine's work if not.
func (d *Dumps) nextRefit() bool {
	r := &d.refit
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.again {
		r.again = false
		return true
	}
	d.eng.EndRefit()
	close(r.done)
	r.done = nil
	return false
}

// Refitting returns a channel that is closed at the end of the present refit, or nil if none runs.
func (d *Dumps) Refitting() <-chan struct{} {
	d.refit.mu.Lock()
	defer d.refit.mu.Unlock()
	return d.refit.done
}
