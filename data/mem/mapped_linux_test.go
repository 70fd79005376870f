//go:build linux && !race && !memdebug

package mem

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"unsafe"
)

// residentPages counts how many units of 4 KiB are in memory, among n pages of 8 KiB from page on. In a system page
// that is imitated, one resident unit stands for all.
func residentPages(t *testing.T, page, n uint32) (count int) {
	t.Helper()
	const unit = 4096
	actual := uintptr(syscall.Getpagesize())
	first := systemFloor(page)
	size := uintptr(systemCeil(page+n)-first) << pageShift
	vec := make([]byte, size/actual)
	_, _, e := syscall.Syscall(syscall.SYS_MINCORE, uintptr(pageAddr(first)), size, uintptr(unsafe.Pointer(unsafe.SliceData(vec))))
	if e != 0 {
		t.Fatalf("mincore: %v", e)
	}
	for at := uintptr(page-first) << pageShift; at < uintptr(page+n-first)<<pageShift; at += unit {
		start := at - at%systemPage
		if slices.ContainsFunc(vec[start/actual:(start+systemPage)/actual], func(v byte) bool { return v&1 != 0 }) {
			count++
		}
	}
	return count
}

// Freed pages must go back to the system after about a second, not earlier, and
// must stay readable.
func TestFreePagesGoBackToTheSystem(t *testing.T) {
	settle(t)
	a := NewArena()
	defer a.Close()
	h := a.Alloc(100<<20, KindBlob)
	for i := 0; i < 100<<20; i += 4096 {
		Store8(h, i, 1)
	}
	page, n := h.page(), uint32(100<<20>>pageShift)
	full := residentPages(t, page, n)
	if full != 100<<20/4096 {
		t.Fatalf("%d pages resident after touching all", full)
	}
	now := housekeeping.lastMs
	for range 1 + aheadPagesMax/returnPagesMax { // pages that were faulted in ahead of use go back now
		now += 2000
		Housekeep(now)
	}
	before := ReadStats()
	a.Free(h, KindBlob)
	Housekeep(now + 900)
	CatchUp(100 << 20)
	if got := residentPages(t, page, n); got != full {
		t.Fatalf("%d of %d pages left after 0.9 s", got, full)
	}
	Housekeep(now + 1100)
	if got := residentPages(t, page, n); got != full-returnPagesMax*2 {
		t.Fatalf("%d of %d pages left after one call past the second", got, full)
	}
	CatchUp(returnPagesMax << pageShift * 10)
	if got := residentPages(t, page, n); got != full-returnPagesMax*2*11 {
		t.Fatalf("%d of %d pages left after catching up by ten calls", got, full)
	}
	for i := range int64(100<<20>>pageShift/returnPagesMax) - 11 {
		Housekeep(now + 1200 + i)
	}
	if got := residentPages(t, page, n); got != 0 {
		t.Fatalf("%d pages left", got)
	}
	after := ReadStats()
	if after.Returned-before.Returned != 100<<20 || before.Resident-after.Resident != 100<<20 || after.Spans != before.Spans-100<<20 {
		t.Fatalf("before %+v, after %+v", before, after)
	}
	if Load64(h, 0) != 0 {
		t.Fatal("returned page does not read as zero")
	}
	validateHeap(t)
}

// From warmSpans spans of a class on, an arena must fault in each new span as a whole. When
// such a span is freed, the page heap must count all its pages as dirty, used or not.
func TestSpansOfAGrowingClassAreWarm(t *testing.T) {
	settle(t)
	a := NewArena()
	defer a.Close()
	seen := map[uint32]bool{} // first pages of spans
	for {
		h := a.Alloc(1000, KindBlob)
		sp := spanAt(pageEntry(h.page()))
		if seen[sp.start] {
			continue
		}
		seen[sp.start] = true
		Store8(h, 0, 1)
		from, to := unpinned(sp.start+1, sp.start+sp.pages) // the system pages that neither the store nor a neighbour has touched
		resident, all := residentPages(t, from, to-from), int(to-from)<<pageShift/4096
		full := tab.classes[sp.class].pages
		held := a.classPages[sp.class] - sp.pages // before this span
		if warm := held >= spanShare*full; all > 0 && warm != (resident == all) {
			t.Fatalf("span %d: %d of %d pages resident", len(seen), resident, all)
		}
		if held < (spanShare+4)*full {
			continue
		}
		pages, before := int64(sp.pages), heap.dirtyFree+heap.pinned
		a.Free(h, KindBlob)
		a.trim()
		a.trim()
		if got := heap.dirtyFree + heap.pinned - before; got != pages {
			t.Errorf("%d of %d resident pages known", got, pages)
		}
		return
	}
}

