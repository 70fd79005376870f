package persist

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/base/logx"
	"kvorum/base/vfs"
	"kvorum/data/aof"
	"kvorum/feed"
	"kvorum/process"
)

// The writer writes the stream of effects to the newest file of the AOF. It reads the feed through a
// holding cursor.
//
//	feed ─► cursor ─► write ─► sync
//	                    │        ├ appendfsync always: at once, then the waiting replies are sent
//	                    │        └ everysec: by the syncer, so that writing continues
//	                    ├ appendfsync everysec and no: the waiting replies are sent
//	                    └ error: cut the file back to the last whole write, and try again
//	                      each second; meanwhile write commands are refused
//
// Usually the event loops do the writer's work, each at the end of a round in which it has held a
// reply; the writer's goroutine does what is left: see aofturn.go.
//
// Bytes that are not written yet wait in the window of the feed. If the disk is slow the window
// grows up to aofLagMax; then write commands are refused until half of it is written. Clients wait
// only for what they have changed themselves.
//
// W1: the bytes reach the file in the order of the stream, each byte once, whatever fails. W2: when
// the replies that wait for an effect are released, all effects up to it are written, and with
// "always" also synced. W3: with "always" the feed keeps all bytes since the last sync. After an
// error of a sync they are written again, because the system may have dropped them.

const (
	// aofLagMax is how many bytes may wait for the disk before writes are refused, and 1/aofLagShare is how much
	// of the memory they may take.
	aofLagMax   = 1 << 30
	aofLagShare = 4
	// aofLinger is the pause between two polls of the stream while effects come for which no reply waits, as on a
	// replica. Without it each of them would wake the writer's goroutine. After a round of less than aofLingerBytes the pause is
	// aofLingerLong: a round costs three context switches, and so few bytes can wait in the window.
	aofLinger      = time.Millisecond
	aofLingerLong  = 5 * time.Millisecond
	aofLingerBytes = 256 << 10
	// aofRetry is the pause after an error of writing.
	aofRetry = time.Second
	// aofSlowSync is how long a sync may take before it is counted as slow.
	aofSlowSync = 2 * time.Second
	// rotationWait is how long a rewrite waits at most for a sync before it begins.
	rotationWait = time.Second
	// errorLogInterval is the least time between two lines in the server's log about errors of
	// writing.
	errorLogInterval = 30 * time.Second
)

// The policies of appendfsync.
const (
	fsyncNo int32 = iota
	fsyncEverySec
	fsyncAlways
)

// rotation tells the writer that the stream from an offset on belongs to another file.
type rotation struct {
	at          int64  // offset in the stream
	own         uint64 // number (feed.Own.Seq) of the newest change by the replica itself that belongs to the old file
	file        vfs.File
	size        *atomic.Int64 // size of file in bytes
	ident       aof.Identity
	db          int  // database that the stream has selected there, if it is a master's
	ownComplete bool // all own changes of the old file are in aofWriter.own
}

// rotations is the queue of rotations that the writer has not reached yet, the oldest first. It may
// hold several, because rewrites do not wait for a writer whose disk is slow. Any goroutine.
type rotations struct {
	mu   sync.Mutex
	list []*rotation
}

func (q *rotations) add(r *rotation) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.list = append(q.list, r)
}

// first returns the next rotation, nil if there is none.
func (q *rotations) first() *rotation {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list) == 0 {
		return nil
	}
	return q.list[0]
}

// drop removes the first rotation, which is done.
func (q *rotations) drop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.list = q.list[1:]
}

