package table

import "kvorum/data/mem"

// Walker is the place of a walk over all records, bucket by bucket, with Table.Next. The zero
// value is before the first record. The table must not change during the walk.
type Walker struct {
	bucket  mem.Handle
	primary uint32 // number of the next primary bucket
	slot    int32
}

// Next goes to the next record and returns its handle; ok is false at the end.
func (t *Table) Next(w *Walker) (h mem.Handle, ok bool) {
	for {
		if w.bucket == 0 {
			if w.primary >= t.buckets {
				return 0, false
			}
			w.bucket, w.slot = t.at(w.primary), 0
			w.primary++
			if t.count >= prefetchMin && w.primary < t.buckets {
				t.prefetchFirstLines(w.primary)
			}
		}
		for ; w.slot < SlotCount; w.slot++ {
			if mem.Load8(w.bucket, int(w.slot)) != 0 {
				h = slotHandle(w.bucket, int(w.slot))
				w.slot++
				return h, true
			}
		}
		w.bucket, w.slot = next(w.bucket), 0
	}
}

// prefetchMin is the number of records of a table from which on Next prefetches the records of
// the next bucket. The records of a smaller table are probably in the caches.
const prefetchMin = 2000

// prefetchFirstLines prefetches the first cache line of each record of primary bucket i. It
// leaves out overflow buckets.
func (t *Table) prefetchFirstLines(i uint32) {
	var addrs [16]uintptr
	b, n := t.at(i), 0
	for slot := range SlotCount {
		if mem.Load8(b, slot) != 0 {
			addrs[n] = uintptr(mem.Ptr(slotHandle(b, slot)))
			n++
		}
	}
	mem.Prefetch16(&addrs, n)
}
