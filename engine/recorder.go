package engine

import (
	"kvorum/command"
	"kvorum/feed"
)

// recorder brings the effects of a worker's commands into the feed. Effects that are told between Begin and
// End are one unit there.
type recorder struct {
	*feed.Ring
	e   *Engine
	ctx *command.Ctx
	on  bool // the feed takes effects; constant during a batch

	noOps AOFMark // of the writes that have changed nothing
}

// AOFMark tells what the AOF must have before the replies of a worker are sent. Two marks differ if a write has run between them.
type AOFMark struct {
	Number uint64 // of the newest effect that the replies rely on
	noOps  uint64
}

// AOFMark returns the mark of all that the worker has executed. By its goroutine.
func (w *Worker) AOFMark() AOFMark {
	mark := w.recorder.noOps
	mark.Number = max(mark.Number, w.recorder.LastForAOF())
	return mark
}

// noteNoOp is called for a write that has changed nothing. It may be the retry of one that is not in the AOF yet, such as XADD IDMP or
// SADD, and its reply acknowledges that one. So it relies on all effects so far.
func (r *recorder) noteNoOp() { r.noOps = AOFMark{r.e.Feed.Taken(), r.noOps.noOps + 1} }

// set begins or ends the recording.
func (r *recorder) set(on bool) {
	if on == r.on {
		return
	}
	r.on = on
	if r.e.hooks.Feed != nil {
		r.on = false
		return
	}
	r.ctx.Feed = nil
	if on {
		r.ctx.Feed = r.Ring
	}
}

// beginUnit has what follows recorded as one unit, if it is recorded at all, and endUnit ends the unit.
func (r *recorder) beginUnit() {
	if r.on {
		r.Begin()
	}
}

func (r *recorder) endUnit() {
	if r.on {
		r.End()
	}
}

// send lets the effects of a batch, which has ended, into the feed.
func (r *recorder) send() {
	r.Flush()
	r.Throttle()
}