// aofWriter is the writer of an AOF. All fields that are not atomic or channels belong to whoever has
// the turn.
type aofWriter struct {
	turn   chan struct{} // has an element while the writer's goroutine or an event loop writes (aofturn.go)
	owner  *AOF
	feed   *feed.Feed
	cursor *feed.Cursor
	anchor *feed.Cursor // with "always": makes the feed keep everything that is not synced yet

	file        vfs.File
	size        int64 // bytes of the file after the last whole write
	syncSize    int64 // size after the last sync
	unsynced    bool  // something was written since the last sync
	syncsAgain  bool  // the syncer has failed, and not been started since
	damaged     bool  // a write failed: the file may be longer than size
	syncedAt    int64 // monotonic time at which the last sync began, or the writer, in nanoseconds
	stamped     int64 // Unix time in seconds of the last timestamp annotation
	wholeUpTo   int64 // newest known offset in the stream at which a command ends
	history     aofHistory
	positions   aofPositions
	own         []feed.Own // changes that a replica made by itself and that are not written, or not synced yet
	ownDone     int        // how many of them are written
	opening     []byte     // bytes that must be written at the beginning of the file, before the stream; then empty
	openingCopy []byte     // copy of opening, in case the beginning of the file must be written again
	openingAt   int64      // size of the file before opening
	errorLogged time.Time  // when an error was last logged
	failing     bool       // the last round failed
	roundNumber uint64     // newest effect in the stream when the last round began
	roundBegan  int64      // monotonic time at which the last round began, in nanoseconds

	loops    loopWrites
	always   alwaysState
	demand   fsyncDemand
	progress writerProgress
	probe    diskProbe

	wake          chan struct{} // look at the stream again
	stop          chan struct{} // closed: write the rest and end
	done          chan struct{} // closed when the writer has ended
	rotations     rotations
	flushRequests chan chan struct{} // requests to write and sync everything, and then to close the sent channel

	lost     atomic.Bool   // the feed has dropped bytes that were not written
	written  atomic.Int64  // offset up to which the stream is written
	syncedTo atomic.Int64  // offset up to which the stream is on disk
	fileSize *atomic.Int64 // size of the file in bytes; AOF.sizes has it, too
	syncer   syncer
}

// newAOFWriter returns a writer that writes the stream from offset on to file. The feed must still
// contain this offset: no command runs meanwhile, or none has run yet.
func newAOFWriter(owner *AOF, offset int64, file vfs.File, ident aof.Identity, size int64) (*aofWriter, error) {
	w := &aofWriter{
		owner: owner, feed: owner.eng.Feed, file: file, size: size, syncSize: size, wholeUpTo: offset,
		turn: make(chan struct{}, 1), wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
		flushRequests: make(chan chan struct{}), syncedAt: owner.clock.MonoNs(), fileSize: new(atomic.Int64),
	}
	w.written.Store(offset)
	w.syncedTo.Store(offset)
	w.fileSize.Store(size)
	w.syncer.init(owner, w.nudge, w.reportSynced)
	w.history.init(owner, ident)
	return w, w.place(offset)
}

// openWith makes the file begin with a SELECT of database db. A master's stream continues without a
// SELECT, but whoever reads the file begins in database 0. A member of a group also notes the size of
// the incr file before this one; previous is -1 if there is none.
func (w *aofWriter) openWith(db int, previous int64) {
	w.openingCopy, w.openingAt = nil, 0
	if previous >= 0 && w.owner.positioned.Load() {
		w.openingCopy = aof.AppendPrevious(nil, previous)
	}
	if db > 0 {
		w.openingCopy = aof.AppendSelect(w.openingCopy, db)
	}
	w.opening = w.openingCopy
}

// reopenWith makes a file that has another database selected at its end continue with a SELECT of database db.
func (w *aofWriter) reopenWith(db int) {
	w.openingCopy, w.openingAt = aof.AppendSelect(nil, db), w.size
	w.opening = w.openingCopy
}

// place moves the cursor to an offset.
func (w *aofWriter) place(offset int64) error {
	cursor, err := w.feed.NewCursor(offset, feed.CursorOptions{Notify: w.notice, Hold: true, HoldMax: &w.owner.holdMax, SkipControl: true})
	if err != nil {
		return err
	}
	if w.cursor != nil {
		w.cursor.Close()
	}
	w.cursor = cursor
	return nil
}

// nudge makes the writer look at the stream. Any goroutine.
func (w *aofWriter) nudge() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// run is the goroutine of the writer. It writes until stop is closed.
func (w *aofWriter) run() {
	defer close(w.done)
	go w.owner.guard(w.syncer.run)
	defer w.history.close()
	defer w.syncer.end()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	w.takeTurn()
	defer func() { <-w.turn }()
	for {
		wait := w.delaySync()
		if wait == 0 {
			byLoops := w.loops.wrote
			w.loops.wrote = false
			from := w.cursor.Offset()
			again := w.round()
			wait = w.plan(again, w.cursor.Offset()-from, byLoops)
			wait = min(wait, w.probeDisk())
		}
		timer.Reset(wait)
		w.giveTurn()
		flushed, ending := w.sleep(timer)
		w.loops.wokenBy.Store(wokenByEffects)
		w.takeTurn()
		if flushed != nil {
			w.writeRest(false)
			close(flushed)
		}
		if ending {
			w.writeRest(true)
			w.close()
			return
		}
	}
}

