package repl

import (
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"kvorum/base/logx"
	"kvorum/config"
	"kvorum/feed"
)

// The stream on disk. It extends the backlog in memory, for replicas that were away while much of
// the stream passed (repl-backlog-disk-size), and for replicas that are being sent a snapshot and
// will need everything that happens meanwhile. A goroutine, the writer, follows the stream and
// writes it to segments, which are temporary files. A replica that needs bytes which memory no
// longer has gets them from the segments, until it can continue in memory.
//
//	| segment | segment | segment.. |           files
//	                         ^at    | page | page.. |   memory, repl-backlog-size
//
// Without repl-backlog-disk-size there is a writer only while somebody holds the stream
// (streamHold). This writer stays as far behind the end of the stream as the backlog in memory
// reaches back anyway. So a short synchronization writes no file.
//
// F1: the files reach at least to the beginning of the feed's window, because the writer's cursor
// keeps the rest in memory. F2: there is no gap between segments. F3: the held stream is in files
// or in memory until its hold is released or lost. F4: only the writer closes files, because
// freeing a large file takes time. F5: if there is space, the files reach back as far as memory
// does, so that a stream which waits in memory for a replica can continue to wait on disk.
//
// The files never take more of the disk than they leave free, because the AOF and saves need it,
// too. If there is not enough space, the bytes that only repl-backlog-disk-size keeps are dropped
// first. If the disk has no space, fails, or is slower than the stream for a long time, the held
// stream stays in memory: as much as may wait there for replicas (client-output-buffer-limit), but
// at least streamLagMax. Beyond that, the holds that need the oldest file are lost, which may make
// space. If there is no such hold, all files are dropped. A replica that needed them gets a full
// synchronization, and no other client notices.

const (
	// streamSegments is the least number of segments of a full backlog on disk: one of them is
	// dropped at a time.
	streamSegments = 16
	segmentMin     = 1 << 20  // smallest size of a full segment, in bytes
	segmentMax     = 64 << 20 // largest size of a segment of the backlog
	segmentHeld    = 16 << 20 // size of a segment if there is no backlog on disk but only holds
	// segmentsMax limits the number of open files: if more bytes are held, the segments become
	// larger.
	segmentsMax = 64
	// streamLagMax is how many bytes of the stream may always wait in memory for the disk.
	streamLagMax = 64 << 20
	// heldInMemory is the least number of held bytes that stay in memory.
	heldInMemory = 1 << 20
	// pollInterval is the time between two polls of the stream while the writer stays behind on
	// purpose.
	pollInterval = 10 * time.Millisecond
	// gatherBytes is how much the writer writes at once. Less waits for one pollInterval, so that a
	// stream of single commands does not cost a wakeup and a write each.
	gatherBytes = 64 << 10
	// diskRest is how long a disk that has failed is not used.
	diskRest = time.Second
	// warnEvery is the least time between two lines in the log about such a disk.
	warnEvery = 30 * time.Second
)

var (
	errStreamGone = errors.New("node: that part of the stream is not on disk")
	errNoSpace    = errors.New("the replication stream already uses as much disk space as remains free")
)

// COMPAT: repl-backlog-disk: Redis has its backlog only in memory.

// spool is a temporary file, which Close removes: a persist.Spool.
type spool interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
}

// streamFile is the stream on disk. Any goroutine may call its methods, even event loops: except
// for setLimit and end, none waits for the disk.
type streamFile struct {
	r      *Node
	create func() (spool, error)
	free   func(spool) (int64, error) // free bytes on the disk of a file

	mu       sync.RWMutex // guards the following fields; it is locked before the feed's lock
	limit    int64        // repl-backlog-disk-size: bytes to keep without a hold, if there is space
	capacity int64        // bytes that the files may take, as of the last write
	lagMax   int64        // bytes that may wait in memory for the disk: streamLagMax except in tests
	holds    []*streamHold
	writer   *streamWriter // nil: the stream is not written, and there are no segments
	at       int64         // offset up to which the writer has written the stream
	segments []*segment
	warnedAt time.Time // when a failure was last logged
	ended    bool      // the server is about to stop
}

