package engine

import (
	"kvorum/command"
	"kvorum/data/keyspace"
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

	// What the open unit has changed, for KeyPositions.
	changed    []uint64 // hashes of keys; at most unitKeysMax
	changedAny bool     // other keys may have changed, too
}

// unitKeysMax is the number of changed keys above which a unit counts as a change of all keys. It would fill much of KeyPositions anyway.
const unitKeysMax = 4096

// noteChange is called when a command with these keys has changed data.
func (r *recorder) noteChange(spec *command.Spec, keys []keyspace.Key) {
	if changesOnlyItsKeys(spec, keys) {
		r.noteKeys(keys)
	} else {
		r.changedAny = true
	}
	r.recordPositions()
}

// noteRemoval is called when a key or some of its fields have expired, or a key is evicted: Ctx.OnRemoval.
func (r *recorder) noteRemoval(k keyspace.Key) {
	r.noteKeys([]keyspace.Key{k})
	r.recordPositions()
}

func (r *recorder) noteKeys(keys []keyspace.Key) {
	if len(r.changed)+len(keys) > unitKeysMax {
		r.changedAny = true
		return
	}
	for i := range keys {
		r.changed = append(r.changed, keys[i].Hash)
	}
}

// End ends a unit, whose keys are still locked.
func (r *recorder) End() {
	r.Ring.End()
	if len(r.changed) > 0 || r.changedAny {
		r.recordPositions()
	}
}

// recordPositions tells KeyPositions of the changes so far, unless they are part of an open unit and have no position yet.
func (r *recorder) recordPositions() {
	if r.GroupOpen() {
		return
	}
	if p := &r.e.KeyPositions; p.sets.Load() != nil {
		position := p.PositionOf(r.Last())
		if r.changedAny {
			p.raiseFloor(position)
		}
		for _, hash := range r.changed {
			p.recordKey(hash, position)
		}
	}
	r.changed, r.changedAny = r.changed[:0], false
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