// plan returns for how long the writer's goroutine sleeps after a round that has written some bytes and returned again. byLoops says
// that event loops have written since the round before.
func (w *aofWriter) plan(again time.Duration, bytes int64, byLoops bool) time.Duration {
	switch always := w.owner.fsyncPolicy() == fsyncAlways; {
	case again < 0 && always:
		return 0
	case again < 0:
		w.loops.wokenBy.Store(wokenByReplies)
		if bytes < aofLingerBytes {
			return aofLingerLong
		}
		return aofLinger
	case byLoops && !w.failing && (again == 0 || !always):
		return w.rest()
	case again > 0:
		return again
	}
	return time.Hour
}

// sleep waits until there is something to do for the writer's goroutine: timer has ended, somebody has called nudge,
// or wants the whole stream written (flushed is closed afterwards), or the writer is to end.
func (w *aofWriter) sleep(timer *time.Timer) (flushed chan struct{}, ending bool) {
	for {
		select {
		case <-w.wake:
		case <-timer.C:
			if w.loopsGoOn() {
				timer.Reset(loopWatch)
				continue
			}
		case flushed = <-w.flushRequests:
		case <-w.stop:
			ending = true
		}
		return flushed, ending
	}
}

// round writes and syncs what there is. It returns the time after which it must be called again: 0
// if it must wait for a wakeup, negative if effects keep coming.
func (w *aofWriter) round() (again time.Duration) {
	number, end := w.feed.Merged()
	w.roundNumber = number
	w.roundBegan = w.owner.clock.MonoNs()
	w.progress.at.Store(w.roundBegan)
	defer w.progress.at.Store(0)
	from := w.cursor.Offset()
	wrote, err := w.writeUpTo(end)
	if err == nil && !w.syncsAtOnce() {
		w.release(number)
		w.loops.short = w.owner.clock.MonoNs()-w.roundBegan < int64(loopWriteMax)
	}
	if err == nil {
		err = w.positions.rest(w)
	}
	rest := w.history.rest(w, false)
	if err == nil {
		err = w.sync(number)
	}
	if err != nil {
		w.failed(err)
		return w.owner.retry
	}
	if w.failing {
		w.failing = false
		w.owner.recovered()
	}
	if wrote || w.cursor.Offset() != from { // the cursor skips Pub/Sub messages
		return -1
	}
	if w.unsynced && w.owner.fsyncPolicy() == fsyncEverySec {
		if again = max(time.Second-time.Duration(w.roundBegan-w.syncedAt), aofLinger); rest == 0 || again < rest {
			return again
		}
	}
	return rest
}

// writeUpTo writes the stream up to offset end, which is the end of an effect, and reports whether
// there was anything to write. If it returns no error the cursor wakes the writer when more effects
// come, unless they have come already.
func (w *aofWriter) writeUpTo(end int64) (wrote bool, err error) {
	if w.damaged {
		if err := w.file.Truncate(w.size); err != nil {
			return false, err
		}
		w.damaged = false
	}
	w.own = w.feed.TakeOwn(w.own)
	for {
		if err := w.writeOpening(); err != nil {
			return wrote, err
		}
		mark, until := w.owner.replIDAt(w.cursor.Offset())
		if mark.from == w.cursor.Offset() {
			w.wholeUpTo = mark.from
		}
		limit := min(end, until) // the stream of the next replication ID must not pass for that of this one
		r := w.rotations.first()
		if r != nil && !r.ownComplete {
			// The replica may have changed data after the last TakeOwn and before the rotation. These changes belong to the
			// old file, because the snapshot for the new base file has them.
			w.own, r.ownComplete = w.feed.TakeOwn(w.own), true
		}
		if w.ownDone < len(w.own) {
			if own := &w.own[w.ownDone]; own.At > w.cursor.Offset() {
				limit = min(limit, own.At)
			} else if r == nil || own.Seq <= r.own {
				if err := w.writeOwn(own); err != nil {
					return wrote, err
				}
				wrote = true
				continue
			}
		}
		if r != nil && r.at <= w.cursor.Offset() {
			if err := w.rotate(r); err != nil {
				return wrote, err
			}
			continue
		}
		if r != nil {
			limit = min(limit, r.at)
		}
		before := w.cursor.Offset()
		b, err := w.cursor.Next()
		if err != nil {
			return wrote, err
		}
		if w.cursor.Offset() != before { // the cursor skips only whole commands
			w.wholeUpTo = w.cursor.Offset()
		}
		left := limit - w.cursor.Offset()
		if left <= 0 && limit < end { // the cursor has skipped commands, up to the next change in own, rotation or history
			continue
		}
		if len(b) == 0 || left <= 0 {
			w.wholeUpTo = w.cursor.Offset()
			w.written.Store(w.wholeUpTo)
			return wrote || len(b) > 0, nil
		}
		b = b[:min(int64(len(b)), left)]
		w.progress.owes.Store(true)
		if us := w.owner.flushSleepUs.Load(); us > 0 && !wrote {
			process.SleepThread(time.Duration(us) * time.Microsecond)
		}
		if err := w.write(b, !wrote && w.wholeUpTo == w.cursor.Offset()); err != nil {
			return wrote, err
		}
		w.cursor.Advance(len(b))
		wrote = true
	}
}

