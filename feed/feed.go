package feed

import (
	"encoding/binary"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"kvorum/base/capability"
	"kvorum/internal/invariants"
	"kvorum/resp"
)

const (
	// sliceSize is how many bytes of stream are merged in one hold of the
	// mutex, so that readers wait for microseconds only.
	sliceSize = 64 << 10

	// combineRounds is how many slices one goroutine merges for others, whose flushes found the
	// mutex held, before it leaves the rest to the sequencer.
	combineRounds = 4

	// notifyFew is how many cursors can be woken without an allocation.
	notifyFew = 8

	noDB = -1 // the next effect must be preceded by a SELECT
)

var (
	multiCommand = resp.AppendCommandStrings(nil, "MULTI")
	execCommand  = resp.AppendCommandStrings(nil, "EXEC")
	selectName   = []byte("SELECT")
)

// Feed is the stream, its window and the rings that lead to it.
type Feed struct {
	enabled atomic.Bool
	_       [63]byte      // keeps counter on a cache line of its own
	counter atomic.Uint64 // the last number taken by an effect
	_       [56]byte

	flushSkipped atomic.Bool   // a worker found mu locked and left its effects unmerged
	sleeping     atomic.Bool   // the sequencer waits for wakeup
	overruns     atomic.Uint64 // times that Throttle gave up
	wakeup       chan struct{}
	diverts      atomic.Bool  // effects of rings are own changes of a replica: see ownchanges.go
	ownBytes     atomic.Int64 // size of the own changes that are not written yet
	// dropsMessages: Ring.AppendControl does nothing, as no replica reads the stream yet.
	dropsMessages atomic.Bool
	_             [20]byte

	mergedTo   atomic.Uint64 // number of the newest merged effect, readable without mu; set once per slice
	recentEnd  atomic.Int64  // see RecentOffset
	mu         sync.Mutex
	rings      []*Ring
	lastRing   int    // ring that held the newest merged effect; it probably holds the next one too
	nextNumber uint64 // number of the next effect to merge
	streamDB   int    // database that the stream has selected, or noDB
	lastDB     int    // database of the newest effect, or noDB if raw bytes of a master came last
	win        window
	own        own
	selectBuf  []byte // room to encode a SELECT in

	_     [64]byte // writers read needs without mu
	needs [capability.Count]need
}

// New returns a disabled feed whose stream begins at offset and whose window
// keeps the last windowBytes.
func New(offset int64, windowBytes int64) *Feed {
	f := &Feed{nextNumber: 1, streamDB: noDB, lastDB: noDB, wakeup: make(chan struct{}, 1)}
	f.win.init(offset, windowBytes)
	f.recentEnd.Store(offset)
	return f
}

// NewRing returns a ring for the calling goroutine, or for the one it is
// handed to before its first use. It takes memory with its first effect.
func (f *Feed) NewRing() *Ring {
	r := &Ring{f: f}
	f.mu.Lock()
	f.rings = append(f.rings, r)
	f.mu.Unlock()
	return r
}

// Enabled reports whether effects are taken.
//
//kvorum:inline
func (f *Feed) Enabled() bool { return f.enabled.Load() }

// DropMessages says whether to leave out messages, which Ring.AppendControl adds. A server that was started
// as a master does so until a replica gets the stream: it can then still go on with the stream of a server that has taken
// over meanwhile, because both streams end with the same change.
func (f *Feed) DropMessages(on bool) { f.dropsMessages.Store(on) }

// DropsMessages reports what DropMessages was told last.
func (f *Feed) DropsMessages() bool { return f.dropsMessages.Load() }

// Enable starts taking effects. Exclusive (gate): the stream gets every command after the call and
// none before it. The first effect is preceded by SELECT.
func (f *Feed) Enable() {
	f.Cut()
	f.enabled.Store(true)
}

// Disable stops taking effects; those taken are in the stream when it returns.
// Exclusive (gate).
func (f *Feed) Disable() {
	f.Cut()
	f.enabled.Store(false)
}

// Cut returns the offset after the last effect: the place of a snapshot. The next effect is
// preceded by SELECT, so that a reader can begin here. Exclusive (gate): nobody is between taking a
// number and publishing it.
//
// COMPAT: repl-select: a SELECT follows every snapshot, whoever has asked for it.
func (f *Feed) Cut() int64 {
	f.Merge()
	f.mu.Lock()
	defer f.unlock()
	if taken := f.counter.Load(); f.nextNumber != taken+1 {
		invariants.Fail("feed: cut while effects are under way: merged up to %d of %d", f.nextNumber-1, taken)
	}
	f.streamDB = noDB
	return f.win.end
}

// Reset empties the window and lets the stream go on at offset, as after taking over another
// master's stream. All cursors get ErrGone. Exclusive (gate).
func (f *Feed) Reset(offset int64) {
	f.Cut()
	f.mu.Lock()
	f.lastDB = noDB
	f.win.reset(offset)
	for c := range f.needs {
		f.needs[c].upTo = 0
	}
	f.unlock()
}

