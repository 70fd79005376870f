//go:build linux && !race && !memdebug

package mem

import (
	"syscall"
	"unsafe"
)

// Advice numbers for the madvise call of Linux. Package syscall has not all of
// them on every processor.
const (
	madvDontNeed      = 4
	madvHugePage      = 14
	madvNoHugePage    = 15
	madvDontDump      = 16
	madvPopulateWrite = 23 // since Linux 5.14
)

// sysKeepOutOfCore keeps reserved memory out of core dumps: a dump would visit
// every page of several terabytes.
func sysKeepOutOfCore(m []byte) {
	madvise(unsafe.Pointer(&m[0]), uintptr(len(m)), madvDontDump)
}

// sysHuge asks the system to use huge pages for this memory, or not to. It is
// harmless if the kernel refuses because it has no huge pages.
func sysHuge(p unsafe.Pointer, size uintptr, on bool) {
	advice := uintptr(madvNoHugePage)
	if on {
		advice = madvHugePage
	}
	madvise(p, size, advice)
}

// sysReturn gives memory back to the system; the bytes read as zeroes afterwards.
func sysReturn(p unsafe.Pointer, size uintptr) { madvise(p, size, madvDontNeed) }

// zeroPages gives whole pages back to the system, so that they read as zeroes, and reports
// whether it did: not if they are locked in memory.
func zeroPages(b []byte) bool {
	return madvise(unsafe.Pointer(&b[0]), uintptr(len(b)), madvDontNeed) == 0
}

// sysPopulate makes the whole system pages in this memory resident. The bytes must belong to nobody.
func sysPopulate(p unsafe.Pointer, size uintptr) {
	if madvise(p, size, madvPopulateWrite) == syscall.EINVAL {
		touchPages(p, size)
	}
}