// writeOpening writes what a file must begin with, unless that is done.
func (w *aofWriter) writeOpening() error {
	if len(w.opening) == 0 {
		return nil
	}
	if err := w.putLocal(w.opening); err != nil {
		return err
	}
	w.opening = nil
	return nil
}

// putLocal appends commands that are in no stream.
func (w *aofWriter) putLocal(b []byte) error {
	if err := w.positions.local(w); err != nil {
		return err
	}
	return w.put(b)
}

// writeOwn writes a change that a replica made by itself. Such a change is in no stream, so the
// history file must be interrupted.
func (w *aofWriter) writeOwn(own *feed.Own) error {
	w.history.interrupt()
	if err := w.stamp(); err != nil {
		return err
	}
	if err := w.putLocal(own.Data); err != nil {
		return err
	}
	w.wholeUpTo = w.cursor.Offset()
	w.ownDone++
	if w.anchor == nil {
		w.forgetOwn()
	}
	return nil
}

// forgetOwn drops those changes in own that are written and need not be written again.
func (w *aofWriter) forgetOwn() {
	for i := range w.own[:w.ownDone] {
		w.feed.OwnWritten(len(w.own[i].Data))
	}
	w.own, w.ownDone = slices.Delete(w.own, 0, w.ownDone), 0
}

// stamp writes an annotation with the time, if aof-timestamp-enabled is set and the last one is at
// least a second old.
//
// COMPAT: aof-timestamps: the time when the AOF is written, not when the commands ran.
func (w *aofWriter) stamp() error {
	now := w.owner.clock.NowMs() / clock.MsPerSec
	if !w.owner.timestamps.Load() || now <= w.stamped {
		return nil
	}
	if err := w.put(aof.AppendTimestamp(nil, now)); err != nil {
		return err
	}
	w.stamped = now
	return nil
}

// write appends bytes of the stream to the file. first says that an effect begins with them, so
// that an annotation may stand before them.
func (w *aofWriter) write(b []byte, first bool) error {
	if first {
		if err := w.stamp(); err != nil {
			return err
		}
	}
	began := w.owner.clock.MonoNs()
	w.progress.at.Store(began)
	w.probe.noteWrite(began)
	if err := w.positions.before(w); err != nil {
		return err
	}
	w.history.before(w)
	err := w.put(b)
	if err == nil {
		w.positions.wrote(len(b))
	}
	w.history.at += int64(len(b))
	w.owner.noteWrite(time.Duration(w.owner.clock.MonoNs()-began), w.syncer.busy.Load())
	return err
}

// put appends bytes to the file. After an error it cuts the file back, if possible.
func (w *aofWriter) put(b []byte) error {
	w.owner.idle.wake() // the maintainer watches how long this takes
	w.damaged = true    // until the write has succeeded
	w.history.announce(b)
	n, err := w.file.Write(b)
	if err != nil {
		w.history.unannounce()
		if n > 0 && w.file.Truncate(w.size) == nil {
			w.damaged = false
		}
		return err
	}
	w.damaged = false
	w.unsynced = true
	w.size += int64(len(b))
	w.fileSize.Store(w.size)
	return nil
}

// syncsAtOnce reports whether replies wait for a sync, and not only for the write.
func (w *aofWriter) syncsAtOnce() bool {
	return w.owner.fsyncPolicy() == fsyncAlways && !w.owner.noFsyncNow()
}

