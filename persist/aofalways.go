package persist

import "time"

// When the AOF is synced with appendfsync always.
//
// After a sync, the next one waits until as many changes have come as the last one has let through,
// but no longer than the last one took, and syncDelayMax at most. So one sync covers all clients that
// write again at once:
//
//	without waiting   |sync a   |sync b   |sync a   |      half of the clients each
//	with waiting      |sync a, b|  answers, new writes |sync a, b|
//
// Many clients keep an event loop busy for longer than a sync takes: it needs some clientNs for each.
// Then the next sync begins at once if a quarter of the clients wait for it, and otherwise when half of
// them do. So the loops work for one half while the disk works for the other:
//
//	disk   |sync a   |sync b   |sync a   |
//	loops  |clients b|clients a|clients b|

const (
	// syncDelayMax is the longest time that a sync waits for more changes.
	syncDelayMax = 5 * time.Millisecond
	// clientNs is about the time in nanoseconds that an event loop needs to send a client its reply and to
	// execute the next request.
	clientNs = 15_000
)

// alwaysState is the part of a aofWriter for appendfsync always.
type alwaysState struct {
	synced   uint64 // newest effect that is synced
	awaited  uint64 // effect that the next sync waits for
	deadline int64  // monotonic time at which the next sync begins in any case, in nanoseconds
}

// planSync decides when the next sync begins. It is called after a sync that covers the effects up to
// number.
func (w *aofWriter) planSync(number uint64) {
	a := &w.always
	now := w.owner.clock.MonoNs()
	took := now - w.roundBegan
	merged, _ := w.feed.Merged()
	a.awaited, a.deadline = merged+number-a.synced, now+min(took, int64(syncDelayMax))
	clients := merged - a.synced // the sync lets some of them go on, the others wait for the next one
	a.synced, w.loops.short = number, took < int64(loopWriteMax)
	if w.loops.short || w.loops.wrote || int64(clients)*clientNs < took*int64(w.owner.replies.LoopCount()) {
		return
	}
	a.deadline = now
	if merged-number < clients/4 {
		a.awaited, a.deadline = number+clients/2, now+int64(syncDelayMax)
	}
}

// delaySync returns for how long the next sync still has to wait.
func (w *aofWriter) delaySync() time.Duration {
	a := &w.always
	left := time.Duration(a.deadline - w.owner.clock.MonoNs())
	if left <= 0 || w.owner.fsyncPolicy() != fsyncAlways {
		return 0
	}
	if w.loops.wrote {
		if a.awaited == a.synced+1 {
			return w.rest() // a single client has nobody to wait for
		}
		w.loops.wokenBy.Store(wokenByTimer)
		return left
	}
	select {
	case <-w.wake: // a wakeup for effects that came during the sync
	default:
	}
	if !w.cursor.Await(a.awaited) {
		return 0 // the awaited effects have come already
	}
	return left
}
