package mem

import (
	"math/bits"
	"sync"
)

// The page heap hands out runs of pages and takes them back.
//
//	free runs: bins[1..64] hold runs of exactly that many pages,
//	           bins[65..]  hold runs by power of two
//	pageTab:   first and last page of a free run hold runTag | run id;
//	           all pages of a span of small blocks, and the first and last
//	           of a large one, hold the span id; inner pages of free runs
//	           and large blocks hold stale values that nobody reads
//	dirtyTab:  one bit per page, set for dirty pages
//
// A page is dirty if it lies in a free run and is believed to be resident in
// memory, because it was used or faulted in since the system last took it back.
// The pages of a system page are dirty together. A free page that shares its system
// page with a span is pinned instead (see systempage.go): it counts as resident,
// and becomes dirty when the last span in its system page is freed.
//
// Taking a small run and giving it back are O(1): two neighbours to join, one
// bit map to find a bin. A run is as old as its stamp says, and old runs go back
// to the system first. When two runs are joined, the stamp of the one with more
// dirty pages counts. So a big run still gets old while small pieces are taken
// from its edges and come back.

const (
	runTag    = 1 << 31 // in pageTab: the page starts or ends a free run
	exactBins = 64
	binCount  = exactBins + 32

	// Runs of a power-of-two bin may be too short. After so many failed tries a
	// run is taken from a larger bin, where every run is long enough.
	binTriesMax = 16
)

// freeRun is a maximal run of free pages. Guarded by heap.mu.
type freeRun struct {
	start, pages uint32
	dirty        uint32 // number of dirty pages
	stamp        uint32 // time at which the run became free, in ms; wraps around
	prev, next   uint32 // ids of its neighbours in the list of its bin
	qprev, qnext uint32 // ids of its neighbours in the queue of runs with dirty pages
}

// pinned returns the number of pages at the ends of the run that share a system page with a span.
func (r *freeRun) pinned() uint32 {
	start, end := unpinned(r.start, r.start+r.pages)
	return r.pages - (end - start)
}

// pageHeap is the state of the page heap; all fields are guarded by mu.
type pageHeap struct {
	mu     sync.Mutex
	top    uint32           // number of the first page that was never used
	bins   [binCount]uint32 // id of the first run of each bin
	binMap [2]uint64        // bit set of the bins that are not empty
	qhead  uint32           // first and oldest run of the queue of runs with dirty pages
	qtail  uint32           // last and youngest run of this queue

	freeSpanID, lastSpanID uint32 // first unused span id (span.next has the next one), and highest id
	freeRunID, lastRunID   uint32 // first unused run id (freeRun.next has the next one), and highest id

	nowMs     uint32 // time of the last Housekeep call
	spanPages int64  // pages in spans
	freePages int64  // pages in free runs
	dirtyFree int64  // dirty pages: those in free runs that are believed resident
	pinned    int64  // pages in free runs that cannot be returned
	busyPages int64  // pages that Housekeep returns or faults in right now; they are in no run
	returned  int64  // pages ever returned to the system
	populated int64  // pages ever faulted in ahead of use
	huge      bool   // ask for huge pages, and fault memory in ahead
}

// heap is process-wide, as handles are.
var heap pageHeap

// binOf returns the bin for runs of n pages.
func binOf(n uint32) int {
	if n <= exactBins {
		return int(n)
	}
	return exactBins + bits.Len32(n) - 6
}

// allocSpan gives a span of n pages to an arena: its id, or 0 if the range is
// exhausted, and how many of its pages are not resident. If all is set, the inner pages
// get entries in pageTab too.
func (p *pageHeap) allocSpan(n, arena uint32, all bool) (id, clean uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	runID := p.find(n)
	if runID == 0 {
		if !p.grow(n) {
			return 0, 0
		}
		runID = p.find(n)
	}
	start := runAt(runID).start
	clean = n - min(n, p.take(runID, n))
	p.spanPages += int64(n)
	id = p.newSpanID()
	sp := spanAt(id)
	sp.start, sp.pages, sp.arena = start, n, arena
	setPageEntry(start, id)
	setPageEntry(start+n-1, id)
	if all {
		for i := start + 1; i < start+n-1; i++ {
			setPageEntry(i, id)
		}
	}
	return id, clean
}