// sync does what appendfsync wants. number is the number of the last effect written.
func (w *aofWriter) sync(number uint64) error {
	policy := w.owner.fsyncPolicy()
	idle := !w.syncer.busy.Load() // before failed is read, so that an fsync which fails in between does not pass for done
	if w.syncer.failed.Swap(false) {
		w.syncsAgain = true
	}
	w.unsynced = w.unsynced || w.syncsAgain // also after a rotation: only a sync of the syncer ends its error
	if w.syncsAgain && policy != fsyncEverySec {
		// The policy has changed, so the syncer will not try again and clear its error. With "always", syncNow takes over.
		w.syncsAgain = false
		w.owner.setSyncError(nil)
	}
	if w.owner.noFsyncNow() {
		return nil
	}
	switch policy {
	case fsyncAlways:
		return w.syncNow(number)
	case fsyncEverySec:
		if w.anchor != nil {
			w.dropAnchor()
		}
		if !w.unsynced && idle {
			w.reportSynced(w.cursor.Offset()) // since the last sync the cursor has only passed commands that the AOF leaves out
		}
		if idle && w.shouldFsync() {
			w.syncBeside()
		}
	default:
		if w.anchor != nil {
			w.dropAnchor()
		}
	}
	return nil
}

// syncBeside lets the syncer sync what is written, if it is not busy.
func (w *aofWriter) syncBeside() {
	if w.unsynced && !w.syncer.busy.Load() {
		w.syncer.start(w.file, w.history.file, w.cursor.Offset())
		w.demand.begunTo = w.cursor.Offset()
		w.syncsAgain = false
		w.unsynced, w.syncedAt, w.syncSize = false, w.owner.clock.MonoNs(), w.size
	}
}

// syncNow syncs the file and sends the replies that waited for it.
func (w *aofWriter) syncNow(number uint64) error {
	w.unsynced = w.unsynced || w.syncer.busy.Load() // just after a change of the policy, the last fsync of everysec may still run
	synced := w.unsynced
	if w.unsynced {
		start := time.Now()
		if err := w.file.Sync(); err != nil {
			w.rewind()
			return err
		}
		w.owner.noteLatency("aof-fsync-always", time.Since(start))
		w.unsynced, w.syncedAt, w.syncSize = false, w.owner.clock.MonoNs(), w.size
		if err := w.moveAnchor(); err != nil {
			return err
		}
	} else if w.anchor == nil {
		if err := w.moveAnchor(); err != nil {
			return err
		}
	}
	if w.positions.synced(w) {
		w.owner.repl.AcksChanged()
	}
	w.reportSynced(w.cursor.Offset())
	w.release(number)
	if synced {
		w.planSync(number)
	}
	return nil
}

// reportSynced records up to which offset the stream is on disk, and informs replication.
func (w *aofWriter) reportSynced(offset int64) {
	for {
		old := w.syncedTo.Load()
		if offset <= old {
			return
		}
		if w.syncedTo.CompareAndSwap(old, offset) {
			break
		}
	}
	w.owner.repl.AcksChanged()
}

// moveAnchor makes the feed keep everything from the cursor's offset on (W3).
func (w *aofWriter) moveAnchor() (err error) {
	if w.anchor != nil {
		err = w.anchor.MoveTo(w.cursor.Offset())
	} else {
		w.anchor, err = w.feed.NewCursor(w.cursor.Offset(), feed.CursorOptions{Hold: true, HoldMax: &w.owner.holdMax})
	}
	if err == nil {
		w.forgetOwn()
	}
	return err
}

func (w *aofWriter) dropAnchor() {
	w.forgetOwn()
	if w.anchor != nil {
		w.anchor.Close()
		w.anchor = nil
	}
}

// rewind goes back to the last successful sync after a sync has failed: the system may have lost
// later bytes, and does not report that again.
func (w *aofWriter) rewind() {
	if w.anchor == nil || w.place(w.anchor.Offset()) != nil {
		return
	}
	w.size, w.damaged, w.ownDone = w.syncSize, true, 0
	w.wholeUpTo = w.anchor.Offset()
	w.fileSize.Store(w.size)
	w.history.drop()
	w.history.settle()
	w.positions.restart(w, true)
	if w.size == w.openingAt {
		w.opening = w.openingCopy
	}
}

