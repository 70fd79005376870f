//go:build !race && !memdebug

package table

import (
	"math/bits"
	"unsafe"

	"kvorum/data/mem"
)

// Hint is the place where the search for a hash will begin, read without the lock of the
// shard. It may be wrong at any time, so it may only be used for prefetching.
type Hint struct {
	bucket mem.Handle
	tag    uint8
}

// recordTail is the distance from the start of a record to the address that is prefetched for
// its second cache line. In six of eight positions a record of 56 bytes lies in two lines.
const recordTail = 55

// Hint returns the place where the search for a hash will begin. It needs no lock of the
// shard: the memory of arenas is always readable, so a stale directory gives a wrong address
// but no fault, and to prefetch a wrong address does no harm.
func (t *Table) Hint(hash uint64) Hint {
	if t.buckets == 0 {
		return Hint{}
	}
	i := t.likelyBucket(hash)
	at := t.dir + mem.Handle(i>>segmentShift)
	if at >= mem.Limit() {
		return Hint{}
	}
	b := mem.Handle(mem.Load64(at, 0)) + mem.Handle(i&segmentMask)*(bucketSize/8)
	if b >= mem.Limit()-bucketSize/8 {
		return Hint{}
	}
	return Hint{b, tagOf(hash)}
}

// likelyBucket is bucketOf without a branch: after a wrong guess the processor would stop fetching for the keys that follow.
func (t *Table) likelyBucket(hash uint64) uint32 {
	i := uint32(hash) & t.mask
	splitAlready := uint32((int64(i) - int64(t.split)) >> 63)
	return i | uint32(hash)&(t.mask+1)&splitAlready
}

// Header returns the address of the table itself, for prefetching what Directory reads.
func (t *Table) Header() uintptr { return uintptr(unsafe.Pointer(t)) }

// Directory returns the address of the word of the directory that Hint reads, for prefetching. Like Hint it needs no lock.
func (t *Table) Directory(hash uint64) uintptr {
	return uintptr(mem.Ptr(min(t.dir+mem.Handle(t.likelyBucket(hash)>>segmentShift), mem.Limit()-1)))
}

// Bucket returns the address of the bucket, for prefetching.
func (h Hint) Bucket() uintptr { return uintptr(mem.Ptr(h.bucket)) }

// Record returns the addresses of the first and the second cache line of the first record
// whose tag matches, for prefetching, or 0, 0 if there is none. It reads the bucket, which
// should be prefetched by then.
func (h Hint) Record() (first, second uintptr) {
	record := h.Candidate()
	if record == 0 {
		return 0, 0
	}
	first = uintptr(mem.Ptr(record))
	return first, first + recordTail
}

// Candidate returns the handle of the record that Record finds, or 0.
func (h Hint) Candidate() mem.Handle {
	if h.bucket == 0 {
		return 0
	}
	x := mem.Load64(h.bucket, 0) ^ uint64(h.tag)*ones
	i := 0
	if z := (x - ones) &^ x & highs; z != 0 {
		i = bits.TrailingZeros64(z) >> 3
	} else {
		y := uint32(mem.Load16(h.bucket, 8)) ^ uint32(h.tag)*0x0101
		z := (y - 0x0101) &^ y & 0x8080
		if z == 0 {
			return 0
		}
		i = 8 + bits.TrailingZeros32(z)>>3
	}
	return slotHandle(h.bucket, i)
}