// While memory grows fast, the next pages must be resident before they are
// needed. When the growth ends, these pages must go back to the system.
func TestPopulateAheadOfFastGrowth(t *testing.T) {
	settle(t)
	SetHugePages(true)
	defer SetHugePages(false)
	a := NewArena()
	defer a.Close()
	now := housekeeping.lastMs + 1000
	Housekeep(now)
	grow := func(mib int) {
		for range mib << 20 / 1024 {
			Store64(a.Alloc(1024, KindRecord), 0, 1)
		}
	}
	populated := ReadStats().Populated
	for range 10 { // 2 MiB per 200 ms is slow growth
		grow(2)
		now += 200
		Housekeep(now)
	}
	if got := ReadStats().Populated; got != populated {
		t.Fatalf("populated %d bytes for slow growth", got-populated)
	}
	for range 10 { // 320 MiB/s
		grow(32)
		now += 100
		Housekeep(now)
	}
	s := ReadStats()
	if s.Populated-populated < 64<<20 {
		t.Fatalf("populated %d bytes while 320 MiB were allocated", s.Populated-populated)
	}
	if ahead := heap.dirtyFree << pageShift; ahead > aheadPagesMax<<pageShift || ahead < 8<<20 {
		t.Fatalf("%d bytes ahead", ahead)
	}
	ready := 0
	for e := heap.qhead; e != 0; e = runAt(e).qnext {
		r := runAt(e)
		for page := r.start; page < r.start+r.pages; page++ {
			if *dirtyWord(page / 64)>>(page%64)&1 != 0 {
				ready += residentPages(t, page, 1)
			}
		}
	}
	if ready != int(heap.dirtyFree)*2 {
		t.Fatalf("%d of %d pages ahead are resident", ready/2, heap.dirtyFree)
	}
	for range 3 + aheadPagesMax/returnPagesMax {
		now += 1000
		Housekeep(now)
	}
	if heap.dirtyFree != 0 {
		t.Fatalf("%d pages still held ahead of no growth", heap.dirtyFree)
	}
}

// Every handle below Limit must be readable, whether its page was used, freed or
// never touched.
func TestWholeRangeIsReadable(t *testing.T) {
	for h := Handle(1); h < Limit(); h += Limit() / 1000 {
		_ = Load64(h, 0)
	}
	_ = Load64(Limit()-1, 0)
	if Limit() > 1<<HandleBits {
		t.Fatalf("limit %#x", uint64(Limit()))
	}
}

// A write to a freed block can overwrite its link to the next free block. Alloc
// must notice this instead of handing out a wrong block.
func TestStrayLinkIsFound(t *testing.T) {
	a := NewArena()
	defer a.Close()
	h := a.Alloc(40, KindOther)
	keep := a.Alloc(40, KindOther)
	a.Free(h, KindOther)
	Store64(h, 0, 12345)
	if got := recovered(func() { a.Alloc(40, KindOther) }); !strings.Contains(got, "was written") {
		t.Fatalf("recovered %q", got)
	}
	Store64(h, 0, 0)
	a.Free(keep, KindOther)
	if got := recovered(func() { a.Free(keep, KindOther) }); !strings.Contains(got, "0 live blocks") {
		t.Fatalf("recovered %q", got)
	}
}

// On kernels that cannot fault pages in on request, touchPages must make them resident.
func TestTouchedPagesAreResident(t *testing.T) {
	a := NewArena()
	defer a.Close()
	big := a.Alloc(1<<20, KindBlob)
	touchPages(Ptr(big), 1<<20)
	if got := residentPages(t, big.page(), 1<<20>>pageShift); got != 256 {
		t.Fatalf("%d of 256 pages touched", got)
	}
}