// segment is a file that contains the stream from an offset on.
type segment struct {
	from, size int64
	f          spool
}

func (g *segment) end() int64 { return g.from + g.size }

// streamHold keeps the stream from an offset on available, in files or in memory.
type streamHold struct {
	d           *streamFile
	from        int64  // guarded by d.mu, as the following fields are
	awayUntilMs int64  // monotonic milliseconds at which the hold ends because its replica is absent; 0: it does not end
	name        string // name of the replica, "" for a snapshot
	lost        bool   // the stream is not kept any more
}

// streamWriter is the goroutine that writes the stream to disk, with the cursor that it reads from.
type streamWriter struct {
	d       *streamFile
	from    int64 // offset for which prepare was called
	cursor  *feed.Cursor
	more    chan struct{} // the stream has more, or files must be closed
	stop    chan struct{} // closed: the goroutine must end
	done    chan struct{} // closed when the goroutine has ended
	dropped []*segment    // segments to close; guarded by d.mu
}

// prepare returns a writer that does not run yet. Its cursor keeps the stream from offset from on
// in memory, and earlier bytes that are still there. The caller passes the writer to hold, or
// closes the cursor. prepare may be called with exclusive access to the data.
func (d *streamFile) prepare(from int64) (*streamWriter, error) {
	w := &streamWriter{d: d, from: from, more: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	stream, opt := d.r.eng.Feed, feed.CursorOptions{Hold: true, Notify: w.wake}
	var err error
	if w.cursor, err = stream.NewCursor(min(from, stream.Stats().Start), opt); err != nil {
		w.cursor, err = stream.NewCursor(from, opt) // memory has dropped the earlier bytes meanwhile
	}
	return w, err
}

// wake makes the writer look at the stream, and close files. Any goroutine.
func (w *streamWriter) wake() {
	select {
	case w.more <- struct{}{}:
	default:
	}
}

// beginLocked starts a writer.
func (d *streamFile) beginLocked(w *streamWriter) {
	d.writer, d.at = w, w.cursor.Offset()
	go d.r.guard(w.follow)
}

// freeOf returns the function that returns the free bytes on the disk of a file.
func (d *streamFile) freeOf() func(spool) (int64, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.free
}

// setLimit sets how many bytes are kept without a hold; 0: none. Only one goroutine at a time may
// call it.
func (d *streamFile) setLimit(bytes int64) {
	d.mu.Lock()
	d.limit = bytes
	d.resumeLocked()
	w := d.idleLocked()
	if d.writer != nil {
		d.writer.wake() // the writer may now have to stay behind, or must catch up
	}
	d.mu.Unlock()
	if w != nil {
		<-w.done
	}
}

// resumeLocked starts a writer at the end of the stream if there is a limit but no writer.
func (d *streamFile) resumeLocked() {
	if d.limit == 0 || d.writer != nil || d.ended {
		return
	}
	for {
		if w, err := d.prepare(d.r.eng.Feed.Offset()); err == nil {
			d.beginLocked(w)
			return
		} // the stream was reset between the two calls: try again
	}
}

// resume is resumeLocked for a timer.
func (d *streamFile) resume() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.resumeLocked()
}

// hold keeps the stream from the offset on for which w was prepared. name is the name of the
// replica, "" for a snapshot. w must not be used afterwards. Error: feed.ErrGone.
func (d *streamFile) hold(w *streamWriter, name string) (*streamHold, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.ended || d.writer != nil && w.from < d.reachLocked():
		w.cursor.Close()
		return nil, feed.ErrGone
	case d.writer == nil:
		d.beginLocked(w)
	default:
		w.cursor.Close()
	}
	h := &streamHold{d: d, from: w.from, name: name}
	d.holds = append(d.holds, h)
	return h, nil
}

