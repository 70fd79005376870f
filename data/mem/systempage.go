package mem

import "syscall"

// The system maps and takes back memory in pages of its own: 4 KiB on amd64, but 4, 16 or 64 KiB on arm64. A system page can
// thus contain several of our pages, with different owners:
//
//	our pages:     | span | free | free | free | free | free | free | span |
//	system pages:  |             |             |             |             |
//	                      |pinned|       can be returned     |pinned|
//
// madvise refuses a range that starts inside a system page, but extends one that ends inside it, and so would destroy the
// start of the right span. Every range therefore passes wholeSystemPages before the system gets it.

// systemPage is the size of a system page in bytes, a power of two. Tests change it before the first allocation.
var systemPage = uintptr(syscall.Getpagesize())

// wholeSystemPages returns the largest part of the addresses [from, to) that consists of whole system pages.
// If there is none, both results are to.
func wholeSystemPages(from, to uintptr) (start, end uintptr) {
	mask := systemPage - 1
	start, end = (from+mask)&^mask, to&^mask
	if start >= end {
		return to, to
	}
	return start, end
}

// unpinned is wholeSystemPages for the numbers of our pages. Page 0 starts a system page.
func unpinned(from, to uint32) (start, end uint32) {
	first, last := wholeSystemPages(uintptr(from)<<pageShift, uintptr(to)<<pageShift)
	return uint32(first >> pageShift), uint32(last >> pageShift)
}

// systemFloor rounds a number of our pages down to whole system pages.
func systemFloor(pages uint32) uint32 { return pages &^ uint32((systemPage-1)>>pageShift) }

// systemCeil rounds a number of our pages up to whole system pages.
func systemCeil(pages uint32) uint32 { return systemFloor(pages + uint32((systemPage-1)>>pageShift)) }
