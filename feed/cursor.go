package feed

import (
	"errors"
	"slices"
	"sync/atomic"

	"kvorum/internal/invariants"
)

// ErrGone means that the stream at a cursor's offset is not in memory: older
// than the window, beyond the end, or of another replication ID (Reset). A replica
// then needs a full synchronization.
var ErrGone = errors.New("feed: offset is outside the window")

// CursorOptions says how a cursor reads.
type CursorOptions struct {
	// Notify is called, once, when there is something to read after Next
	// returned nothing, or when the cursor has lost its place. Any goroutine
	// may call it, after a Flush for instance: it must not block. nil: the
	// reader polls.
	Notify func()
	// Hold keeps everything from the cursor on in the window, whatever its
	// size: for readers that must not miss a byte (AOF, a full sync under
	// way). The owner watches Lag and closes the cursor at its limit.
	Hold bool
	// HoldMax is how many bytes a Hold keeps at most, if it is not nil and not 0: a cursor that is further behind loses
	// its place, unless the window has it anyway. HoldMax may change at any time.
	HoldMax *atomic.Int64
	// SkipControl leaves out what AppendControl added.
	SkipControl bool
}

// Cursor reads the stream. It belongs to one goroutine.
type Cursor struct {
	f      *Feed
	notify func()
	skip   bool
	limit  *atomic.Int64 // CursorOptions.HoldMax

	page    *page // pinned: holds the bytes last returned
	size    int   // number of bytes last returned
	advance int   // how many of the bytes last returned the reader has taken

	// Guarded by Feed.mu.
	off     int64
	hold    bool
	armed   bool
	awaited uint64 // while armed: number of the effect that Notify waits for; 0: any byte
	gone    bool   // the stream at off is no longer in the window
}

// NewCursor returns a cursor at offset, which must be in the window or at its
// end; else ErrGone. The owner closes it.
func (f *Feed) NewCursor(offset int64, opt CursorOptions) (*Cursor, error) {
	c := &Cursor{f: f, notify: opt.Notify, skip: opt.SkipControl, off: offset, hold: opt.Hold, limit: opt.HoldMax}
	f.mu.Lock()
	defer f.unlock()
	if offset < f.win.start || offset > f.win.end {
		return nil, ErrGone
	}
	f.win.cursors = append(f.win.cursors, c)
	return c, nil
}

// Next returns the bytes at the cursor that lie in one page (at most 64 KiB). At the end of the
// stream it returns none, and arms Notify. The bytes are borrowed until the next call of Next or
// Close. Error: ErrGone; it will not go away.
func (c *Cursor) Next() ([]byte, error) {
	w := &c.f.win
	c.f.mu.Lock()
	defer c.f.unlock()
	c.unpin()
	c.armed = false
	if c.hold && w.end-w.start > w.keep+2*pageSize {
		w.evict() // writes evict too, but the next write may come much later
	}
	for {
		if c.gone || c.off < w.start {
			c.gone = true
			return nil, ErrGone
		}
		if c.off == w.end {
			c.armed, c.awaited = c.notify != nil, 0
			return nil, nil
		}
		p := w.page(c.off)
		from, to := int(c.off-p.at), p.size
		if c.skip {
			skipped := from
			if skipped, to = p.data(from); skipped != from {
				c.off = p.at + int64(skipped)
				continue
			}
		}
		c.page, c.size = p, to-from
		p.pins++
		return p.buf[from:to:to], nil
	}
}

// Await arms Notify for one effect: Notify is called when all effects up to number are merged, or
// when bytes without a number come (AppendRaw, AppendControl), and not before, even if there is
// something to read. It returns false, and arms nothing, if these effects are merged already.
func (c *Cursor) Await(number uint64) bool {
	c.f.mu.Lock()
	defer c.f.unlock()
	c.armed = c.f.nextNumber <= number
	c.awaited = number
	return c.armed
}

// Advance moves the cursor over n of the bytes last returned; they stay
// readable. Next begins after them.
func (c *Cursor) Advance(n int) {
	if n < 0 || n > c.size-c.advance {
		invariants.Fail("feed: cursor advanced by %d over %d bytes", n, c.size-c.advance)
	}
	c.advance += n
}

// Offset returns the offset up to which the stream was taken.
func (c *Cursor) Offset() int64 { return c.off + int64(c.advance) }

// Lag returns how many bytes the cursor is behind the end.
func (c *Cursor) Lag() int64 { return c.f.Offset() - c.Offset() }

// Gone reports whether the cursor has lost its place, so that Next would return ErrGone.
func (c *Cursor) Gone() bool {
	c.f.mu.Lock()
	defer c.f.unlock()
	return c.gone || c.Offset() < c.f.win.start
}

// Release ends a Hold: from now on the window moves on without the cursor.
func (c *Cursor) Release() {
	c.f.mu.Lock()
	c.hold = false
	c.f.win.evict()
	c.f.unlock()
}

// Hold begins a Hold at the cursor. Error: ErrGone.
func (c *Cursor) Hold() error {
	w := &c.f.win
	c.f.mu.Lock()
	defer c.f.unlock()
	if c.gone || c.Offset() < w.start {
		return ErrGone
	}
	c.hold = true
	return nil
}

// MoveTo lets the cursor go on at offset, even if it has lost its place. Error: ErrGone, and the cursor stays
// where it is.
func (c *Cursor) MoveTo(offset int64) error {
	w := &c.f.win
	c.f.mu.Lock()
	defer c.f.unlock()
	if offset < w.start || offset > w.end {
		return ErrGone
	}
	c.unpin()
	c.off, c.armed, c.gone = offset, false, false
	w.evict()
	return nil
}

// Close ends the use of the cursor.
func (c *Cursor) Close() {
	w := &c.f.win
	c.f.mu.Lock()
	c.unpin()
	if i := slices.Index(w.cursors, c); i >= 0 {
		w.cursors = slices.Delete(w.cursors, i, i+1)
		w.evict()
	}
	c.armed = false
	c.f.unlock()
}

// unpin gives the bytes last returned back and moves the cursor over those that were taken.
func (c *Cursor) unpin() {
	c.off += int64(c.advance)
	c.advance, c.size = 0, 0
	if p := c.page; p != nil {
		c.page = nil
		p.pins--
		c.f.win.recycle(p)
	}
}

// keeps reports whether the window must keep what lies behind the cursor. end is the end of the stream. Under mu.
func (c *Cursor) keeps(end int64) bool {
	if !c.hold || c.gone {
		return false
	}
	if c.limit == nil {
		return true
	}
	limit := c.limit.Load()
	return limit <= 0 || end-c.off <= limit
}

// data returns where the next bytes that are no control command begin, at or after from, and where
// they end.
func (p *page) data(from int) (start, end int) {
	for _, s := range p.control {
		if from < s.from {
			return from, s.from
		}
		from = max(from, s.to)
	}
	return from, p.size
}
