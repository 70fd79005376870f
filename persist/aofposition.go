package persist

import (
	"math"
	"sync/atomic"

	"kvorum/data/aof"
	"kvorum/rules/repl"
)

// The AOF of a member of a group says which position of the replication stream it has reached (aof.Position). The writer adds
// an annotation before commands that do not continue the last one: at the beginning of a file, after a gap, and when the
// replication ID changes.
//
//	stream   SET a 1 | SET b 2 | PING | SET c 3 | GETACK
//	AOF      #REPL:id:100 | SET a 1 | SET b 2 | #REPL:id:168 | SET c 3
//
// A gap at the end needs none, so an idle server writes nothing: the AOF then claims an earlier offset with the same data. The
// exception is the offset at which a term of the group begins, since the data count for the term's epoch only from there on.
//
// O1: the position that a prefix of the AOF claims is true, so a crash may cut the file anywhere. O2: Durable returns no offset
// under a replication ID before the disk has an annotation with this ID. O3: a new base file replaces the old files only when
// the incr file behind it has its first annotation on disk.

// aofPositions writes the annotations for a writer. Only who has the writer's turn uses the fields that are not atomic.
type aofPositions struct {
	last   aof.Position // newest annotation in the file; Offset moves on with the stream that is written behind it
	needed bool         // last is not reliable: the next commands need an annotation in any case
	buf    []byte

	storedID atomic.Pointer[string] // replication ID that the disk claims
	storedAt atomic.Int64           // offset that the disk claims
}

// before is called before the stream is written from the cursor on.
func (p *aofPositions) before(w *aofWriter) error {
	offset := w.cursor.Offset()
	if offset != w.wholeUpTo {
		return nil // in the middle of a command
	}
	want := w.owner.positionAt(offset)
	if want == p.last && !p.needed {
		return nil
	}
	return p.write(w, want)
}

// rest is called when everything is written.
func (p *aofPositions) rest(w *aofWriter) error {
	want, least := w.owner.positionAt(w.cursor.Offset()), w.owner.leastPosition.Load()
	passesLeast := p.last.Offset < least && want.Offset >= least
	if want.Kind == p.last.Kind && want.ID == p.last.ID && !passesLeast && !p.needed {
		return nil
	}
	return p.before(w)
}

// local is called before commands are written that are in no stream.
func (p *aofPositions) local(w *aofWriter) error {
	if p.last.Kind == aof.PositionLocal && !p.needed || p.last.Kind == aof.PositionEnd && !w.owner.positioned.Load() && !p.needed {
		return nil
	}
	return p.write(w, aof.Position{Kind: aof.PositionLocal})
}

// end is called when the writer ends, so that commands that another server appends do not pass for the stream.
func (p *aofPositions) end(w *aofWriter) error {
	if p.last.Kind == aof.PositionEnd && !p.needed {
		return nil
	}
	return p.write(w, aof.Position{Kind: aof.PositionEnd})
}

func (p *aofPositions) write(w *aofWriter, pos aof.Position) error {
	if p.last.Kind == aof.PositionVoid { // the loader has found that the older annotations are wrong
		p.buf = pos.Append(p.last.Append(p.buf[:0]))
	} else {
		p.buf = pos.Append(p.buf[:0])
	}
	if err := w.put(p.buf); err != nil {
		return err
	}
	p.last, p.needed = pos, false
	return nil
}

// wrote says that bytes of the stream were written.
func (p *aofPositions) wrote(size int) {
	if p.last.Kind == aof.PositionAt {
		p.last.Offset += int64(size)
	}
}

// restart says that the writer continues at the beginning of a file, or, with cut, where the last fsync has ended.
func (p *aofPositions) restart(w *aofWriter, cut bool) {
	p.needed = cut && (p.needed || p.last.Kind != aof.PositionEnd || w.owner.positioned.Load())
	p.last = aof.Position{}
}

// synced says that the disk has all that is written. It reports whether Durable may have changed beyond the synced offset.
func (p *aofPositions) synced(w *aofWriter) (changed bool) {
	if p.last.Kind != aof.PositionAt {
		return false
	}
	least := w.owner.leastPosition.Load()
	changed = p.storedAt.Swap(p.last.Offset) < least && p.last.Offset >= least
	if id := p.storedID.Load(); id == nil || *id != p.last.ID {
		p.storedID.Store(new(p.last.ID))
		changed = true
	}
	return changed
}

// positionAt returns the annotation that belongs before the stream from an offset on.
func (a *AOF) positionAt(offset int64) aof.Position {
	if !a.positioned.Load() {
		return aof.Position{}
	}
	if mark, _ := a.replIDAt(offset); len(mark.id) == repl.IDLen {
		return aof.Position{Kind: aof.PositionAt, ID: mark.id, Offset: offset}
	}
	return aof.Position{}
}

// applyPositioned is a hook of the configuration.
func (a *AOF) applyPositioned() error {
	a.positioned.Store(a.cfg.Int("min-sync-replicas") > 0)
	a.nudgeWriter()
	return nil
}

// RequirePosition makes the AOF claim at least an offset as soon as the stream has reached it, even if no data lie there.
// Durable returns nothing until then. Any goroutine.
func (a *AOF) RequirePosition(offset int64) {
	a.leastPosition.Store(offset)
	a.nudgeWriter()
}

// Durable returns the offset under a replication ID up to which a member may acknowledge the stream: a start after a power
// loss finds these data, and knows them for what they are. It returns -1 if there is no such offset, and the largest number
// if the settings promise nothing of that kind. Any goroutine.
func (a *AOF) Durable(id string) int64 {
	switch {
	case a.belied():
		return -1
	case !a.wanted.Load() || a.fsyncPolicy() != fsyncAlways:
		return math.MaxInt64
	case a.outdated.Load():
		return -1
	case aofState(a.state.Load()) != aofOn || a.noFsyncNow():
		return math.MaxInt64 // an operator is turning the AOF on, or has asked for no fsync during a rewrite
	}
	w := a.writer.Load()
	if w == nil {
		return -1
	}
	stored := w.positions.storedID.Load()
	if stored == nil || *stored != id || w.positions.storedAt.Load() < a.leastPosition.Load() {
		return -1
	}
	return w.syncedTo.Load()
}

// Undurable says why Durable does not follow the stream; "" if it does, or will in a moment. Any goroutine.
func (a *AOF) Undurable() (reason string) {
	if a.onlyCopy.Load() && !a.AOFCurrent() {
		return "its replica is behind, and its own AOF is off or incomplete"
	}
	if a.belied() {
		return "its AOF is off, failing or outdated, and its group file does not say so yet"
	}
	if !a.wanted.Load() || a.fsyncPolicy() != fsyncAlways {
		return ""
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.writeErrText != "":
		return "its AOF cannot be written (" + a.writeErrText + ")"
	case a.outdated.Load() && a.counters.rewriteFailed:
		return "its AOF lacks the current dataset, and the rewrite has failed"
	case a.outdated.Load():
		return "its AOF lacks the current dataset until the rewrite completes"
	}
	return ""
}