// SetWindow changes how many bytes of the stream are kept.
func (f *Feed) SetWindow(windowBytes int64) {
	f.mu.Lock()
	f.win.keep = windowBytes
	f.win.evict()
	f.unlock()
}

// AppendRaw adds bytes that are stream already, as a replica does with what its master sends. They
// come after all effects merged so far. The next effect is preceded by SELECT. data is copied.
// selected is the database that the stream has selected after data. On a replica that also changes
// data by itself, the caller holds the locks of the keys that the commands in data have changed.
func (f *Feed) AppendRaw(data []byte, selected int) {
	f.settleOwn()
	f.mu.Lock()
	f.streamDB, f.lastDB, f.own.db = noDB, noDB, selected
	f.win.write(data)
	f.win.wake(unnumbered)
	f.unlock()
}

// AppendControl adds a command between master and replicas (PING, REPLCONF
// GETACK), which concerns no data and which cursors may skip.
func (f *Feed) AppendControl(data []byte) {
	f.mu.Lock()
	f.win.writeControl(data)
	f.win.wake(unnumbered)
	f.unlock()
}

// Offset returns the end of the stream: the bytes merged so far, plus the
// offset it began at.
func (f *Feed) Offset() int64 {
	_, offset := f.Merged()
	return offset
}

// RecentOffset is Offset without the mutex: it does not include a merge that is under way.
func (f *Feed) RecentOffset() int64 { return f.recentEnd.Load() }

// Selected returns the database that the stream has selected at its end. It is -1 after AppendRaw:
// only the caller of AppendRaw knows the database then.
func (f *Feed) Selected() int {
	f.mu.Lock()
	defer f.unlock()
	return f.lastDB
}

// Taken returns the last number taken by an effect. An effect with a higher number happened later.
func (f *Feed) Taken() uint64 { return f.counter.Load() }

// Merged tells how far the stream is: all effects numbered up to number end at
// offset or before. With Ring.Last it answers "is my write in the stream".
func (f *Feed) Merged() (number uint64, offset int64) {
	f.mu.Lock()
	number, offset = f.nextNumber-1, f.win.end
	f.unlock()
	return number, offset
}

// Settle merges, and returns an offset that lies at or behind the end of every effect taken before
// the call. Where another goroutine has taken a number and not published its effect yet, Settle
// waits for it: some instructions.
func (f *Feed) Settle() int64 {
	for taken := f.Taken(); ; runtime.Gosched() {
		f.Merge()
		if number, offset := f.Merged(); number >= taken {
			return offset
		}
	}
}

// Stats is a reading of a Feed. Sizes are bytes.
type Stats struct {
	Start, End  int64  // offsets of the window
	WindowBytes int64  // memory of the window
	RingBytes   int64  // records published and not merged
	Effects     uint64 // numbers merged
	Overruns    uint64 // times Throttle gave up
	Cursors     int
}

// Stats returns a reading.
func (f *Feed) Stats() Stats {
	f.mu.Lock()
	s := Stats{
		Start: f.win.start, End: f.win.end, WindowBytes: f.win.memory(),
		Effects: f.nextNumber - 1, Overruns: f.overruns.Load(), Cursors: len(f.win.cursors),
	}
	for _, r := range f.rings {
		s.RingBytes += r.waiting()
	}
	f.unlock()
	return s
}

// Merge merges all effects that are published when it is called, and perhaps later ones.
func (f *Feed) Merge() {
	target := f.counter.Load()
	for more := true; more; {
		f.mu.Lock()
		more = f.mergeSlice() && f.nextNumber <= target
		f.unlock()
	}
}

// Run is the sequencer: it merges what flushes leave over, until stop is closed; then it merges the
// rest and returns. One goroutine, started by the owner.
func (f *Feed) Run(stop <-chan struct{}) {
	for {
		f.Merge()
		// The flag first, then a last check: a flush that this check misses finds the flag set and
		// wakes the sequencer.
		f.sleeping.Store(true)
		if f.flushSkipped.Load() {
			f.sleeping.Store(false)
			continue
		}
		select {
		case <-f.wakeup:
		case <-stop:
			f.sleeping.Store(false)
			f.Merge()
			return
		}
	}
}

// flush merges one slice unless another goroutine holds the mutex. That goroutine looks at
// flushSkipped after it has unlocked the mutex, and then merges for this one. If it had unlocked
// the mutex before flushSkipped was set, the second try to lock succeeds.
func (f *Feed) flush() {
	if !f.mu.TryLock() {
		f.flushSkipped.Store(true)
		if !f.mu.TryLock() {
			return
		}
	}
	f.mergeSlice()
	f.unlock()
}