// reachLocked returns the offset at which the stream begins that is in files, or in memory for the
// writer.
func (d *streamFile) reachLocked() int64 {
	if len(d.segments) > 0 {
		return d.segments[0].from
	}
	return d.at
}

// share returns another hold of the same part of the stream, for a replica. Error: feed.ErrGone.
func (h *streamHold) share(name string) (*streamHold, error) {
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	if h.lost {
		return nil, feed.ErrGone
	}
	other := &streamHold{d: h.d, from: h.from, name: name}
	h.d.holds = append(h.d.holds, other)
	return other, nil
}

// advance releases the stream before an offset.
func (h *streamHold) advance(to int64) {
	h.d.mu.Lock()
	h.from = max(h.from, to)
	h.d.trimLocked()
	h.d.mu.Unlock()
}

// release releases the whole hold. It does nothing if h is nil or released already.
func (h *streamHold) release() {
	if h == nil {
		return
	}
	h.d.mu.Lock()
	defer h.d.mu.Unlock()
	h.d.releaseLocked(h)
}

func (d *streamFile) releaseLocked(h *streamHold) {
	if i := slices.Index(d.holds, h); i >= 0 {
		d.holds = slices.Delete(d.holds, i, i+1)
		d.trimLocked()
		d.idleLocked()
	}
	h.lost = true
}

// isLost reports whether the held stream could not be kept.
func (h *streamHold) isLost() bool {
	h.d.mu.RLock()
	defer h.d.mu.RUnlock()
	return h.lost
}

// start returns the offset at which the backlog on disk begins; ok is false if there is no such
// backlog.
func (d *streamFile) start() (offset int64, ok bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.limit == 0 || len(d.segments) == 0 {
		return 0, false
	}
	return d.segments[0].from, true
}

// bytes returns how many bytes of the stream are in files.
func (d *streamFile) bytes() int64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.at - d.reachLocked()
}

// behind returns how many bytes before offset end are not on disk yet, 0 if there is no backlog on
// disk.
func (d *streamFile) behind(end int64) int64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.limit > 0 && d.writer != nil {
		return end - d.at
	}
	return 0
}

// read reads the stream from an offset on. It reads less than len(b) if a segment ends before.
func (d *streamFile) read(b []byte, at int64) (int, error) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for _, g := range d.segments {
		if at >= g.from && at < g.end() {
			return g.f.ReadAt(b[:min(int64(len(b)), g.end()-at)], at-g.from)
		}
	}
	return 0, errStreamGone
}

// heldLocked returns the smallest offset that any hold needs, or the writer's offset if this is
// smaller.
func (d *streamFile) heldLocked() int64 {
	least := d.at
	for _, h := range d.holds {
		least = min(least, h.from)
	}
	return least
}

// trimLocked drops the oldest segments that are not needed.
func (d *streamFile) trimLocked() {
	if len(d.segments) == 0 {
		return
	}
	least := min(d.at-d.limit, d.heldLocked())
	if len(d.segments) == 1 || d.segments[0].end() > least {
		return
	}
	least = min(least, d.r.eng.Feed.Stats().Start) // F5
	n := 0
	for n < len(d.segments)-1 && d.segments[n].end() <= least {
		n++
	}
	if n > 0 {
		d.dropLocked(n)
	}
}

// dropLocked removes the n oldest segments and lets the writer close them.
func (d *streamFile) dropLocked(n int) {
	d.writer.dropped = append(d.writer.dropped, d.segments[:n]...)
	d.segments = slices.Delete(d.segments, 0, n)
	d.writer.wake()
}

// idleLocked ends the writer if there is nothing to keep. It then returns this writer, else nil.
func (d *streamFile) idleLocked() *streamWriter {
	if d.writer == nil || !d.ended && (d.limit > 0 || len(d.holds) > 0) {
		return nil
	}
	return d.dropAllLocked()
}

