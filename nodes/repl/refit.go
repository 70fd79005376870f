package repl

import (
	"context"
	"time"

	"kvorum/engine/upkeep"
)

// A full resync with value-compression may end above maxmemory. The data are then compressed again before the stream is applied. That
// work outlasts the link, because a replica that is promoted or gets another master meanwhile would evict keys that fit.

// refitAliveEvery is how often a link that waits for the refit shows that it lives.
const refitAliveEvery = 100 * time.Millisecond

// beginRefit follows the adoption of a payload.
func (f *follower) beginRefit() {
	eng := f.node.eng
	if eng.Settings().Memory.Compression != upkeep.CompressionOn {
		return
	}
	f.awaitRefit() // of the payload before
	done := make(chan struct{})
	f.refitted.Store(&done)
	eng.ExpectRefit(&eng.Settings().Memory)
	go f.node.guard(func() {
		defer close(done)
		defer eng.EndRefit()
		_ = f.node.files.Dumps().FitLoaded(false) // it fails only if the server stops
	})
}

func (f *follower) awaitRefit() {
	if done := f.refitted.Load(); done != nil {
		<-*done
	}
}

// Fit implements driver.Node.
func (f *follower) Fit(ctx context.Context, alive func()) {
	for done := f.refitted.Load(); done != nil; alive() {
		select {
		case <-*done:
			return
		case <-ctx.Done():
			return
		case <-time.After(refitAliveEvery):
		}
	}
}
