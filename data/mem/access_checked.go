//go:build race || memdebug

package mem

import (
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"
)

// debugBuild is true in checked builds: those with the build tag race or memdebug.
const debugBuild = true

// In checked builds the address range is made of segments of Go memory, so that
// the race detector and checkptr see every access. Segments are never freed.
const (
	segShift     = 20                          // a segment has 1<<segShift bytes
	segPages     = 1 << (segShift - pageShift) // pages of a segment
	segUnitShift = segShift - unitShift        // a segment has 1<<segUnitShift units
	rangeBytes   = 16 << 30
	segCount     = rangeBytes >> segShift
	pagesMax     = rangeBytes >> pageShift
	firstPage    = segPages // the first segment, where handle 0 lies, stays unused

	slabShift = 10 // the tables of spans and free runs grow by 1<<slabShift entries
	slabSize  = 1 << slabShift
)

// The tables that describe the address range. There is one range per process,
// since a handle means the same block everywhere.
var (
	rangeOnce sync.Once
	limitPage uint32           = pagesMax
	pageTab   [pagesMax]uint32 // for a page: its span id, or its run id | runTag

	spanSlabs [pagesMax / slabSize]*[slabSize]span
	runSlabs  [pagesMax / slabSize]*[slabSize]freeRun
	dirtyTab  [pagesMax / 64]uint64

	// segments holds the address of each segment. It is read without a lock,
	// hence atomically. A segment without memory of its own points to noSegment,
	// so that it can be read.
	segments  [segCount]unsafe.Pointer
	noSegment [1 << segShift]byte

	// segStart tells whether a segment is the first of a Go allocation: no free run
	// may cross its start. Guarded by heap.mu.
	segStart [segCount]bool
)

func reserveRange() {
	for i := range segments {
		atomic.StorePointer(&segments[i], unsafe.Pointer(&noSegment))
	}
}

// Ptr returns the address of h. The address stays readable for ever, but the
// bytes there belong to the caller only while the block lives. Ptr(0) is readable too.
func Ptr(h Handle) unsafe.Pointer {
	seg := atomic.LoadPointer(&segments[h>>segUnitShift])
	return unsafe.Add(seg, uintptr(h)<<unitShift&(1<<segShift-1))
}

// livePtr is Ptr for a handle in a span. Its segment was set before the span was handed out, so it needs no atomic load, which is
// slow under the race detector.
func livePtr(h Handle) unsafe.Pointer {
	return unsafe.Add(segments[h>>segUnitShift], uintptr(h)<<unitShift&(1<<segShift-1))
}

// at returns the address off bytes after h. It checks that size bytes from there
// on belong to the live block that h lies in.
//
//go:norace
func at(h Handle, off, size int) unsafe.Pointer {
	checkAccess(h, off, size)
	return unsafe.Add(livePtr(h), off)
}

// RangeBytes returns the size of the range, which is never limited in this build.
func RangeBytes() (size int64, limited bool) { return rangeBytes, false }

// addressLimit has nothing to tell in this build.
func addressLimit() string { return "" }

// Limit returns the handle of the end of the address range: all others are lower.
func Limit() Handle { return handleOfPage(limitPage) }

func pageEntry(page uint32) uint32       { return pageTab[page] }
func setPageEntry(page uint32, e uint32) { pageTab[page] = e }
func spanAt(id uint32) *span             { return &spanSlabs[id>>slabShift][id&(slabSize-1)] }
func runAt(id uint32) *freeRun           { return &runSlabs[id>>slabShift][id&(slabSize-1)] }
func dirtyWord(i uint32) *uint64         { return &dirtyTab[i] }

// backSpan makes spanAt(id) usable.
func backSpan(id uint32) {
	if s := &spanSlabs[id>>slabShift]; *s == nil {
		*s = new([slabSize]span)
	}
}

// backRun makes runAt(id) usable.
func backRun(id uint32) {
	if s := &runSlabs[id>>slabShift]; *s == nil {
		*s = new([slabSize]freeRun)
	}
}

// onGoHeap tells whether the pages lie in Go's heap.
const onGoHeap = true

// growsInPlace tells whether new pages join a free run just below them. Here they
// cannot: each growth is a Go allocation of its own.
const growsInPlace = false

// joinable tells whether a free run may reach from below into page.
func joinable(page uint32) bool {
	return page%segPages != 0 || !segStart[page/segPages]
}

// growPages returns by how many pages the used part of the range grows, from page
// top on, when n more are needed: it rounds up to whole segments.
func growPages(top, n uint32) uint32 {
	return (top+n+segPages-1)/segPages*segPages - top
}

// backPages gives memory to n pages that were never used, from start on. Each page
// gets it once.
func backPages(start, n uint32) {
	start, end := start/segPages, (start+n)/segPages
	mem := make([]byte, int(end-start)<<segShift)
	if p := uintptr(unsafe.Pointer(&mem[0])); p%pageSize != 0 {
		panic(fmt.Sprintf("mem: Go allocation of %d bytes at %#x is not page aligned", len(mem), p))
	}
	segStart[start] = true
	for i := start; i < end; i++ {
		atomic.StorePointer(&segments[i], unsafe.Pointer(&mem[int(i-start)<<segShift]))
	}
}

// Checked builds never return a page to the system and never fault pages in.

// pageAddr returns the address of a page.
func pageAddr(page uint32) unsafe.Pointer { return Ptr(handleOfPage(page)) }
func sysReturn(unsafe.Pointer, uintptr)   {}
func sysPopulate(unsafe.Pointer, uintptr) {}
func zeroPages([]byte) bool               { return false }

// dropPages fills memory that nobody is to read any more, so that a late reader shows.
func dropPages(b []byte) { fill(b, dropped) }

const dropped = 0xDB

// storeCounter sets a counter that other goroutines read without a lock.
func storeCounter(p *int64, v int64) { atomic.StoreInt64(p, v) }