// dropAllLocked drops everything on disk. All holds are lost. It returns the writer, which is
// ending.
func (d *streamFile) dropAllLocked() *streamWriter {
	w := d.writer
	d.dropLocked(len(d.segments))
	d.writer = nil
	close(w.stop)
	for _, h := range d.holds {
		h.lost = true
	}
	d.holds = nil
	return w
}

// clear drops everything, because another stream follows.
func (d *streamFile) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writer != nil {
		d.dropAllLocked()
		d.resumeLocked()
	}
}

// end drops everything for good.
func (d *streamFile) end() {
	d.mu.Lock()
	d.ended = true
	var w *streamWriter
	if d.writer != nil {
		w = d.dropAllLocked()
	}
	d.mu.Unlock()
	if w != nil {
		<-w.done
	}
}

// follow is the goroutine of the writer.
func (w *streamWriter) follow() {
	defer close(w.done)
	err := w.copy()
	w.cursor.Close()
	w.d.failed(w, err)
	w.closeDropped()
}

// failed drops what a writer has written if the writer ended with an error. Without an error the
// writer was told to stop.
func (d *streamFile) failed(w *streamWriter, err error) {
	if err == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writer != w {
		return
	}
	d.dropAllLocked()
	if errors.Is(err, feed.ErrGone) {
		d.resumeLocked()
		return
	}
	if time.Since(d.warnedAt) >= warnEvery {
		d.warnedAt = time.Now()
		d.r.log.Warningf("Can't keep the replication stream on disk, discarding what was stored there: %s", logx.Reason(err))
	}
	time.AfterFunc(diskRest, d.resume) // the disk may work again later
}

var errDiskSlow = errors.New("the disk is too slow for the replication stream")

// copy writes to disk what the cursor reads. It returns nil when the writer is told to stop.
func (w *streamWriter) copy() error {
	failing, gathered := error(nil), false
	// least is the smallest lag since the writer began, or since the disk worked again. This lag
	// does not count as late, because it is not the fault of the disk.
	least := w.cursor.Lag()
	for {
		w.closeDropped()
		b, err := w.cursor.Next()
		if err != nil {
			return err
		}
		lag := w.cursor.Lag()
		least = min(least, lag)
		behind, lagMax, held := w.d.bounds()
		late := lagMax > 0 && lag > max(behind, least)+lagMax
		rest := time.Duration(0)
		switch {
		case late && failing == nil:
			return errDiskSlow
		case len(b) == 0 && behind == 0:
			rest = -1
		case lag <= behind:
			rest = pollInterval
		case lag < gatherBytes && !gathered:
			rest, gathered = pollInterval, true
		default:
			gathered = false
			if err = w.write(b); err == nil {
				if failing != nil {
					failing, least = nil, lag
				}
				break
			}
			if (late || !held) && w.d.releaseFurthestBehind(err) {
				break
			}
			if late || !held {
				return err
			}
			if failing == nil {
				w.d.r.log.Warningf("Can't write the replication stream to disk, keeping it in memory until writes succeed: %s", logx.Reason(err))
			}
			failing, rest = err, diskRest
		}
		if !w.rest(rest) {
			return nil
		}
	}
}

// releaseFurthestBehind releases the holds that need the oldest held segment, and reports whether
// there are any.
func (d *streamFile) releaseFurthestBehind(why error) bool {
	end := d.r.eng.Feed.Offset()
	d.mu.Lock()
	least := d.heldLocked()
	i := slices.IndexFunc(d.segments, func(g *segment) bool { return g.end() > least })
	if i < 0 {
		d.mu.Unlock()
		return false
	}
	var gone []*streamHold
	for edge, holds := d.segments[i].end(), slices.Clone(d.holds); len(holds) > 0; holds = holds[1:] {
		if h := holds[0]; h.from < edge {
			gone = append(gone, h)
			d.releaseLocked(h)
		}
	}
	d.mu.Unlock()
	for _, h := range gone {
		if h.name != "" {
			d.r.log.Warningf("Disconnecting replica %s: no room to buffer its replication lag of %d bytes: %s", h.name, end-h.from, logx.Reason(why))
		}
	}
	return true
}

