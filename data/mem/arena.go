package mem

import (
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"
	"unsafe"

	"kvorum/internal/invariants"
)

// States of a span within its arena.
const (
	stateNone    = iota // no arena owns the span
	stateCurrent        // Alloc takes blocks from the span; it is in no list
	statePartial        // the span has free blocks; it is in the partial list of its class
	stateFull           // the span has no free block; it is in no list
	stateSparse         // the span is being evacuated, Alloc avoids it; it is in the sparse list
	stateLarge          // the span is one block of whole pages; it is in no list
)

// span is a run of pages cut into blocks of one class, or one large block.
// Guarded by the mutex of its arena, except start, pages, size and arena,
// which do not change while a block lives, and sparse, which is atomic.
// One cache line.
type span struct {
	free   Handle // first block of the free list; each links to the next
	bump   Handle // first block that was never handed out
	end    Handle // end of the last block: when bump is here, every block was handed out once
	size   uint64 // usable bytes of a block
	start  uint32 // number of the first page
	pages  uint32 // number of pages
	live   uint32 // number of live blocks
	arena  uint32 // id of the arena that owns the span, 0 for none; written under heap.mu as well
	sparse uint32 // 1 while the span is being evacuated; atomic
	prev   uint32 // id of the span before this one in its list
	next   uint32 // id of the span after this one in its list
	class  uint8
	state  uint8
	warm   bool // pages past bump, which no block used yet, may be resident too
	_      byte
}

// A span must fill one cache line of 64 bytes; spanMetaSize relies on this.
var _ [0]struct{} = [unsafe.Sizeof(span{}) - 64]struct{}{}

// first returns the first block of the span.
func (sp *span) first() Handle { return handleOfPage(sp.start) }

// hasFree tells whether the span can give a block.
func (sp *span) hasFree() bool { return sp.free != 0 || sp.bump != sp.end }

// spanList is a list of spans linked by ids.
type spanList struct{ head, tail uint32 }

func (l *spanList) pushTail(id uint32) {
	sp := spanAt(id)
	sp.prev, sp.next = l.tail, 0
	if l.tail != 0 {
		spanAt(l.tail).next = id
	} else {
		l.head = id
	}
	l.tail = id
}

func (l *spanList) remove(id uint32) {
	sp := spanAt(id)
	if sp.prev != 0 {
		spanAt(sp.prev).next = sp.next
	} else {
		l.head = sp.next
	}
	if sp.next != 0 {
		spanAt(sp.next).prev = sp.prev
	} else {
		l.tail = sp.prev
	}
	sp.prev, sp.next = 0, 0
}

// noSpan stands for "no current span": it has no free block and is never
// written, so that Alloc needs no nil check.
var noSpan span

// Arena allocates blocks. Several arenas let goroutines allocate without
// meeting; a block must be freed in the arena it came from. Make one with
// NewArena. Safe for concurrent use.
type Arena struct {
	// The counters are written under mu and read without it. They have a cache
	// line of their own, or their readers would slow down the mutex.
	used  [KindCount]int64 // bytes of live blocks, by kind
	total int64            // bytes of live blocks
	held  int64            // bytes of the pages of all spans
	_     [64 - 8*(KindCount+2)]byte

	mu        sync.Mutex
	id        uint32
	unpaid    int       // bytes allocated since assist was last due
	emptySeen [2]uint64 // bit set of classes whose current span was empty at the last trim
	emptied   [2]uint64 // bit set of classes whose current span became empty since reuseEmptied ran
	reused    int       // empty spans that reuseEmptied gave up since the last trim

	cur        [classCount]*span    // by class: the span that Alloc takes blocks from, or &noSpan
	partial    [classCount]spanList // by class: other spans with free blocks
	spans      [classCount]uint32   // by class: number of spans
	classPages [classCount]uint32   // by class: pages of these spans
	sparse     spanList             // spans that are being evacuated
	pages      int64                // pages of all spans

	scanClass int    // class whose spans MarkSparse looks at
	scanLeft  uint32 // spans of scanClass that MarkSparse still has to look at
	scanNext  int    // class that MarkSparse looks at after scanClass

	assist func(allocated int) // see SetAssist; may be nil

	quarantine quarantine
}

