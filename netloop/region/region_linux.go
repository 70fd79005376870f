//go:build !portable

package region

import (
	"runtime/metrics"
	"slices"
	"syscall"
	"unsafe"
)

// Set has the regions of one event loop. Few connections have so much input, so slices are enough.
type Set struct {
	used, free [][]byte
	spare      int // fewest unused regions since the last Trim
}

// keepMax is the size in bytes of the largest region that is kept for the next values.
const keepMax = 16 << 20

// The address space that regions leave to the runtime.
const (
	heapHeadroom  = 64 << 20 // the heap grows in steps of this size, and never shrinks
	stackHeadroom = 8 << 20  // for what lies outside of the heap
)

// CanGrow reports whether a limit of the address space lets buf get a capacity of size bytes. A region needs room only for
// what it gains, because the kernel moves it without a copy.
func (r *Set) CanGrow(buf []byte, size int) bool {
	if r.find(buf) >= 0 {
		size -= cap(buf)
	}
	return fits(size)
}

// fits reports whether a limit of the address space leaves room for size more bytes of regions.
func fits(size int) bool {
	free := FreeAddressSpace()
	return int64(size)+heapHeadroom <= free || int64(size)+stackHeadroom <= free && idleHeap() >= heapHeadroom/2
}

// idleHeap returns how much address space Go's heap has mapped for garbage, or does not use.
func idleHeap() int64 {
	list := []metrics.Sample{
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(list)
	return int64(list[0].Value.Uint64()+list[1].Value.Uint64()+list[2].Value.Uint64()) - int64(list[3].Value.Uint64())
}

// Take returns an empty region with a capacity of at least size bytes, nil if the system gives
// none.
func (r *Set) Take(size int) []byte {
	for i, region := range slices.Backward(r.free) {
		if len(region) >= size {
			r.free = slices.Delete(r.free, i, i+1)
			r.spare = min(r.spare, len(r.free))
			r.used = append(r.used, region)
			return region[:0]
		}
	}
	if !fits(size) {
		return nil
	}
	region, err := syscall.Mmap(-1, 0, wholePages(size), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_NORESERVE)
	if err != nil {
		return nil
	}
	r.used = append(r.used, region)
	return region[:0]
}

// find returns the index of the region that buf is the last part of, -1 if there is none.
func (r *Set) find(buf []byte) int {
	if len(r.used) == 0 || cap(buf) == 0 {
		return -1
	}
	end := &buf[:cap(buf)][cap(buf)-1]
	return slices.IndexFunc(r.used, func(region []byte) bool { return &region[len(region)-1] == end })
}

// Grow makes the region of buf larger, so that buf has a capacity of at least size, and returns
// buf at its new address; buf must not be used any more. It returns nil if buf lies in no region.
// Consumed bytes in front of buf are removed if they are more than buf itself.
func (r *Set) Grow(buf []byte, size int) []byte {
	i := r.find(buf)
	if i < 0 {
		return nil
	}
	old := r.used[i]
	used := len(old) - cap(buf)
	if used > len(buf) {
		copy(old, buf)
		used = 0
	}
	capacity := wholePages(used + size)
	if capacity > len(old) {
		at, _, e := syscall.Syscall6(syscall.SYS_MREMAP, uintptr(unsafe.Pointer(&old[0])), uintptr(len(old)), uintptr(capacity), mayMove, 0, 0)
		if e != 0 {
			return nil
		}
		r.used[i] = unsafe.Slice((*byte)(*(*unsafe.Pointer)(unsafe.Pointer(&at))), capacity)
	}
	return r.used[i][used : used+len(buf)]
}

// Put takes the region that buf lies in back, and reports whether there was one.
func (r *Set) Put(buf []byte) bool {
	i := r.find(buf)
	if i < 0 {
		return false
	}
	region := r.used[i]
	r.used = slices.Delete(r.used, i, i+1)
	if len(region) > keepMax {
		unmap(region)
	} else {
		r.free = append(r.free, region)
	}
	return true
}

// Trim gives regions back to the system that nobody needed since the last Trim.
func (r *Set) Trim() {
	for _, region := range r.free[:r.spare] {
		unmap(region)
	}
	r.free = slices.Delete(r.free, 0, r.spare)
	r.spare = len(r.free)
}

// Close gives all unused regions back to the system.
func (r *Set) Close() {
	r.spare = len(r.free)
	r.Trim()
}

// unmap gives a region back to the system. The only possible error is an address range that is no mapping, which
// cannot happen here.
func unmap(region []byte) {
	syscall.Syscall(syscall.SYS_MUNMAP, uintptr(unsafe.Pointer(&region[0])), uintptr(len(region)), 0)
}

const mayMove = 1 // MREMAP_MAYMOVE

// wholePages returns the size of the mapping that the system makes for size bytes. Regions are only moved and unmapped as a whole.
func wholePages(size int) int {
	page := syscall.Getpagesize()
	return (size + page - 1) / page * page
}