// bounds returns how many bytes the writer stays behind the end of the stream on purpose, how many
// more bytes may wait for the disk (0: any number), and whether the stream is held by a present
// replica or a snapshot.
func (d *streamFile) bounds() (behind, lagMax int64, held bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.limit == 0 {
		behind = max(d.r.settings.Load().backlog, heldInMemory) + reachSlack
	}
	if !slices.ContainsFunc(d.holds, func(h *streamHold) bool { return h.awayUntilMs == 0 }) {
		return behind, d.lagMax, false // there are no holds, or only those of absent replicas
	}
	if lagMax = int64(d.r.front.OutputLimit(config.ClassReplica).HardBytes); lagMax > 0 {
		lagMax = max(lagMax, d.lagMax)
	}
	return behind, lagMax, true
}

// rest waits for the time d, or until the stream has more; a negative d means no time limit. It
// reports false if the writer must stop.
func (w *streamWriter) rest(d time.Duration) bool {
	var timer <-chan time.Time
	switch {
	case d == 0:
		select {
		case <-w.stop:
			return false
		default:
			return true
		}
	case d > 0:
		timer = time.After(d)
	}
	select {
	case <-w.stop:
		return false
	case <-timer:
	case <-w.more:
	}
	return true
}

// closeDropped closes the segments that have been dropped.
func (w *streamWriter) closeDropped() {
	w.d.mu.Lock()
	dead := w.dropped
	w.dropped = nil
	w.d.mu.Unlock()
	for _, g := range dead {
		g.f.Close()
	}
}

// write writes the bytes at the cursor to the last segment, or to a new one if the last one is
// full. It then drops segments that are not needed any more.
func (w *streamWriter) write(b []byte) error {
	d, at := w.d, w.cursor.Offset()
	d.mu.RLock()
	create, free := d.create, d.free
	size := segmentSize(d.limit, d.capacity, d.at-d.reachLocked())
	var last *segment
	if n := len(d.segments); d.writer == w && n > 0 && d.segments[n-1].size < size {
		last = d.segments[n-1]
	}
	d.mu.RUnlock()
	if last == nil {
		f, err := create()
		if err != nil {
			return err
		}
		last = &segment{from: at, f: f}
	}
	var err error
	// If the free space is unknown, the write itself fails when the disk is full.
	if freeBytes, unknown := free(last.f); unknown == nil {
		err = d.reserve(freeBytes, int64(len(b)))
	}
	if err == nil {
		_, err = last.f.WriteAt(b, last.size)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writer != w || err != nil {
		if last.size == 0 && !slices.Contains(d.segments, last) {
			w.dropped = append(w.dropped, last)
		}
		return err
	}
	if last.size == 0 {
		d.segments = append(d.segments, last)
	}
	last.size += int64(len(b))
	w.cursor.Advance(len(b))
	d.at = w.cursor.Offset()
	d.trimLocked()
	return nil
}

// reserve ensures that the files, with more bytes added, take no more of the disk than they leave
// free: it drops segments without a hold. Error: errNoSpace.
func (d *streamFile) reserve(free, more int64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = (d.at - d.reachLocked() + free) / 2
	held, n := d.heldLocked(), 0
	for n < len(d.segments)-1 && d.segments[n].end() <= held && d.at-d.segments[n].from+more > d.capacity {
		n++
	}
	if n > 0 {
		d.dropLocked(n)
	}
	if d.at-d.reachLocked()+more > d.capacity {
		return errNoSpace
	}
	return nil
}

// segmentSize returns how large a segment may become. limit is the size of the backlog on disk (0:
// there is none), capacity is how many bytes all files may take, and taken is how many they take now.
func segmentSize(limit, capacity, taken int64) int64 {
	size := int64(segmentHeld)
	if limit > 0 {
		size = min(limit/streamSegments, segmentMax)
	}
	return max(min(size, capacity/streamSegments), segmentMin, taken/segmentsMax)
}
