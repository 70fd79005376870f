package table

import (
	"math/bits"

	"kvorum/data/mem"
)

// Scan does one step of a scan over all records: it calls fn for every record of the bucket
// that cursor stands for, and returns the cursor for the next step. A scan begins with cursor
// 0 and ends when Scan returns 0. A record that is in the table from the first step to the
// last is reported at least once, even if the table grows or shrinks between the steps; some
// records may be reported twice. fn must not change the table.
//
// The cursor counts buckets in the order of their reversed numbers, that is, with the highest
// bit of the bucket number changing fastest. A bucket is visited together with the bucket that
// was split from it. So when a split or a merge moves records, the old and the new bucket are
// both before the cursor or both after it.
func (t *Table) Scan(cursor uint64, fn func(Slot)) uint64 {
	if t.buckets == 0 {
		return 0
	}
	mask := uint64(t.mask)
	i := uint32(cursor & mask)
	t.scanChain(i, fn)
	if i < t.split {
		t.scanChain(i+t.mask+1, fn)
	}
	cursor |= ^mask
	return bits.Reverse64(bits.Reverse64(cursor) + 1)
}

// scanChain calls fn for every record in the chain of primary bucket i.
func (t *Table) scanChain(i uint32, fn func(Slot)) {
	for b := t.at(i); b != 0; b = next(b) {
		for s := range SlotCount {
			if mem.Load8(b, s) != 0 {
				fn(Slot{b, int32(s)})
			}
		}
	}
}

// Walk calls fn for every record of primary bucket i (0 .. Buckets-1) and its
// overflow chain. fn may Replace the handle of the slot.
func (t *Table) Walk(i int, fn func(Slot)) { t.scanChain(uint32(i), fn) }

// Collect appends the handles of the records of primary bucket i and of its overflow buckets
// to dst, up to the capacity of dst, and returns dst.
func (t *Table) Collect(i int, dst []mem.Handle) []mem.Handle {
	for b := t.at(uint32(i)); b != 0; b = next(b) {
		for n := range SlotCount {
			if mem.Load8(b, n) != 0 && len(dst) < cap(dst) {
				dst = append(dst, slotHandle(b, n))
			}
		}
	}
	return dst
}

// CollectVisits is Collect, and it also clears the flag Visited of the collected records: for
// each record whose flag was set it sets a bit in bits, bit n for record n of dst. The
// capacity of dst must be at most 32.
func (t *Table) CollectVisits(i int, dst []mem.Handle, bits uint32) ([]mem.Handle, uint32) {
	for b := t.at(uint32(i)); b != 0; b = next(b) {
		meta := mem.Load32(b, metaOffset)
		taken := meta
		for n := range SlotCount {
			if mem.Load8(b, n) != 0 && len(dst) < cap(dst) {
				bits |= meta >> n & 1 << len(dst)
				taken &^= 1 << n
				dst = append(dst, slotHandle(b, n))
			}
		}
		if taken != meta {
			mem.Store32(b, metaOffset, taken)
		}
	}
	return dst, bits
}

// chainLen returns the number of records in the chain of primary bucket i.
func (t *Table) chainLen(i uint32) int {
	n := 0
	for b := t.at(i); b != 0; b = next(b) {
		for s := range SlotCount {
			if mem.Load8(b, s) != 0 {
				n++
			}
		}
	}
	return n
}

// Bytes returns the size of all blocks of memory that the table itself owns.
func (t *Table) Bytes() int {
	if t.buckets == 0 {
		return 0
	}
	n := mem.BlockSize(t.dir) + int(t.overflows)*mem.RoundSize(bucketSize)
	if t.buckets < segmentBuckets {
		return n + mem.BlockSize(mem.Handle(mem.Load64(t.dir, 0)))
	}
	segments := int(t.buckets+segmentBuckets-1) >> segmentShift
	return n + segments*mem.RoundSize(segmentBuckets*bucketSize)
}

// Blocks calls fn for every block of memory that the table itself owns.
func (t *Table) Blocks(fn func(mem.Handle)) {
	if t.dir == 0 {
		return
	}
	fn(t.dir)
	for i := uint32(0); i < t.buckets; i++ {
		if i&segmentMask == 0 {
			fn(mem.Handle(mem.Load64(t.dir, int(i>>segmentShift)*8)))
		}
		for b := next(t.at(i)); b != 0; b = next(b) {
			fn(b)
		}
	}
}
