package persist

import (
	"time"

	"kvorum/data/aof"
)

// replTrace follows the replication history of the AOF while it is loaded: it computes which offset of which history the
// data have reached, and puts the stream that it reads into the backlog, so that replicas which are behind can continue.
//
// It has two sources, which agree where both speak. The history file covers the newest incr file, and checks its content. The
// annotations of a member of a group (aof.Position) are also there when a power loss has left the history file behind.
type replTrace struct {
	s      *Store
	past   *aof.FileHistory // what the history file says; nil: nothing
	marks  []aof.Mark       // marks of past in the present file that are not reached yet
	marked bool             // a mark of past has been reached
	kind   aof.PositionKind // what is known about the next commands
	begun  bool             // the backlog has been begun
	place                   // reached so far
	stream []byte           // bytes of the stream that are not in the backlog yet
	flushs int              // how often bytes were put into the backlog

	skipsDiskWait bool // the disk was too slow to keep the stream for replicas: do not wait for it any more

	open struct { // state before the open transaction
		place
		stream, flushs int
	}
}

// place is a position in a replication history.
type place struct {
	id     string // replication ID, "" if it is unknown
	offset int64
	db     int // database that the stream has selected
}

// traceAheadMax is how many bytes of the stream may wait for the disk before the loading waits.
const traceAheadMax = 32 << 20

// traceFlushBytes is how many bytes of the stream are collected before they go to the backlog.
const traceFlushBytes = 64 << 10

// traceWaitMax is how long one wait for the disk may take.
const traceWaitMax = time.Second

// newReplTrace returns the trace of an AOF, nil if its replication ID cannot be known.
func (s *Store) newReplTrace(m *aof.Manifest) *replTrace {
	if err := s.AOF.dir.CheckEarlierFiles(m); err != nil {
		s.log.Warningf("The AOF is damaged or has been edited: %s. Its replication offset is unknown.", err)
		return nil
	}
	past, err := s.AOF.dir.ReadHistory(m)
	if err != nil {
		_ = s.AOF.logged(err) // the data can be loaded without their replication ID
	}
	if s.recorder.state().Edited || (past == nil && s.AOF.dir.Altered(m)) {
		s.log.Warningf("The AOF differs from what this server has written: it is damaged or has been edited. Its replication offset is unknown.")
		return nil
	}
	return &replTrace{s: s, past: past}
}

// beginFile is called before the commands of a file.
func (t *replTrace) beginFile(name string) {
	t.marks, t.marked, t.kind = nil, false, aof.PositionEnd
	if t.past != nil && t.past.File == name {
		t.marks = t.past.Marks
	}
}

// pass applies the marks up to position pos in the file, where the file has selected database db.
func (t *replTrace) pass(pos int64, db int) {
	for len(t.marks) > 0 && t.marks[0].Pos <= pos {
		t.reach(place{t.marks[0].ID, t.marks[0].Offset, db})
		t.marks, t.marked = t.marks[1:], true
	}
}

// annotation takes an annotation that begins at position pos in the file.
func (t *replTrace) annotation(p aof.Position, pos int64, db int) {
	t.pass(pos, db)
	switch {
	case p.Kind == aof.PositionAt:
		t.reach(place{p.ID, p.Offset, db})
	case t.marked: // the history file vouches for all commands behind its first mark
	case p.Kind == aof.PositionVoid:
		t.id, t.kind = "", p.Kind
	default:
		t.kind = p.Kind
	}
}

// reach says that the data are at a place, and that the stream continues from there.
func (t *replTrace) reach(to place) {
	if t.id == "" || to.offset < t.offset {
		t.stream = t.stream[:0]
		t.flushs++
		t.s.beginReplTrace(to.offset)
	} else {
		t.gap(to.offset - t.offset)
	}
	t.place, t.begun, t.kind = to, true, aof.PositionAt
}

