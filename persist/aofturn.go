package persist

import (
	"sync/atomic"
	"time"
)

// Who writes the AOF. A reply to a command that has changed something is held until the change is written. At the end
// of a round an event loop that has held replies writes the AOF itself, with the changes of all loops, and then sends
// the replies. Waking the writer's goroutine, and being woken by it, would take longer than the write:
//
//	loop 1    requests │ write 1, 2 │ replies │ requests ...
//	loop 2    requests │ (loop 1 writes for both) requests │ replies │ ...
//
// With appendfsync always a loop writes and syncs only while all its clients wait for the disk.
//
// The writer's goroutine writes when a loop cannot: when the last write, or sync, took long, when the AOF continues in
// another file, after errors, and for changes without a reply that waits. It also watches the loops.
//
// L1: only who has the turn writes. L2: a loop never waits for the turn. L3: if a write by a loop takes long, another
// goroutine serves the clients of the loop that do not wait for the AOF: after 2*loopWatch and loopWriteMax at the latest.

const (
	// loopWriteMax is how long the last write, or sync, may have taken if an event loop is to do the next one.
	loopWriteMax = time.Millisecond
	// loopWatch is how often the writer's goroutine looks whether event loops go on writing.
	loopWatch = 10 * time.Millisecond
	// loopRepeats is how many times a loop writes for others, which found the turn taken, before it leaves the rest to the
	// writer's goroutine.
	loopRepeats = 4
)

// loopWrites is the part of a aofWriter about writes by event loops. The fields that are not atomic belong to whoever has
// the turn.
type loopWrites struct {
	short   bool         // the last write, or sync, took less than loopWriteMax
	wrote   bool         // an event loop has written since the last round of the writer's goroutine
	wokenBy atomic.Int32 // what wakes the writer's goroutine, besides its timer
	skipped atomic.Bool  // an event loop with held replies found the turn taken

	rounds     atomic.Uint64 // number of rounds that event loops have done
	seenRounds uint64        // value of rounds when the writer's goroutine looked last; only the writer's goroutine uses it
}

// What wakes the writer's goroutine.
const (
	wokenByEffects int32 = iota // new effects
	wokenByReplies              // held replies of event loops that do not write themselves
	wokenByTimer                // nothing else
)

// rest returns for how long the writer's goroutine sleeps while event loops write.
func (w *aofWriter) rest() time.Duration {
	w.loops.wokenBy.Store(wokenByReplies)
	w.loops.seenRounds = w.loops.rounds.Load()
	if w.owner.fsyncPolicy() == fsyncAlways && w.feed.Taken() > w.roundNumber {
		return 0 // the event loop with this effect may have looked at wokenBy before
	}
	return loopWatch
}

// loopsGoOn reports whether an event loop has written while the writer's goroutine rested.
func (w *aofWriter) loopsGoOn() bool {
	rounds := w.loops.rounds.Load()
	seen := rounds == w.loops.seenRounds
	w.loops.seenRounds = rounds
	return !seen && w.loops.wokenBy.Load() == wokenByReplies
}

// notice is called when there are new effects. Any goroutine.
func (w *aofWriter) notice() {
	if w.loops.wokenBy.Load() == wokenByEffects {
		w.nudge()
	}
}

// takeTurn waits until no event loop writes. Only the writer's goroutine calls it.
func (w *aofWriter) takeTurn() {
	if w.tryTurn() {
		return
	}
	timer := time.NewTimer(loopWriteMax)
	defer timer.Stop()
	select {
	case w.turn <- struct{}{}:
	case <-timer.C:
		w.owner.replies.RelieveLoops()
		w.turn <- struct{}{}
	}
}

// tryTurn takes the turn if nobody has it.
func (w *aofWriter) tryTurn() bool {
	select {
	case w.turn <- struct{}{}:
		return true
	default:
		return false
	}
}

// giveTurn ends a turn that no event loop has. If a loop has left its replies to whoever had the turn, the writer's
// goroutine does one more round for them.
func (w *aofWriter) giveTurn() {
	<-w.turn
	if w.loops.skipped.Swap(false) {
		w.nudge()
	}
}

// replyHeld is called for replies that are held. mayWrite says that the caller is an event loop at the end of a round,
// which may write the AOF; allWait, that all clients of the loop wait for the AOF, so that it may sync the AOF, too.
func (a *AOF) replyHeld(mayWrite, allWait bool) {
	w := a.writer.Load()
	if w == nil {
		return
	}
	if a.fsyncPolicy() != fsyncAlways {
		if !mayWrite || !w.writeOnLoop() {
			w.nudge()
		}
		return
	}
	if mayWrite && allWait && w.tryTurn() {
		done := w.roundOnLoop()
		<-w.turn
		if done {
			return
		}
	}
	if allWait || w.loops.wokenBy.Load() == wokenByReplies {
		w.nudge()
	}
}

// writeOnLoop writes the AOF on the goroutine of an event loop, or leaves it to another loop that is writing. It returns
// false if the writer's goroutine has to do it.
func (w *aofWriter) writeOnLoop() bool {
	needed := w.feed.Taken()
	for range loopRepeats {
		if !w.tryTurn() {
			w.loops.skipped.Store(true)
			if !w.tryTurn() {
				return true // whoever has the turn looks at skipped after giving it back
			}
		}
		w.loops.skipped.Store(false)
		done := w.roundOnLoop()
		all := w.roundNumber >= needed // if not, another loop has taken a number whose effect is about to be published
		<-w.turn
		if !done {
			return false
		}
		if all && !w.loops.skipped.Load() {
			return true
		}
	}
	return false
}

// roundOnLoop does a round of the writer on the goroutine of an event loop, which has the turn. It returns false if the
// writer's goroutine has to do the round.
func (w *aofWriter) roundOnLoop() bool {
	if !w.loops.short || w.rotations.first() != nil {
		return false
	}
	w.feed.Merge()
	w.loops.wrote = true
	w.loops.short = false // until the round has succeeded
	w.round()
	if !w.loops.short {
		return false
	}
	w.loops.rounds.Add(1)
	return true
}
