package mem

import "sync/atomic"

// Stats tells what the memory is used for, in bytes. Returned and Populated only
// grow; the other fields are the current values.
type Stats struct {
	Used      [KindCount]int64 // by kind: sum of BlockSize over the live blocks
	Total     int64            // sum of Used
	Spans     int64            // pages of spans; Spans-Total is fragmentation
	Free      int64            // free pages, resident or not
	Resident  int64            // pages of spans, and free pages not yet returned: an upper limit
	Metadata  int64            // tables that describe the pages
	Returned  int64            // resident pages that were ever returned to the system
	Populated int64            // pages that were ever faulted in ahead of use
}

// Stats returns the statistics of one arena; only Used, Total and Spans are set.
func (a *Arena) Stats() Stats {
	var s Stats
	a.mu.Lock()
	defer a.mu.Unlock()
	s.add(a)
	return s
}

// add adds the statistics of an arena, whose mutex must be held.
func (s *Stats) add(a *Arena) {
	for k := range s.Used {
		s.Used[k] += a.used[k]
	}
	s.Total += a.total
	s.Spans += a.pages << pageShift
}

// ReadStats returns the statistics of all arenas and of the page heap. It reads
// one arena after the other, each under its mutex, so the sums mix slightly
// different times while other goroutines allocate and free.
func ReadStats() Stats {
	var s Stats
	for _, a := range openArenas() {
		a.mu.Lock()
		s.add(a)
		a.mu.Unlock()
	}
	heap.mu.Lock()
	defer heap.mu.Unlock()
	s.Free = (heap.freePages + heap.busyPages) << pageShift
	s.Resident = (heap.spanPages + heap.dirtyFree + heap.pinned + heap.busyPages) << pageShift
	s.Metadata = int64(heap.lastSpanID)*spanMetaSize + int64(heap.lastRunID)*runMetaSize +
		int64(heap.top)*pageMetaSize
	s.Returned = heap.returned << pageShift
	s.Populated = heap.populated << pageShift
	return s
}

// GoHeapBytes returns how many bytes of Go's heap the pages take: 0 in ordinary builds. In
// builds with the tag race or memdebug it is the size of all pages that were ever used.
func GoHeapBytes() int64 {
	if !onGoHeap {
		return 0
	}
	heap.mu.Lock()
	defer heap.mu.Unlock()
	return int64(heap.top) << pageShift
}

// UsedBytes returns the bytes of all live blocks of the arena, without a lock.
func (a *Arena) UsedBytes() int64 {
	return atomic.LoadInt64(&a.total)
}

// SpanBytes returns the bytes of the pages of all spans of the arena, without a
// lock. SpanBytes-UsedBytes is what free blocks and the unused tails of spans
// take: until compaction empties spans, only new blocks of the size classes of
// these spans can use it.
func (a *Arena) SpanBytes() int64 {
	return atomic.LoadInt64(&a.held)
}

// Bytes of metadata per span, free run and page.
const (
	spanMetaSize = 64
	runMetaSize  = 32
	pageMetaSize = 4
)
