package persist

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"kvorum/data/aof"
	"kvorum/rules/repl"
)

// The AOF and the history of replication. The writer keeps the history file up to date
// (aof.HistoryWriter). When the AOF is loaded, this file tells which state of which replication
// history the data are (replTrace). The server then continues like one that started from an RDB
// file (restoring), and the part of the stream that it has read becomes its backlog.
//
//	stream   SET a 1 | PING | SET b 2 | GETACK            offsets 100, 127, 141, 168 ...
//	AOF      SET a 1 | SET b 2 |                          bytes 500, 527
//	marks    500 = 100         527 = 141       554 = 205
//
// The AOF contains the whole stream except for commands that do not concern data. Each such gap is
// followed by a mark, at the latest before the next byte of the stream is written. A change of the
// replication ID is marked too. The AOF also has two things that are not in the stream: annotation
// lines, which are not counted, and a SELECT at the beginning of a file, which stands before the
// first mark.
//
// COMPAT: repl-restart-aof: in Redis the data of an AOF have no replication ID.
//
// A1: each mark stands at the end of a command. A2: the bytes between two marks are the stream
// itself. A3: a master that restarts, however it ended, never continues under the old id, because
// replicas may have more of that history than the AOF. The old id is valid up to the offset that
// was loaded, or that a replica has given back (rules/repl/recovery.go); until then the AOF keeps it. A4:
// while a replica replaces its data by those of a master, its AOF claims no replication ID until it
// contains the new data.

// replIDSpan is a replication ID of the stream, with its first offset.
type replIDSpan struct {
	id   string // replication ID, "" if it is unknown
	from int64  // offset from which on the id is valid
}

// replIDsMax is how many changes of the replication id are kept for a writer that is behind.
const replIDsMax = 64

// MarkReplID sets the replication ID of the stream from the present offset on, "" if it is
// unknown. Any goroutine.
func (a *AOF) MarkReplID(id string) {
	for done := false; !done; {
		old := a.replIDs.Load()
		list := append(slices.Clone((*old)[max(len(*old)+1-replIDsMax, 0):]), replIDSpan{id, a.eng.Feed.Offset()})
		done = a.replIDs.CompareAndSwap(old, &list)
	}
	a.nudgeWriter()
}

// resetReplID says that the stream begins anew, with a replication ID that is valid from an offset on.
func (a *AOF) resetReplID(id string, from int64) { a.replIDs.Store(&[]replIDSpan{{id, from}}) }

// replIDAt returns the replication ID of the stream from an offset on, and the offset at which the next one begins.
func (a *AOF) replIDAt(offset int64) (mark replIDSpan, until int64) {
	until = math.MaxInt64
	for _, h := range slices.Backward(*a.replIDs.Load()) {
		if h.from <= offset {
			return h, until
		}
		until = h.from
	}
	return replIDSpan{from: -1}, until
}

// nudgeWriter makes the writer look at the stream, if there is a writer.
func (a *AOF) nudgeWriter() {
	if w := a.writer.Load(); w != nil {
		w.nudge()
	}
}

const (
	// pastEvery is the least time between two marks for gaps while nothing is written. pastSums is
	// the least time between two marks that only add a checksum.
	pastEvery = 10 * time.Millisecond
	pastSums  = time.Second
	// marksMax limits the size of the history file: with more marks it is begun anew.
	marksMax = 1 << 18
)

// aofHistory keeps the history file for a writer. Only the writer's goroutine uses it, except for
// renamed.
type aofHistory struct {
	owner      *AOF
	dir        aof.Dir                      // copy of the AOF's dir, which belongs to the maintainer
	file       *aof.HistoryWriter           // nil: no replication ID is claimed
	ident      aof.Identity                 // identity of the file that is being written
	renamed    atomic.Pointer[aof.Identity] // set by the maintainer: the new value of ident
	at         int64                        // stream offset that the marks give for the end of the AOF
	marked     time.Time                    // when the last mark was written
	quietUntil time.Time                    // no new history file before this time, unless the AOF ends
	failed     bool                         // the history file could not be written: none until the next file of the AOF
}

func (p *aofHistory) init(owner *AOF, ident aof.Identity) {
	p.owner, p.dir, p.ident = owner, owner.dir, ident
}

// resume continues the history file of an AOF that was loaded up to size, or removes it. It is
// called before the writer runs.
func (p *aofHistory) resume(w *aofWriter, past *aof.FileHistory, offset, size int64) {
	if past != nil && past.File == p.ident.File && len(w.opening) == 0 {
		var err error
		if p.file, err = p.dir.ContinueHistory(past, size); err == nil {
			p.at = offset
			p.settle()
			return
		}
	}
	if err := p.dir.DropHistory(); err != nil {
		_ = p.owner.logged(err) // the old history file does not match this AOF, so nobody will believe it
	}
	p.settle()
}

