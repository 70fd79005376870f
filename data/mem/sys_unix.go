//go:build unix && !race && !memdebug

package mem

import (
	"fmt"
	"syscall"
	"unsafe"
)

// sysReserve maps size bytes of zeroed memory. A page takes no physical memory
// until it is touched. The memory refuses huge pages until backPages asks for them:
// with system pages of 16 or 64 KiB, the first touch would take 32 or 512 MiB.
func sysReserve(size int) ([]byte, error) {
	m, err := syscall.Mmap(-1, 0, size, syscall.PROT_READ|syscall.PROT_WRITE,
		syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_NORESERVE)
	if err == nil {
		sysKeepOutOfCore(m)
		sysHuge(unsafe.Pointer(&m[0]), uintptr(len(m)), false)
	}
	return m, err
}

// madvise gives advice for the whole system pages among size bytes from p on. It never affects a byte outside of them.
func madvise(p unsafe.Pointer, size, advice uintptr) syscall.Errno {
	start, end := wholeSystemPages(uintptr(p), uintptr(p)+size)
	if start == end {
		return 0
	}
	return kernelMadvise(unsafe.Add(p, start-uintptr(p)), end-start, advice)
}

// kernelMadvise is the system call. Tests replace it to imitate a kernel with larger pages.
var kernelMadvise = func(p unsafe.Pointer, size, advice uintptr) syscall.Errno {
	_, _, e := syscall.Syscall(syscall.SYS_MADVISE, uintptr(p), size, advice)
	return e
}

// addressLimit tells in an error of memory which limit of the process bounds its address
// space, "" without one.
func addressLimit() string {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_AS, &limit); err != nil || limit.Cur >= 1<<62 {
		return ""
	}
	return fmt.Sprintf(" (ulimit -v, the limit of address space, is %d kB)", limit.Cur>>10)
}

// sysUnreserve unmaps memory that sysReserve mapped and nobody has used yet.
func sysUnreserve(m []byte) {
	// The error is ignored: a failure only leaves address space reserved.
	_ = syscall.Munmap(m)
}

// dropPages gives whole pages back to the system, whose bytes nobody reads any more.
func dropPages(b []byte) { sysReturn(unsafe.Pointer(&b[0]), uintptr(len(b))) }

// touchPages makes all pages of this memory resident by writing a byte to each.
// The bytes must belong to nobody.
func touchPages(p unsafe.Pointer, size uintptr) {
	const step = 4096 // the smallest system page
	for off := uintptr(0); off < size; off += step {
		*(*byte)(unsafe.Add(p, off)) = 0
	}
}