// freeSpan takes a span back. Its first touched pages may be resident.
func (p *pageHeap) freeSpan(id, touched uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	sp := spanAt(id)
	start, n := sp.start, sp.pages
	sp.arena = 0
	sp.next = p.freeSpanID
	p.freeSpanID = id
	p.spanPages -= int64(n)
	p.insert(start, n, p.dirtyFreed(start, n, touched))
}

// dirtyFreed sets the dirty bits for a span of n pages that is about to join the free runs, and returns their number. They cover
// the system pages that it has touched, and those that it has shared with a neighbour, unless another span still pins them.
func (p *pageHeap) dirtyFreed(start, n, touched uint32) uint32 {
	end := start + n
	from, to := start, end
	left, right := p.neighbours(start, n)
	if left != 0 {
		from = runAt(left).start
	}
	if right != 0 {
		to += runAt(right).pages
	}
	from, to = unpinned(from, to)
	dirty := setDirty(max(from, systemFloor(start)), min(to, systemCeil(start+touched)))
	return dirty + setDirty(max(from, systemFloor(end)), min(to, systemCeil(end)))
}

// neighbours returns the ids of the free runs that the pages [start, start+n) can join, or 0.
func (p *pageHeap) neighbours(start, n uint32) (left, right uint32) {
	if e := pageEntry(start - 1); e&runTag != 0 && joinable(start) {
		left = e &^ runTag
	}
	if after := start + n; after < p.top {
		if e := pageEntry(after); e&runTag != 0 && joinable(after) {
			right = e &^ runTag
		}
	}
	return left, right
}

// owner returns the id of the arena that owns a span, or 0.
func (p *pageHeap) owner(id uint32) uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return spanAt(id).arena
}

func (p *pageHeap) newSpanID() uint32 {
	id := p.freeSpanID
	if id != 0 {
		p.freeSpanID = spanAt(id).next
		spanAt(id).next = 0
		return id
	}
	p.lastSpanID++
	backSpan(p.lastSpanID)
	return p.lastSpanID
}

func (p *pageHeap) newRunID() uint32 {
	id := p.freeRunID
	if id != 0 {
		p.freeRunID = runAt(id).next
		return id
	}
	p.lastRunID++
	backRun(p.lastRunID)
	return p.lastRunID
}

func (p *pageHeap) dropRunID(id uint32) {
	runAt(id).next = p.freeRunID
	p.freeRunID = id
}

// spansOf returns the ids of all spans of an arena.
func (p *pageHeap) spansOf(arena uint32) []uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	var ids []uint32
	for id := uint32(1); id <= p.lastSpanID; id++ {
		if spanAt(id).arena == arena {
			ids = append(ids, id)
		}
	}
	return ids
}

// find returns the id of a free run of at least n pages, or 0 if there is none.
// Up to exactBins pages it finds the best fit.
func (p *pageHeap) find(n uint32) uint32 {
	b := binOf(n)
	if n > exactBins {
		id := p.bins[b]
		for range binTriesMax {
			if id == 0 {
				break
			}
			if runAt(id).pages >= n {
				return id
			}
			id = runAt(id).next
		}
		b++
	}
	word := b / 64
	m := p.binMap[word] >> (b % 64) << (b % 64)
	if m == 0 && word == 0 {
		word = 1
		m = p.binMap[1]
	}
	if m == 0 {
		return 0
	}
	return p.bins[word*64+bits.TrailingZeros64(m)]
}

// grow extends the used part of the range so that there is a free run of n pages.
// It returns false if the range is exhausted.
func (p *pageHeap) grow(n uint32) bool {
	if p.top == 0 {
		p.top = firstPage
	}
	// The new pages join a free run just below the top, so fewer are needed.
	if e := pageEntry(p.top - 1); e&runTag != 0 && growsInPlace {
		n -= min(n-1, runAt(e&^runTag).pages)
	}
	more := growPages(p.top, n)
	if uint64(p.top)+uint64(more) > uint64(limitPage) {
		more = systemCeil(n)
	}
	if uint64(p.top)+uint64(more) > uint64(limitPage) {
		return false
	}
	start := p.top
	backPages(start, more)
	p.top += more
	p.insert(start, more, 0)
	return true
}

// insert makes the pages [start, start+n) a free run and joins it with free
// neighbours. dirty is the number of dirty pages that this adds; their bits in
// dirtyTab must be set already.
func (p *pageHeap) insert(start, n, dirty uint32) {
	p.freePages += int64(n)
	p.dirtyFree += int64(dirty)
	id := p.newRunID()
	*runAt(id) = freeRun{start: start, pages: n, dirty: dirty}
	if dirty > 0 {
		p.enqueue(id)
	}
	left, right := p.neighbours(start, n)
	if left != 0 {
		p.unbin(left)
		id = p.join(left, id)
	}
	if right != 0 {
		p.unbin(right)
		id = p.join(id, right)
	}
	p.bin(id)
}