// settle makes sure that no power loss brings an older history file back, after the end of the incr file may have been cut off.
// Its checksums would make the annotations of a member look wrong. After an error they are only not believed.
func (p *aofHistory) settle() {
	switch {
	case !p.owner.positioned.Load():
		// This AOF gets no position annotations that an old history file could contradict.
	case p.file != nil:
		_ = p.file.Sync()
	default:
		_ = p.dir.FS.SyncDir(p.dir.Path(""))
	}
}

// before is called before the stream is written from the cursor on.
func (p *aofHistory) before(w *aofWriter) {
	offset := w.cursor.Offset()
	if offset != w.wholeUpTo {
		return // in the middle of a command
	}
	mark, _ := p.owner.replIDAt(offset)
	switch {
	case mark.id == "":
		p.drop()
	case p.file == nil:
		if !time.Now().Before(p.quietUntil) {
			p.begin(w.size, mark.id, offset)
		}
	case offset != p.at || mark.id != p.file.Last().ID:
		p.mark(w, mark.id, offset)
	}
}

// rest is called when everything is written. It returns after which time it must be called again, 0
// if only after the next event. now says that a mark must be written at once.
func (p *aofHistory) rest(w *aofWriter, now bool) time.Duration {
	if ident := p.renamed.Swap(nil); ident != nil {
		p.ident = *ident
		if p.file != nil && p.file.Identify(p.ident) != nil {
			p.fail()
		}
	}
	offset := w.cursor.Offset()
	mark, _ := p.owner.replIDAt(offset)
	switch {
	case mark.id == "":
		p.drop()
		return 0
	case offset != w.wholeUpTo || w.damaged || len(w.opening) > 0:
		return 0
	case p.file == nil:
		if left := time.Until(p.quietUntil); left > 0 && !now {
			return left
		}
		p.begin(w.size, mark.id, offset)
		return 0
	}
	least := pastEvery
	if offset == p.at && mark.id == p.file.Last().ID {
		if p.file.Last().Pos == w.size {
			return 0
		}
		least = pastSums
	}
	if left := time.Until(p.marked.Add(least)); left > 0 && !now {
		return left
	}
	p.mark(w, mark.id, offset)
	return 0
}

func (p *aofHistory) begin(size int64, id string, offset int64) {
	if p.failed || len(id) != repl.IDLen {
		return
	}
	var err error
	if p.file, err = p.dir.BeginHistory(uint64(time.Now().UnixNano()), p.ident, size, id, offset); err != nil {
		p.file, p.failed = nil, true
		_ = p.dir.DropHistory() // nobody believes an incomplete history file
		return
	}
	p.at, p.marked = offset, time.Now()
}

func (p *aofHistory) mark(w *aofWriter, id string, offset int64) {
	if p.file.Marks() >= marksMax {
		p.drop()
		p.begin(w.size, id, offset)
		return
	}
	if p.file.Mark(id, offset) != nil {
		p.fail()
		return
	}
	p.at, p.marked = offset, time.Now()
}

// announce is called before any bytes are appended to the AOF.
func (p *aofHistory) announce(b []byte) {
	if p.file != nil && p.file.Announce(b) != nil {
		p.fail()
	}
}

// unannounce says that the announced bytes were not written.
func (p *aofHistory) unannounce() {
	if p.file != nil {
		p.file.Unannounce()
	}
}

// fail gives up the history file until the AOF continues in another file.
func (p *aofHistory) fail() {
	p.failed = true
	p.drop()
}

// interrupt is called before something that is not in the stream is written to the AOF. A new
// history file is begun behind it, but not more often than every pastSums.
func (p *aofHistory) interrupt() {
	p.drop()
	p.quietUntil = time.Now().Add(pastSums)
}

// drop removes the history file.
func (p *aofHistory) drop() {
	if p.file == nil {
		return
	}
	_ = p.file.Close() // the file is removed anyway
	p.file = nil
	_ = p.dir.DropHistory() // if it cannot be removed it no longer matches the AOF
}

// rotate continues with the next file of the AOF, which ident describes.
func (p *aofHistory) rotate(ident aof.Identity) {
	p.drop()
	p.ident, p.failed = ident, false
}

// move continues in another directory, with a copy of the history file; if that is nil, with a new one.
func (p *aofHistory) move(dir aof.Dir, file *aof.HistoryWriter) {
	if p.file != nil {
		_ = p.file.Close() // it stays with the old files, and is compared with them if they are ever loaded
	}
	p.dir, p.file, p.failed = dir, file, false
}

// close ends the history file, because the server ends in order or the AOF is turned off. The syncer has ended already.
func (p *aofHistory) close() {
	if p.file == nil {
		return
	}
	_ = p.file.End()  // after an error the next start takes the end for a crash
	_ = p.file.Sync() // an error is harmless: after a power failure the file is compared with the AOF
	_ = p.file.Close()
	p.file = nil
}