// registry holds all open arenas, for Free and for sums over all arenas. The
// slice is copied on write, so that readers need no lock.
var registry struct {
	mu     sync.Mutex
	lastID uint32
	open   atomic.Pointer[[]*Arena]
}

// openArenas returns all open arenas; the slice must not be changed.
func openArenas() []*Arena {
	if p := registry.open.Load(); p != nil {
		return *p
	}
	return nil
}

// NewArena returns an empty arena. The first call reserves the address range.
// An arena holds memory until Close, even when it is no longer referenced.
func NewArena() *Arena {
	rangeOnce.Do(reserveRange)
	a := new(Arena)
	for c := range a.cur {
		a.cur[c] = &noSpan
	}
	registry.mu.Lock()
	defer registry.mu.Unlock()
	registry.lastID++
	a.id = registry.lastID
	old := openArenas()
	list := append(make([]*Arena, 0, len(old)+1), old...)
	list = append(list, a)
	registry.open.Store(&list)
	return a
}

// Alloc returns a block of at least size bytes with undefined contents,
// 1 <= size <= MaxBlock. The caller owns the block until Free. Alloc panics when
// the address range is exhausted. It does not notice that memory runs out: the
// system kills the process then.
func (a *Arena) Alloc(size int, k Kind) Handle {
	if k >= KindCount {
		badKind(k)
	}
	if uint(size-1) >= smallMax {
		return a.allocLarge(size, k)
	}
	c := classOf(size)
	a.mu.Lock()
	sp := a.cur[c]
	if !sp.hasFree() {
		sp = a.refill(c)
	}
	h := sp.free
	if h != 0 {
		if debugBuild {
			a.debugReuse(sp, h)
		}
		next := Handle(*(*uint64)(Ptr(h)))
		if next != 0 && (next < sp.first() || next >= sp.end) {
			a.badLink(h, next)
		}
		sp.free = next
	} else {
		h = sp.bump
		sp.bump = h + Handle(tab.classes[c].stride)
	}
	sp.live++
	storeCounter(&a.used[k], a.used[k]+int64(sp.size))
	storeCounter(&a.total, a.total+int64(sp.size))
	if debugBuild {
		debugAlloc(sp, h)
	}
	a.unpaid += int(sp.size)
	if a.unpaid >= AssistBytes {
		a.unlockAndAssist()
		return h
	}
	a.mu.Unlock()
	return h
}

// Free ends the life of a block that Alloc of the same arena returned for the
// same kind. h and all views of the block are dead afterwards.
func (a *Arena) Free(h Handle, k Kind) {
	if k >= KindCount {
		badKind(k)
	}
	id := pageEntry(h.page())
	if id == 0 || id&runTag != 0 {
		notBlock(h)
	}
	sp := spanAt(id)
	a.mu.Lock()
	if sp.arena != a.id || sp.live == 0 {
		a.notOurs(h, sp)
	}
	storeCounter(&a.used[k], a.used[k]-int64(sp.size))
	storeCounter(&a.total, a.total-int64(sp.size))
	if debugBuild {
		a.debugFree(sp, h)
	} else {
		a.freeBlock(id, sp, h)
	}
	a.mu.Unlock()
}

// freeBlock puts a block back into its span.
func (a *Arena) freeBlock(id uint32, sp *span, h Handle) {
	sp.live--
	if sp.class != classLarge {
		*(*uint64)(Ptr(h)) = uint64(sp.free)
		sp.free = h
	}
	if sp.live == 0 || sp.state == stateFull {
		a.spanChanged(id, sp)
	}
}

// spanChanged lists a span that was full and got a free block, and gives the
// pages of an empty span back. An empty current span stays, so that one block
// that is allocated and freed again and again costs no work in the page heap.
func (a *Arena) spanChanged(id uint32, sp *span) {
	if sp.state == stateFull {
		// At the tail the span gathers more free blocks before its turn comes.
		sp.state = statePartial
		a.partial[sp.class].pushTail(id)
	}
	if sp.live != 0 {
		return
	}
	if sp.state == stateCurrent {
		a.emptied[sp.class/64] |= 1 << (sp.class % 64)
		return
	}
	switch sp.state {
	case statePartial:
		a.partial[sp.class].remove(id)
	case stateSparse:
		a.unmark(id, sp)
	}
	a.releaseSpan(id, sp)
}

