package repl

import (
	"sync"

	"kvorum/engine"
)

// lastWriteEveryMs is the least time between two samples.
const lastWriteEveryMs = 100

// lastWrite knows an offset behind which no command has changed the data. There the stream has only what the server deletes by itself:
// expired keys and fields, and evicted keys. Their deletions look like a client's, but the engine does not count them as changes.
//
// The count is sampled, so the offset may lie some way behind the last write, and never in front of it.
type lastWrite struct {
	sampledMs int64 // belongs to the driver's goroutine

	mu      sync.Mutex // guards the following fields
	known   bool
	changes uint64 // the engine's count
	offset  int64  // all those changes end here or earlier
}

// reset says that the data have been replaced by the state of a stream at an offset.
func (w *lastWrite) reset(e *engine.Engine, offset int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known, w.changes, w.offset = true, e.Counts().Dirty, offset
}

// sample moves the offset if there are new changes. A change is in the feed before it is counted.
func (w *lastWrite) sample(e *engine.Engine, nowMs int64) {
	if nowMs-w.sampledMs < lastWriteEveryMs {
		return
	}
	w.sampledMs = nowMs
	w.mu.Lock()
	defer w.mu.Unlock()
	if changes := e.Counts().Dirty; !w.known || changes != w.changes {
		w.known, w.changes, w.offset = true, changes, e.Feed.Settle()
	}
}

// endsBy reports whether no command has changed the data behind an offset. It is called while none can.
func (w *lastWrite) endsBy(e *engine.Engine, offset int64) bool {
	var changes uint64
	e.Exclusive(func() { changes = e.TotalsExclusive().Dirty })
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.known && changes == w.changes && w.offset <= offset
}
