package persist

import (
	"sync/atomic"
	"time"
)

// When the AOF is fsynced with appendfsync everysec: a second after the last fsync began, or earlier on request.
//
// A requested fsync is the usual background one. So it holds up no other reply, and a slow one is no disk stall (diskstate.go). Only one
// runs at a time, and the requests that arrive meanwhile share the next.

// fsyncDemand is the part of a aofWriter about requested fsyncs. Its numbers are offsets in the stream.
type fsyncDemand struct {
	wantedTo atomic.Int64
	begunTo  int64 // what the newest background fsync covers
}

// RequestFsync has the stream up to an offset fsynced as soon as it is written, if appendfsync is everysec. It does not wait:
// AcksChanged follows when SyncedTo has grown. Any goroutine.
func (a *AOF) RequestFsync(offset int64) {
	w := a.writer.Load()
	if w == nil || a.fsyncPolicy() != fsyncEverySec {
		return
	}
	for old := w.demand.wantedTo.Load(); old < offset; old = w.demand.wantedTo.Load() {
		if w.demand.wantedTo.CompareAndSwap(old, offset) {
			w.nudge()
		}
	}
}

// shouldFsync reports whether the next background fsync should begin. After an error, requests do not hasten the retry.
func (w *aofWriter) shouldFsync() bool {
	requested := w.demand.wantedTo.Load() > max(w.demand.begunTo, w.syncedTo.Load())
	return (requested && !w.syncsAgain) || w.roundBegan-w.syncedAt >= int64(time.Second)
}
