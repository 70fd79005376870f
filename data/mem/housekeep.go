package mem

import (
	"math/bits"
	"sync"
)

const (
	returnAfterMs  = 1000                 // pages go back to the system when they were free for so long
	returnPagesMax = 4 << 20 >> pageShift // pages that one Housekeep call returns, at most
	trimEveryMs    = 1000                 // time between two trims of all arenas

	// When the spans grow fast, Housekeep faults in free pages before they are
	// needed: as many as the spans grow by in 1/aheadPerSec seconds, but at most
	// aheadPagesMax and at most 1/8 of the resident pages.
	growthPagesPerSecMin = 16 << 20 >> pageShift // growth that counts as fast
	aheadPerSec          = 4
	aheadPagesMax        = 64 << 20 >> pageShift
	aheadPagesMin        = 2 << 20 >> pageShift // if fewer pages are missing, nothing is faulted in
	populatePages        = 2 << 20 >> pageShift // pages faulted in by one system call

	// How many free runs are looked at to find one without resident pages.
	cleanTriesMax = 8
)

// housekeeping is what Housekeep remembers between calls, guarded by mu.
var housekeeping struct {
	mu        sync.Mutex
	started   bool  // Housekeep was called before, and the times below are set
	lastMs    int64 // time of the last call
	lastTrim  int64 // time of the last trim, in ms
	lastPages int64 // pages in spans at lastMs
}

// SetHugePages sets whether memory taken from the system from now on asks for
// huge pages. At the start it does not, and each page is faulted in by the first
// access to it. A huge page takes longer to fault in than a request may wait, so
// with huge pages Housekeep faults memory in ahead of fast growth.
func SetHugePages(on bool) {
	heap.mu.Lock()
	heap.huge = on
	heap.mu.Unlock()
}

// Housekeep does one slice of background work. It returns pages that stayed
// free for a second to the system (at most 4 MiB per call: a large piece keeps a
// processor busy for milliseconds), faults in huge pages ahead of fast growth,
// and gives up spans that stay empty. nowMs is the time of any clock that only
// moves forward. Call Housekeep about every 50 to 100 ms from one goroutine that
// may block for a few milliseconds; a call while another one runs does nothing. more says that free pages are left,
// which later calls return; otherwise calls may be rare until memory is used again.
func Housekeep(nowMs int64) (more bool) {
	if !housekeeping.mu.TryLock() {
		return true
	}
	defer housekeeping.mu.Unlock()
	rangeOnce.Do(reserveRange)
	heap.mu.Lock()
	heap.nowMs = uint32(nowMs)
	pages := heap.spanPages
	heap.mu.Unlock()
	if !housekeeping.started || nowMs < housekeeping.lastMs {
		housekeeping.started = true
		housekeeping.lastMs, housekeeping.lastTrim, housekeeping.lastPages = nowMs, nowMs, pages
		return true
	}
	if dt := nowMs - housekeeping.lastMs; dt > 0 {
		heap.populateAhead((pages - housekeeping.lastPages) * 1000 / dt)
		housekeeping.lastMs, housekeeping.lastPages = nowMs, pages
	}
	if nowMs-housekeeping.lastTrim >= trimEveryMs {
		housekeeping.lastTrim = nowMs
		for _, a := range openArenas() {
			a.trim()
		}
	}
	heap.returnOld(returnPagesMax, returnAfterMs)
	heap.mu.Lock()
	defer heap.mu.Unlock()
	return heap.dirtyFree > 0
}

// CatchUp returns up to about maxBytes more of the pages that Housekeep would return in later calls. It is for a process
// with a processor to spare: a MiB takes about 100 µs.
func CatchUp(maxBytes int64) {
	housekeeping.mu.Lock()
	defer housekeeping.mu.Unlock()
	heap.returnOld(uint32(maxBytes>>pageShift), returnAfterMs)
}

// Purge returns up to about maxBytes of free pages to the system, no matter how
// long they have been free, and gives up empty spans. It returns how many bytes of
// resident memory the system got back. It is for MEMORY PURGE and for a process
// over its memory limit. The caller must be able to wait: a MiB takes about 100 µs.
func Purge(maxBytes int64) (returned int64) {
	housekeeping.mu.Lock()
	defer housekeeping.mu.Unlock()
	rangeOnce.Do(reserveRange)
	for _, a := range openArenas() {
		a.trim()
	}
	heap.mu.Lock()
	before := heap.returned
	heap.mu.Unlock()
	heap.returnOld(uint32(min(maxBytes>>pageShift, int64(limitPage))), 0)
	heap.mu.Lock()
	defer heap.mu.Unlock()
	return (heap.returned - before) << pageShift
}

