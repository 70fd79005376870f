package table

import (
	"math/bits"

	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// init allocates the directory and the first bucket.
func (t *Table) init(a *mem.Arena) {
	t.dirCap = 2
	t.dir = a.Alloc(int(t.dirCap)*8, mem.KindTable)
	seg := a.Alloc(bucketSize, mem.KindTable)
	clear(mem.View(seg, bucketSize))
	mem.Store64(t.dir, 0, uint64(seg))
	t.buckets = 1
}

// Presize gives a table without buckets those that it would have after so many inserts, which then need no splits.
func (t *Table) Presize(a *mem.Arena, records int) {
	if t.buckets == 0 {
		t.Widen(a, records)
	}
}

// Widen is Presize for a table that has no records but may have buckets, so that a large table can be made in slices.
func (t *Table) Widen(a *mem.Arena, records int) {
	if t.count != 0 {
		invariants.Fail("table: widened with %d records", t.count)
	}
	n := uint32(records / loadMax)
	if n <= t.buckets {
		return
	}
	if t.buckets == 0 {
		t.init(a)
	}
	for t.buckets < n {
		t.addBucket(a)
	}
	t.mask = 1<<(bits.Len32(n)-1) - 1
	t.split = n - (t.mask + 1)
}

// Trim merges buckets until the table is not sparse. Only Presize and Widen make a table sparse.
func (t *Table) Trim(a *mem.Arena, hasher Hasher) {
	for t.isSparse() {
		t.shrink(a, hasher)
	}
}

func (t *Table) isSparse() bool { return t.buckets > 1 && t.count < t.buckets*loadMin }

// addBucket adds an empty primary bucket at the end. The first segment is copied to one of
// twice the size when it is full, up to 64 buckets (4 KB), so that small tables take little
// memory. Later segments have 64 buckets from the start.
func (t *Table) addBucket(a *mem.Arena) mem.Handle {
	n := t.buckets
	switch {
	case n < segmentBuckets && n&(n-1) == 0:
		old := mem.Handle(mem.Load64(t.dir, 0))
		seg := a.Alloc(int(n)*2*bucketSize, mem.KindTable)
		copy(mem.View(seg, int(n)*bucketSize), mem.View(old, int(n)*bucketSize))
		mem.Store64(t.dir, 0, uint64(seg))
		a.Free(old, mem.KindTable)
	case n&segmentMask == 0:
		if n>>segmentShift == t.dirCap {
			t.growDir(a)
		}
		seg := a.Alloc(segmentBuckets*bucketSize, mem.KindTable)
		mem.Store64(t.dir, int(n>>segmentShift)*8, uint64(seg))
	}
	b := t.at(n)
	clear(mem.View(b, bucketSize))
	t.buckets++
	return b
}

// growDir replaces the directory by one with room for twice as many segments.
func (t *Table) growDir(a *mem.Arena) {
	dir := a.Alloc(int(t.dirCap)*16, mem.KindTable)
	copy(mem.View(dir, int(t.dirCap)*8), mem.View(t.dir, int(t.dirCap)*8))
	a.Free(t.dir, mem.KindTable)
	t.dir = dir
	t.dirCap *= 2
}

// dropBucket removes the last primary bucket and frees memory that is not needed any more.
func (t *Table) dropBucket(a *mem.Arena) {
	n := t.buckets - 1
	switch {
	case n == 0:
		a.Free(mem.Handle(mem.Load64(t.dir, 0)), mem.KindTable)
	case n < segmentBuckets && n&(n-1) == 0:
		old := mem.Handle(mem.Load64(t.dir, 0))
		seg := a.Alloc(int(n)*bucketSize, mem.KindTable)
		copy(mem.View(seg, int(n)*bucketSize), mem.View(old, int(n)*bucketSize))
		mem.Store64(t.dir, 0, uint64(seg))
		a.Free(old, mem.KindTable)
	case n&segmentMask == 0:
		a.Free(mem.Handle(mem.Load64(t.dir, int(n>>segmentShift)*8)), mem.KindTable)
	}
	t.buckets = n
}

// moved is one record on its way to another bucket.
type moved struct {
	handle mem.Handle
	hash   uint64
	flags  uint32
	tag    uint8
}

// splitScratch is for how many records a split or a merge has room on the stack. For a longer
// chain, a few in a billion with a good hash, it allocates Go memory.
const splitScratch = 64

// grow splits one bucket: about half of its records move to a new bucket.
func (t *Table) grow(a *mem.Arena, hasher Hasher) {
	t.addBucket(a)
	from := t.split
	bit := t.mask + 1
	to := from + bit
	if to != t.buckets-1 {
		invariants.Fail("table: split of %d makes %d, not the last of %d", from, to, t.buckets)
	}
	t.split++
	if t.split == bit {
		t.mask = t.mask<<1 | 1
		t.split = 0
	}
	var list [splitScratch]moved
	all := t.drain(a, t.at(from), list[:0])
	prefetchRecords(all)
	for i := range all {
		m := &all[i]
		m.hash = hasher.HashOf(m.handle)
		t.put(a, t.at(t.bucketOf(m.hash)), m.tag, m.handle, m.flags)
	}
	t.prefetchSplit()
}

// shrink merges the last bucket into the one it was split from.
func (t *Table) shrink(a *mem.Arena, hasher Hasher) {
	last := t.buckets - 1
	if t.split == 0 {
		t.mask >>= 1
		t.split = t.mask + 1
	}
	t.split--
	var list [splitScratch]moved
	all := t.drain(a, t.at(last), list[:0])
	to := t.at(last - (t.mask + 1))
	t.dropBucket(a)
	if last < segmentBuckets {
		to = t.at(last - (t.mask + 1)) // the first segment may have moved
	}
	for i := range all {
		t.put(a, to, all[i].tag, all[i].handle, all[i].flags)
	}
}

// drain empties a chain, frees its overflow buckets and returns its records.
func (t *Table) drain(a *mem.Arena, first mem.Handle, dst []moved) []moved {
	for b := first; b != 0; {
		for i := range SlotCount {
			if tag := mem.Load8(b, i); tag != 0 {
				dst = append(dst, moved{handle: slotHandle(b, i), flags: gather(b, i), tag: tag})
			}
		}
		n := next(b)
		if b != first {
			a.Free(b, mem.KindTable)
			t.overflows--
		}
		b = n
	}
	clear(mem.View(first, bucketSize))
	return dst
}

// prefetchRecords prefetches the first 16 records, whose hashes are needed next. Without it
// each record would cost a wait for memory.
func prefetchRecords(all []moved) {
	var addrs [16]uintptr
	n := 0
	for i := range all {
		if n == len(addrs) {
			break
		}
		addrs[n] = uintptr(mem.Ptr(all[i].handle))
		n++
	}
	mem.Prefetch16(&addrs, n)
}

// prefetchSplit prefetches the bucket that the next split will need.
func (t *Table) prefetchSplit() {
	var addrs [16]uintptr
	addrs[0] = uintptr(mem.Ptr(t.at(t.split)))
	mem.Prefetch16(&addrs, 1)
}
