//go:build unix && !linux && !race && !memdebug

package mem

import "unsafe"

// madvFree lets the system take pages back when it needs memory. The number of
// this advice is the same on Darwin and the BSDs.
const madvFree = 5

func sysKeepOutOfCore([]byte) {}

// sysHuge does nothing: these systems choose page sizes themselves.
func sysHuge(unsafe.Pointer, uintptr, bool) {}

// sysReturn offers memory back to the system.
func sysReturn(p unsafe.Pointer, size uintptr) {
	// The error is ignored: if the system refuses, the pages merely stay resident.
	madvise(p, size, madvFree)
}

// zeroPages reports that it did nothing: pages given back may keep their bytes here.
func zeroPages([]byte) bool { return false }

// sysPopulate makes all pages of this memory resident. The bytes must belong to nobody.
func sysPopulate(p unsafe.Pointer, size uintptr) { touchPages(p, size) }