// trim gives up current spans that are empty and were empty at the last trim too.
func (a *Arena) trim() {
	a.flushQuarantine()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reused = 0
	for c, sp := range &a.cur {
		word, bit := c/64, uint64(1)<<(c%64)
		switch {
		case sp == &noSpan || sp.live != 0:
			a.emptySeen[word] &^= bit
		case a.emptySeen[word]&bit == 0:
			a.emptySeen[word] |= bit
		default:
			a.emptySeen[word] &^= bit
			a.cur[c] = &noSpan
			a.releaseSpan(pageEntry(sp.start), sp)
		}
	}
}

// returnOld returns about left pages to the system, in pieces, from free runs that
// are at least ageMs old. It takes each piece out of its free run and unlocks the
// heap during the system call, so that no other goroutine waits for the system.
func (p *pageHeap) returnOld(left, ageMs uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for left > 0 {
		id := p.qhead
		if id == 0 || p.nowMs-runAt(id).stamp < ageMs {
			return
		}
		r := runAt(id)
		start := firstDirty(r.start, r.pages)
		n, dirty := p.takePiece(id, start, min(left, returnPagesMax))
		left -= min(n, left)
		p.busyPages += int64(n)
		p.mu.Unlock()
		sysReturn(pageAddr(start), uintptr(n)<<pageShift)
		p.mu.Lock()
		p.busyPages -= int64(n)
		p.returned += int64(dirty)
		p.insert(start, n, 0)
	}
}

// takePiece takes about n pages out of a run, in whole system pages, the first of which begins
// at start. It returns their number and how many of them were dirty. The pages before them,
// none of which may be dirty, become a run of their own.
func (p *pageHeap) takePiece(id, start, n uint32) (count, dirty uint32) {
	r := runAt(id)
	runStart := r.start
	_, end := unpinned(start, runStart+r.pages)
	count = min(systemCeil(n), end-start)
	skip := start - runStart
	dirty = p.take(id, skip+count)
	p.markBusy(start, count)
	if skip > 0 {
		p.insert(runStart, skip, 0)
	}
	return count, dirty
}

// markBusy clears the pageTab entries at both ends of a piece that was taken out of
// its run, so that no free neighbour is joined with it.
func (p *pageHeap) markBusy(start, n uint32) {
	setPageEntry(start, 0)
	setPageEntry(start+n-1, 0)
}

// firstDirty returns the first dirty page among n pages from start on; there must be one.
func firstDirty(start, n uint32) uint32 {
	end := start + n
	for w := start / 64; w*64 < end; w++ {
		if m := *dirtyWord(w) & dirtyMask(w, start, end); m != 0 {
			return w*64 + uint32(bits.TrailingZeros64(m))
		}
	}
	return start
}

// populateAhead faults in free pages, so that the goroutines that allocate soon
// do not wait for page faults. growth is by how many pages per second the spans grow.
func (p *pageHeap) populateAhead(growth int64) {
	if growth < growthPagesPerSecMin {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.huge {
		return
	}
	target := min(growth/aheadPerSec, aheadPagesMax, (p.spanPages+p.dirtyFree)/8)
	want := target - p.dirtyFree
	if want < aheadPagesMin {
		return
	}
	start, n := p.cleanPiece(uint32(want))
	if n == 0 {
		return
	}
	p.busyPages += int64(n)
	p.mu.Unlock()
	for done := uint32(0); done < n; done += populatePages {
		sysPopulate(pageAddr(start+done), uintptr(min(populatePages, n-done))<<pageShift)
	}
	p.mu.Lock()
	p.busyPages -= int64(n)
	p.populated += int64(n)
	p.insert(start, n, setDirty(start, start+n))
}

// cleanPiece takes about n free pages that are not resident: from a large
// free run without dirty pages, or from the unused top of the range.
func (p *pageHeap) cleanPiece(n uint32) (start, count uint32) {
	tries := cleanTriesMax
	for b := binCount - 1; b >= binOf(aheadPagesMin); b-- {
		for id := p.bins[b]; id != 0 && tries > 0; id = runAt(id).next {
			tries--
			if r := runAt(id); r.dirty == 0 {
				start = systemCeil(r.start)
				count, _ = p.takePiece(id, start, n)
				return start, count
			}
		}
	}
	if p.top == 0 || uint64(p.top)+uint64(n) > uint64(limitPage) {
		return 0, 0
	}
	n = growPages(p.top, n)
	if uint64(p.top)+uint64(n) > uint64(limitPage) {
		return 0, 0
	}
	start = p.top
	backPages(start, n)
	p.top += n
	p.markBusy(start, n)
	return start, n
}