// gap fills the backlog for size bytes of the stream that the AOF does not have. It uses empty
// lines: they have as little effect as the PINGs that they replace. A replica that has already
// received some of these PINGs can continue in the middle of the empty lines.
func (t *replTrace) gap(size int64) {
	if size == 0 {
		return
	}
	t.flush()
	t.flushs++
	if memory, disk := t.s.repl.Backlog(); size > max(memory, disk) { // nothing before the gap can be kept
		to := t.offset + size
		t.s.eng.Exclusive(func() { t.s.eng.Feed.Reset(to) })
		return
	}
	blank := make([]byte, min(size, traceFlushBytes))
	for i := range blank {
		blank[i] = '\n'
	}
	for ; size > 0; size -= int64(len(blank)) {
		blank = blank[:min(size, int64(len(blank)))]
		t.s.eng.Feed.AppendControl(blank)
	}
}

// command takes a command of the file. end is where it ends in the file. within says that it is
// inside a transaction; db is the database that is selected before it.
func (t *replTrace) command(raw []byte, end int64, within bool, db int) {
	t.pass(end-int64(len(raw)), db)
	if t.kind == aof.PositionEnd {
		t.id = ""
	}
	if !t.follows() {
		return
	}
	if !within && len(t.stream) >= traceFlushBytes {
		t.flush()
	}
	t.stream = append(t.stream, raw...)
	t.offset += int64(len(raw))
}

// follows reports whether the next commands are the stream of a known replication ID.
func (t *replTrace) follows() bool { return t.id != "" && t.kind == aof.PositionAt }

// executed says which database is selected behind the last command.
func (t *replTrace) executed(db int) {
	if t.follows() {
		t.db = db
	}
}

// hold remembers the state before multi, the MULTI command that was taken last.
func (t *replTrace) hold(multi []byte) {
	t.open.place, t.open.stream, t.open.flushs = t.place, len(t.stream), t.flushs
	if t.follows() {
		t.open.stream = len(t.stream) - len(multi)
		t.open.offset -= int64(len(multi))
	}
}

// revert returns to the state before the open transaction, because the file ends before its EXEC.
func (t *replTrace) revert() {
	if t.id == "" {
		return
	}
	t.place = t.open.place
	if t.flushs == t.open.flushs {
		t.stream = t.stream[:t.open.stream]
		return
	}
	t.stream = t.stream[:0]
	t.s.eng.Exclusive(func() { t.s.eng.Feed.Reset(t.offset) })
}

// flush puts the collected bytes of the stream into the backlog.
func (t *replTrace) flush() {
	if len(t.stream) == 0 {
		return
	}
	t.s.eng.Feed.AppendRaw(t.stream, 0)
	t.stream = t.stream[:0]
	t.flushs++
	for end := time.Now().Add(traceWaitMax); !t.skipsDiskWait && t.s.repl.BehindDisk(t.s.eng.Feed.Offset()) > traceAheadMax; {
		time.Sleep(time.Millisecond) // the AOF is read faster than the stream is written to disk
		t.skipsDiskWait = time.Now().After(end)
	}
}

// beginReplTrace begins the backlog at an offset of the stream.
func (s *Store) beginReplTrace(offset int64) {
	s.repl.KeepOnDisk(false)
	s.eng.Exclusive(func() { s.eng.Feed.Reset(offset) })
	memory, _ := s.repl.Backlog()
	s.eng.Feed.SetWindow(memory)
	s.repl.KeepOnDisk(true)
}

// end reports whether the loaded data are a known state of a history. It is called when everything is loaded.
func (t *replTrace) end(failed bool) (known bool) {
	if t == nil || !t.begun {
		return false
	}
	t.flush()
	if t.id == "" || failed || t.s.eng.Feed.Offset() != t.offset {
		t.s.repl.KeepOnDisk(false)
		return false
	}
	return true
}

// endReplTrace continues the history when everything is loaded. It returns what the history file
// says if the writer can continue that file, else nil.
func (s *Store) endReplTrace(p *replay) *aof.FileHistory {
	t := p.trace
	s.AOF.tail = p.tail
	if !t.end(p.failed()) {
		if p.annotated {
			s.AOF.tail = aof.PositionVoid // else a later start, without the history file, would believe the annotations
		}
		return nil
	}
	s.AOF.tailDB = p.db
	if at := s.ks.DB(t.db); at != nil {
		s.repl.SelectDB(at)
	}
	s.eng.Exclusive(func() { s.Record(ForReplicas, true) })
	var replicas []string
	if t.past != nil {
		replicas = t.past.Replicas
	}
	s.AOF.resetReplID(s.repl.Restore(t.id, t.offset, replicas), t.offset)
	return t.past
}
