package persist

import (
	"math"
	"sync/atomic"

	"kvorum/base/clock"
	"kvorum/base/serving"
)

// writerProgress lets other goroutines see that the AOF writer does not return from the disk. The background fsync of everysec is not
// part of it: no client waits for that.
type writerProgress struct {
	at   atomic.Int64 // monotonic ns at which the present round began, or its last write; 0 between rounds
	owes atomic.Bool  // the round has taken writes whose replies it has not released

	releasedTo  atomic.Int64 // offset of the stream up to which it has released replies
	unawaitedAt atomic.Int64 // monotonic ns at which a round was last seen to hold up nobody
}

// DiskState returns whether the disk keeps the server from serving. awaited says that somebody waits for the AOF writer, whatever it is
// doing. Any goroutine may call DiskState, and it never waits for the disk.
func (s *Store) DiskState(awaited bool) serving.State {
	now := s.clock.MonoNs()
	if w := s.AOF.writer.Load(); w != nil {
		at := w.progress.at.Load()
		if at != 0 && !awaited && !w.progress.owes.Load() {
			// This time must not count later: the master would yield at its next write, before a replica has tried its own disk with it.
			w.progress.unawaitedAt.Store(now)
		}
		ms := (now - max(at, w.progress.unawaitedAt.Load())) / clock.NsPerMs
		if at != 0 && ms >= serving.StallMs {
			return serving.State{Reason: serving.DiskStalled, ForMs: ms}
		}
	}
	if since := s.denials.since.Load(); since != 0 {
		return serving.State{Reason: serving.DiskFailing, ForMs: max(now-since, 0) / clock.NsPerMs}
	}
	return serving.State{Reason: serving.OK}
}

// Acknowledgeable returns the offset up to which the AOF has the stream as the reply to a write needs it: written, and with appendfsync
// always fsynced. Without an AOF that is the largest number. Any goroutine.
func (a *AOF) Acknowledgeable() int64 {
	if !a.wanted.Load() {
		return math.MaxInt64
	}
	w := a.writer.Load()
	if w == nil || aofState(a.state.Load()) != aofOn || a.outdated.Load() {
		return -1
	}
	return max(w.progress.releasedTo.Load(), w.syncedTo.Load())
}