// refill replaces the current span of class c, which is full, by one with free
// blocks.
func (a *Arena) refill(c uint8) *span {
	if old := a.cur[c]; old != &noSpan {
		old.state = stateFull
		a.cur[c] = &noSpan // newSpan panics if the range is exhausted, and cur must be right then
	}
	id := a.partial[c].head
	var sp *span
	if id != 0 {
		a.partial[c].remove(id)
		sp = spanAt(id)
	} else {
		sp = a.newSpan(c)
	}
	sp.state = stateCurrent
	a.cur[c] = sp
	return sp
}

// newSpan takes pages for a new span of class c. One of full size is faulted in as a whole: one system
// call for 16 or more pages costs a fraction of as many page faults.
func (a *Arena) newSpan(c uint8) *span {
	a.reuseEmptied()
	cl := &tab.classes[c]
	pages := cl.spanPages(a.classPages[c])
	_, sp, clean := a.takeSpan(pages, true)
	sp.warm = clean < pages
	if clean > pages/2 && a.classPages[c] >= spanShare*cl.pages {
		sysPopulate(pageAddr(sp.start), uintptr(pages)<<pageShift)
		sp.warm = true
	}
	sp.class = c
	sp.size = uint64(cl.size)
	sp.bump = sp.first()
	blocks := pages << pageUnitShift / cl.stride
	sp.end = sp.bump + Handle(blocks*cl.stride)
	a.spans[c]++
	a.classPages[c] += pages
	return sp
}

// reusedMax bounds how many empty spans reuseEmptied gives up between two trims. Classes
// that take turns, with one block each, would otherwise lose their spans again and again.
const reusedMax = 64

// reuseEmptied gives up the empty current spans of all classes when some class needs pages.
// A value that grows from class to class leaves an empty span behind in each, and the pages
// of these spans are resident already.
func (a *Arena) reuseEmptied() {
	for word, m := range a.emptied {
		for ; m != 0 && a.reused < reusedMax; m &= m - 1 {
			c := word*64 + bits.TrailingZeros64(m)
			if sp := a.cur[c]; sp != &noSpan && sp.live == 0 {
				a.cur[c] = &noSpan
				a.releaseSpan(pageEntry(sp.start), sp)
				a.reused++
			}
		}
		a.emptied[word] = 0
	}
}

// takeSpan gets a span from the page heap, or panics if the address range is exhausted.
// clean is the number of its pages that are not resident.
func (a *Arena) takeSpan(pages uint32, small bool) (id uint32, sp *span, clean uint32) {
	id, clean = heap.allocSpan(pages, a.id, small || debugBuild)
	if id == 0 {
		a.mu.Unlock()
		panic(fmt.Sprintf("mem: out of memory: the %d bytes of address space for data are exhausted, %d more wanted%s",
			int64(limitPage)<<pageShift, int64(pages)<<pageShift, addressLimit()))
	}
	a.holdPages(int64(pages))
	return id, spanAt(id), clean
}

// holdPages adds n, which may be negative, to the number of pages in spans.
func (a *Arena) holdPages(n int64) {
	a.pages += n
	storeCounter(&a.held, a.pages<<pageShift)
}

// releaseSpan gives an empty span back to the page heap. The span must be in no list.
func (a *Arena) releaseSpan(id uint32, sp *span) {
	touched := sp.pages // pages from the start on that may be resident
	if sp.class != classLarge {
		a.spans[sp.class]--
		a.classPages[sp.class] -= sp.pages
	}
	if sp.class != classLarge && !sp.warm {
		touched = (sp.bump + 1<<pageUnitShift - 1).page() - sp.start
	}
	a.holdPages(-int64(sp.pages))
	sp.state = stateNone
	sp.free, sp.bump, sp.end = 0, 0, 0
	heap.freeSpan(id, touched)
}

