//go:build !race && !memdebug

package mem

import (
	"fmt"
	"sync"
	"unsafe"
)

// debugBuild is true in checked builds: those with the build tag race or memdebug.
const debugBuild = false

const (
	rangeBytesMax = 1 << (HandleBits + unitShift)
	rangeBytesMin = 64 << 20
	hugeSize      = 2 << 20  // bytes of a huge page, if system pages have 4 KiB
	systemPageMax = 64 << 10 // bytes of the largest system page on the supported processors

	pagesMax  = rangeBytesMax >> pageShift
	firstPage = systemPageMax >> pageShift // the first system page is unused: handle 0 lies there and means no block

	// The first bytes of the range never ask for huge pages: an idle server
	// touches a little of each of many spans and should use little memory.
	smallPagesBytes = 8 << 20

	growPagesSmall  = hugeSize >> pageShift  // pages by which the used part of the range grows
	growPagesLarge  = 16 << 20 >> pageShift  // pages by which it grows from growLargeAtPage on
	growLargeAtPage = 256 << 20 >> pageShift // number of the page from which growPagesLarge counts
)

// The address range and the tables that describe it. They are reserved once,
// before the first arena exists, and never move. There is one range per process,
// since a handle means the same block everywhere. Only touched parts of the
// tables cost memory.
var (
	rangeOnce sync.Once
	base      unsafe.Pointer         // first byte of the range, 2 MiB aligned
	limitPage uint32                 // number of pages in the range
	pageTab   *[pagesMax]uint32      // page -> span id, or run id | runTag
	spanTab   *[pagesMax]span        // span id -> span; guarded by the mutex of its arena
	runTab    *[pagesMax]freeRun     // run id -> free run; guarded by heap.mu
	dirtyTab  *[pagesMax / 64]uint64 // one bit per page, set for dirty pages (see heap.go)
)

// rangeShare is the part of a limited address space that data may take, in eighths. The rest
// is for Go's heap: buffers of clients, the stream, files that are read.
const rangeShare = 6

// reserveRange maps the range and its tables. Where the system limits the address space of the
// process it takes a part of what there is, so that the rest of the program has some, too. It
// panics if not even the smallest range can be mapped.
func reserveRange() {
	if mapRange(rangeBytesMax) == nil {
		return
	}
	free := 0 // what can be mapped, nearly: found from its highest bit down
	for step := rangeBytesMax / 2; step >= rangeBytesMin/8; step /= 2 {
		if m, err := sysReserve(free + step); err == nil {
			sysUnreserve(m)
			free += step
		}
	}
	size := max(free/8*rangeShare, rangeBytesMin) / hugeSize * hugeSize
	if err := mapRange(size); err != nil {
		panic(fmt.Sprintf("mem: cannot reserve %d bytes of address space%s: %v", size, addressLimit(), err))
	}
}

// RangeBytes returns how much data there is address space for, in bytes, and whether the
// system allowed less than the program wants.
func RangeBytes() (size int64, limited bool) {
	rangeOnce.Do(reserveRange)
	size = int64(limitPage) << pageShift
	return size, size < rangeBytesMax
}

// mapRange maps an address range of size bytes and its tables. After an error
// nothing is mapped.
func mapRange(size int) error {
	pages := size >> pageShift
	sizes := [...]int{
		size + hugeSize,
		pages * int(unsafe.Sizeof(pageTab[0])),
		pages * int(unsafe.Sizeof(spanTab[0])),
		pages * int(unsafe.Sizeof(runTab[0])),
		pages / 8,
	}
	var maps [len(sizes)][]byte
	for i, n := range sizes {
		m, err := sysReserve(n)
		if err != nil {
			for _, m := range maps[:i] {
				sysUnreserve(m)
			}
			return err
		}
		maps[i] = m
	}
	p := unsafe.Pointer(&maps[0][0])
	base = unsafe.Add(p, -uintptr(p)&(hugeSize-1))
	pageTab = (*[pagesMax]uint32)(unsafe.Pointer(&maps[1][0]))
	spanTab = (*[pagesMax]span)(unsafe.Pointer(&maps[2][0]))
	runTab = (*[pagesMax]freeRun)(unsafe.Pointer(&maps[3][0]))
	dirtyTab = (*[pagesMax / 64]uint64)(unsafe.Pointer(&maps[4][0]))
	limitPage = uint32(pages)
	return nil
}

// Ptr returns the address of h. The address stays readable for ever, but the
// bytes there belong to the caller only while the block lives. Ptr(0) is readable too.
//
//kvorum:inline
func Ptr(h Handle) unsafe.Pointer { return unsafe.Add(base, uintptr(h)<<unitShift) }

// at returns the address off bytes after h. Only checked builds use the third
// argument, the number of bytes that the caller reads or writes there.
func at(h Handle, off, _ int) unsafe.Pointer {
	return unsafe.Add(base, uintptr(h)<<unitShift+uintptr(off))
}

// Limit returns the handle of the end of the address range: all others are lower.
func Limit() Handle {
	rangeOnce.Do(reserveRange)
	return handleOfPage(limitPage)
}

func pageEntry(page uint32) uint32       { return pageTab[page] }
func setPageEntry(page uint32, e uint32) { pageTab[page] = e }
func spanAt(id uint32) *span             { return &spanTab[id] }
func runAt(id uint32) *freeRun           { return &runTab[id] }
func dirtyWord(i uint32) *uint64         { return &dirtyTab[i] }

// onGoHeap tells whether the pages lie in Go's heap.
const onGoHeap = false

// growsInPlace tells whether new pages join a free run just below them.
const growsInPlace = true

// joinable tells whether a free run may reach from below into page.
func joinable(uint32) bool { return true }

// growPages returns by how many pages the used part of the range grows, from page
// top on, when n more are needed.
func growPages(top, n uint32) uint32 {
	step := uint32(growPagesSmall)
	if top >= growLargeAtPage {
		step = growPagesLarge
	}
	return (top+n+step-1)/step*step - top
}

// backPages prepares n pages that were never used, from start on: it says whether
// they ask for huge pages. It is called once for each page.
func backPages(start, n uint32) {
	from := max(uintptr(start)<<pageShift, smallPagesBytes)
	to := uintptr(start+n) << pageShift
	if from < to && heap.huge {
		sysHuge(unsafe.Add(base, from), to-from, true)
	}
}

// pageAddr returns the address of a page.
func pageAddr(page uint32) unsafe.Pointer {
	return unsafe.Add(base, uintptr(page)<<pageShift)
}

// storeCounter sets a counter that other goroutines read without a lock. The
// mutex of the arena orders its writers. Its readers only need a recent value,
// so a plain store of one word is enough; an atomic one costs 5 ns more.
func storeCounter(p *int64, v int64) { *p = v }

// backSpan and backRun give memory to an entry of spanTab or runTab. Here all
// entries have it from the start.
func backSpan(uint32) {}
func backRun(uint32)  {}