// syncBeforeRotation syncs most of the file while replies go on. The sync of a rotation, for which replies wait, is
// short then. It gives up after rotationWait, and at once if the disk hangs.
func (w *aofWriter) syncBeforeRotation() {
	if w.owner.fsyncPolicy() == fsyncAlways {
		return
	}
	for begun, asked := time.Now(), false; time.Since(begun) < rotationWait; time.Sleep(time.Millisecond) {
		if !asked && w.tryTurn() {
			asked = !w.syncer.busy.Load()
			w.syncBeside()
			w.giveTurn()
		}
		if asked && !w.syncer.busy.Load() || !asked && time.Since(begun) > rotationWait/100 {
			return
		}
	}
}

// rotate continues with another file, because the present file has everything that belongs to it.
// The present file is synced first, whatever appendfsync says: once the next file has data, a
// missing end of this file would look like damage.
func (w *aofWriter) rotate(r *rotation) error {
	if err := w.file.Sync(); err != nil {
		w.rewind()
		return err
	}
	if w.anchor != nil {
		if err := w.moveAnchor(); err != nil {
			return err
		}
	}
	w.syncer.finish(w.file)
	w.openWith(r.db, w.size)
	w.file, w.fileSize, w.size, w.syncSize = r.file, r.size, 0, 0
	w.wholeUpTo = w.cursor.Offset()
	w.history.rotate(r.ident)
	w.positions.restart(w, false)
	w.unsynced, w.syncedAt = false, w.owner.clock.MonoNs()
	w.rotations.drop()
	return nil
}

// failed records an error of a write or a sync.
func (w *aofWriter) failed(err error) {
	w.failing = true
	if errors.Is(err, feed.ErrGone) || w.cursor.Gone() { // a round that fails to truncate or to rotate never gets to the cursor
		w.lost.Store(true)
		w.owner.incomplete.Store(true)
		w.owner.idle.wake()
		return // the error that has led to this is recorded
	}
	if now := time.Now(); now.Sub(w.errorLogged) > errorLogInterval {
		w.errorLogged = now
		w.owner.log.Warningf("Error writing to the AOF file: %s", logx.Reason(err))
	}
	w.owner.setError(err)
}

// writeRest writes and syncs the whole stream. It records errors and does not try again. last says that the writer ends.
func (w *aofWriter) writeRest(last bool) {
	defer w.progress.at.Store(0)
	w.feed.Merge()
	number, end := w.feed.Merged()
	_, err := w.writeUpTo(end)
	if err == nil {
		err = w.positions.rest(w)
	}
	if err == nil && last {
		err = w.positions.end(w)
	}
	if err == nil {
		w.history.rest(w, true)
	}
	if err == nil && w.unsynced {
		if err = w.file.Sync(); err != nil {
			w.owner.log.Warningf("Fail to fsync the AOF file: %s", logx.Reason(err))
			w.rewind()
		}
	}
	if err != nil {
		w.failed(err)
		return
	}
	w.unsynced, w.syncedAt, w.syncSize = false, w.owner.clock.MonoNs(), w.size
	if w.anchor != nil {
		if err := w.moveAnchor(); err != nil {
			w.failed(err)
			return
		}
	}
	w.release(number)
}

// release sends the replies that wait for effects up to the given number.
func (w *aofWriter) release(number uint64) {
	w.progress.owes.Store(false)
	w.progress.releasedTo.Store(w.cursor.Offset())
	w.owner.replies.ReleaseReplies(number)
}

func (w *aofWriter) close() {
	w.loops.short = false // an event loop may still know this writer
	w.cursor.Close()
	w.dropAnchor()
	for r := w.rotations.first(); r != nil; r = w.rotations.first() {
		_ = r.file.Close() // nothing was written to the file
		w.rotations.drop()
	}
	w.syncer.finish(w.file) // which may still be at work on it
}

// flush returns when everything up to now is written and synced, or an error was recorded. The
// writer itself must not call it.
func (w *aofWriter) flush() {
	b := make(chan struct{})
	select {
	case w.flushRequests <- b:
		<-b
	case <-w.done:
	}
}

// end makes the writer write the rest, and waits until it has ended.
func (w *aofWriter) end() {
	close(w.stop)
	<-w.done
}

// lag returns how many bytes still have to be written.
func (w *aofWriter) lag() int64 {
	return max(w.feed.Offset()-w.written.Load(), 0) + w.feed.OwnBytes()
}