// allocLarge gives a block of whole pages.
func (a *Arena) allocLarge(size int, k Kind) Handle {
	if size <= 0 || size > MaxBlock {
		invariants.Fail("mem: size %d out of 1..%d", size, MaxBlock)
	}
	usable := (size + pageSize - 1) &^ (pageSize - 1)
	pages := (usable + largeRedZone) >> pageShift
	a.mu.Lock()
	_, sp, _ := a.takeSpan(uint32(pages), false)
	sp.class = classLarge
	sp.state = stateLarge
	sp.size = uint64(usable)
	sp.bump, sp.end = sp.first()+1, sp.first()+1
	sp.live = 1
	storeCounter(&a.used[k], a.used[k]+int64(usable))
	storeCounter(&a.total, a.total+int64(usable))
	h := sp.first()
	if debugBuild {
		debugAlloc(sp, h)
	}
	a.unpaid += usable
	a.unlockAndAssist()
	return h
}

// failLocked reports a broken invariant found under the arena's mutex. It
// unlocks the mutex first, so that a crash report can still read the statistics.
//
//go:noinline
func (a *Arena) failLocked(format string, args ...any) {
	a.mu.Unlock()
	invariants.Fail(format, args...)
}

// badKind reports a Kind that does not exist.
//
//go:noinline
func badKind(k Kind) {
	invariants.Fail("mem: kind %d, there are %d", k, KindCount)
}

// notBlock reports an attempt to free a handle that lies in no span.
//
//go:noinline
func notBlock(h Handle) {
	invariants.Fail("mem: free of %#x: not a block (page %d)", uint64(h), h.page())
}

// notOurs reports an attempt to free a block that this arena never handed out,
// or that it already took back.
//
//go:noinline
func (a *Arena) notOurs(h Handle, sp *span) {
	a.failLocked("mem: free of %#x in arena %d: its span is of arena %d and has %d live blocks",
		uint64(h), a.id, sp.arena, sp.live)
}

// badLink reports a free block whose link to the next free block was overwritten.
//
//go:noinline
func (a *Arena) badLink(h, next Handle) {
	a.failLocked("mem: free block %#x of arena %d was written: its link is %#x", uint64(h), a.id, uint64(next))
}

// Close frees all blocks of the arena at once and closes the arena; nobody may
// use it any more. Close is for tests and for throwing away a whole data set.
func (a *Arena) Close() {
	registry.mu.Lock()
	old := openArenas()
	list := make([]*Arena, 0, len(old))
	for _, o := range old {
		if o != a {
			list = append(list, o)
		}
	}
	registry.open.Store(&list)
	registry.mu.Unlock()

	a.UnmarkSparse()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.quarantine = quarantine{}
	for _, id := range heap.spansOf(a.id) {
		sp := spanAt(id)
		sp.live = 0
		a.releaseSpan(id, sp)
	}
	for c := range a.cur {
		a.cur[c] = &noSpan
		a.partial[c] = spanList{}
	}
	for k := range a.used {
		storeCounter(&a.used[k], 0)
	}
	storeCounter(&a.total, 0)
}

// Walk calls fn for every live block, in no order. It holds no lock during
// fn; blocks allocated or freed meanwhile may be seen or not. Walk is for
// debugging only: it allocates Go memory and takes the arena's mutex once per
// span. In checked builds it also verifies every red zone.
func (a *Arena) Walk(fn func(h Handle, size int)) {
	a.mu.Lock()
	ids := heap.spansOf(a.id)
	a.mu.Unlock()
	var live []Handle
	for _, id := range ids {
		sp := spanAt(id)
		a.mu.Lock()
		live = live[:0]
		size := 0
		if heap.owner(id) == a.id && sp.live > 0 { // nobody frees the span without a.mu
			size = int(sp.size)
			live = a.appendLive(live, sp)
		}
		a.mu.Unlock()
		for _, h := range live {
			fn(h, size)
		}
	}
}

// appendLive appends the handles of the live blocks of a span to dst.
func (a *Arena) appendLive(dst []Handle, sp *span) []Handle {
	if sp.class == classLarge {
		if debugBuild && !a.debugLive(sp, sp.first()) {
			return dst
		}
		return append(dst, sp.first())
	}
	stride := Handle(tab.classes[sp.class].stride)
	first := sp.first()
	isFree := make([]bool, (sp.end-first)/stride)
	for h := sp.free; h != 0; h = Handle(*(*uint64)(Ptr(h))) {
		isFree[(h-first)/stride] = true
	}
	for h := first; h < sp.bump; h += stride {
		if isFree[(h-first)/stride] || debugBuild && !a.debugLive(sp, h) {
			continue
		}
		dst = append(dst, h)
	}
	return dst
}