// unlock releases the mutex and wakes the cursors that now have something to read. It also merges,
// for a few rounds, what was published by goroutines that found the mutex held; the sequencer
// merges what is left then.
func (f *Feed) unlock() {
	for round := 0; ; round++ {
		if f.recentEnd.Load() != f.win.end {
			f.recentEnd.Store(f.win.end)
		}
		if len(f.win.notify) > 0 {
			f.unlockAndNotify()
		} else {
			f.mu.Unlock()
		}
		if !f.flushSkipped.Load() {
			return
		}
		if round == combineRounds {
			break
		}
		if !f.mu.TryLock() {
			return
		}
		f.mergeSlice()
	}
	if f.sleeping.Load() && f.sleeping.CompareAndSwap(true, false) {
		select {
		case f.wakeup <- struct{}{}:
		default: // the channel holds a wakeup already
		}
	}
}

// unlockAndNotify releases the mutex and then calls the Notify functions.
func (f *Feed) unlockAndNotify() {
	var few [notifyFew]func()
	wake := append(few[:0], f.win.notify...)
	clear(f.win.notify)
	f.win.notify = f.win.notify[:0]
	f.mu.Unlock()
	for _, fn := range wake {
		fn()
	}
}

// mergeSlice merges published effects in the order of their numbers and reports
// whether it stopped because the slice is full. Under mu.
func (f *Feed) mergeSlice() (more bool) {
	if f.flushSkipped.Load() {
		f.flushSkipped.Store(false)
	}
	if f.diverts.Load() {
		return f.mergeOwn()
	}
	first, limit := f.nextNumber, f.win.end+sliceSize
	for r := f.find(); r != nil; r = f.find() {
		f.mergeRun(r, limit)
		if more = f.win.end >= limit; more {
			f.flushSkipped.Store(true)
			break
		}
	}
	if f.nextNumber != first {
		f.mergedTo.Store(f.nextNumber - 1)
		f.win.wake(f.nextNumber - 1)
		for _, r := range f.rings {
			r.reportMerged()
		}
	}
	return more
}

// find returns the ring that holds the next number, nil if it is not published.
func (f *Feed) find() *Ring {
	if f.lastRing < len(f.rings) {
		if r := f.rings[f.lastRing]; r.peek() == f.nextNumber {
			return r
		}
	}
	for i := 0; i < len(f.rings); i++ {
		switch r := f.rings[i]; {
		case r.peek() == f.nextNumber:
			f.lastRing = i
			return r
		case r.number == 0 && r.closed:
			f.rings = slices.Delete(f.rings, i, i+1)
			i--
		}
	}
	return nil
}

// mergeRun moves effects from r, which holds the next number, to the stream as
// long as numbers follow each other there and the stream ends before limit.
func (f *Feed) mergeRun(r *Ring, limit int64) {
	for r.number == f.nextNumber && f.win.end < limit {
		c, end := r.head, r.headPos+r.available()
		for r.headPos < end {
			number := binary.LittleEndian.Uint64(c.buf[r.headPos:])
			if number != f.nextNumber || f.win.end >= limit {
				r.number = number
				return
			}
			command, db, flags := r.record()
			f.nextNumber++
			if flags != 0 {
				f.mergeGroup(r, command, db, flags)
				break // the group may have ended in another chunk
			}
			f.put(command, db)
		}
		r.number = 0
		r.peek()
	}
}

// mergeGroup moves a group of several effects to the stream. first is the command of the first
// effect, which is out of the ring already, and db and flags are those of its record. A SELECT comes
// behind the MULTI, as in Redis 7.2.
func (f *Feed) mergeGroup(r *Ring, first []byte, db int, flags uint32) {
	if flags&flagForAOF != 0 {
		f.mergeDivided(r, first, db)
		return
	}
	f.win.write(multiCommand)
	f.put(first, db)
	for flags&flagMore != 0 {
		if r.available() == 0 {
			invariants.Fail("feed: group of effect %d ends early", f.nextNumber-1)
		}
		var command []byte
		command, db, flags = r.record()
		f.put(command, db)
	}
	f.win.write(execCommand)
}

// put moves a command that ran in a database to the stream.
func (f *Feed) put(command []byte, db int) {
	if db&aofDB != 0 {
		f.putForAOF(appendSelect(nil, db&^markedDB), command, db&^markedDB)
		return
	}
	if index := db &^ controlDB; index != f.streamDB {
		f.selectDB(index)
	}
	if db&controlDB != 0 {
		f.win.writeControl(command)
		return
	}
	f.win.write(command)
}

// selectDB adds a SELECT to the stream.
func (f *Feed) selectDB(db int) {
	f.streamDB, f.lastDB = db, db
	f.selectBuf = appendSelect(f.selectBuf[:0], db)
	f.win.write(f.selectBuf)
}

// appendSelect appends a SELECT.
func appendSelect(dst []byte, db int) []byte {
	var digits [20]byte
	return resp.AppendCommand(dst, selectName, strconv.AppendInt(digits[:0], int64(db), 10))
}