// join makes one run of two neighbours, neither of which may be in a bin. It
// keeps the id, the stamp and the place in the queue of the run with more dirty
// pages, and returns this id.
func (p *pageHeap) join(left, right uint32) uint32 {
	l, r := runAt(left), runAt(right)
	keep, drop := left, right
	if r.dirty > l.dirty {
		keep, drop = right, left
	}
	if runAt(drop).dirty > 0 {
		p.dequeue(drop)
	}
	k := runAt(keep)
	k.start, k.pages, k.dirty = l.start, l.pages+r.pages, l.dirty+r.dirty
	p.dropRunID(drop)
	return keep
}

// take removes the first n pages of a run from the free pages, which pins the rest of their last
// system page. It returns how many of all these pages were dirty.
func (p *pageHeap) take(id, n uint32) (dirty uint32) {
	r := runAt(id)
	p.unbin(id)
	dirty = clearDirty(r.start, systemCeil(r.start+n))
	p.freePages -= int64(n)
	p.dirtyFree -= int64(dirty)
	if dirty > 0 && r.dirty == dirty {
		p.dequeue(id)
	}
	r.start += n
	r.pages -= n
	r.dirty -= dirty
	if r.pages == 0 {
		p.dropRunID(id)
		return dirty
	}
	p.bin(id)
	return dirty
}

// bin puts a run into its bin and marks the ends of the run in pageTab.
func (p *pageHeap) bin(id uint32) {
	r := runAt(id)
	b := binOf(r.pages)
	r.prev, r.next = 0, p.bins[b]
	if r.next != 0 {
		runAt(r.next).prev = id
	}
	p.bins[b] = id
	p.pinned += int64(r.pinned())
	p.binMap[b/64] |= 1 << (b % 64)
	setPageEntry(r.start, id|runTag)
	setPageEntry(r.start+r.pages-1, id|runTag)
}

func (p *pageHeap) unbin(id uint32) {
	r := runAt(id)
	p.pinned -= int64(r.pinned())
	b := binOf(r.pages)
	if r.prev != 0 {
		runAt(r.prev).next = r.next
	} else {
		p.bins[b] = r.next
		if r.next == 0 {
			p.binMap[b/64] &^= 1 << (b % 64)
		}
	}
	if r.next != 0 {
		runAt(r.next).prev = r.prev
	}
}

// enqueue puts a run that has dirty pages at the young end of the queue.
func (p *pageHeap) enqueue(id uint32) {
	r := runAt(id)
	r.stamp = p.nowMs
	r.qprev, r.qnext = p.qtail, 0
	if p.qtail != 0 {
		runAt(p.qtail).qnext = id
	} else {
		p.qhead = id
	}
	p.qtail = id
}

func (p *pageHeap) dequeue(id uint32) {
	r := runAt(id)
	if r.qprev != 0 {
		runAt(r.qprev).qnext = r.qnext
	} else {
		p.qhead = r.qnext
	}
	if r.qnext != 0 {
		runAt(r.qnext).qprev = r.qprev
	} else {
		p.qtail = r.qprev
	}
}

// dirtyMask returns the bits of word w that lie in [from, to) pages.
func dirtyMask(w, from, to uint32) uint64 {
	m := ^uint64(0)
	if w == from/64 {
		m &= ^uint64(0) << (from % 64)
	}
	if w == to/64 {
		m &= 1<<(to%64) - 1
	}
	return m
}

// setDirty marks the pages [start, end) as dirty and returns how many of them were not.
// end may be less than start.
func setDirty(start, end uint32) (count uint32) {
	for w := start / 64; w*64 < end; w++ {
		p, m := dirtyWord(w), dirtyMask(w, start, end)
		count += uint32(bits.OnesCount64(m &^ *p))
		*p |= m
	}
	return count
}

// clearDirty marks the pages [start, end) as not dirty and returns how many of
// them were dirty.
func clearDirty(start, end uint32) (count uint32) {
	for w := start / 64; w*64 < end; w++ {
		p, m := dirtyWord(w), dirtyMask(w, start, end)
		count += uint32(bits.OnesCount64(*p & m))
		*p &^= m
	}
	return count
}
