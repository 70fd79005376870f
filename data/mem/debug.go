//go:build race || memdebug

package mem

import (
	"bytes"
	"unsafe"

	"kvorum/internal/invariants"
)

// Checks of the builds with the tag race or memdebug. In these builds a block is
// followed by a red zone, whose contents nobody but the allocator may change:
//
//	| usable bytes (BlockSize) | red zone: words that depend on their address |
//
// The red zone says whether the block is live or freed, so it finds writes
// past the end, double frees and accesses to freed blocks. A freed block is
// filled with deadFill and waits in quarantine before it can be used again; a
// write to it is found when it leaves the quarantine or is handed out again. The
// size of the zone keeps blocks whose size is a multiple of 64 aligned to 64.

const (
	zoneSmall    = 8        // bytes of a red zone
	zoneAligned  = 64       // bytes of a red zone if the block size is a multiple of 64
	largeRedZone = pageSize // bytes after a block of whole pages; its red zone is in them

	liveMark = 0xa5a5a5a5c3c3c3c3 // in the red zone of a live block, see zoneWord
	deadMark = 0x5a5a5a5a3c3c3c3c // in the red zone of a freed block

	freshFill = 0xda // contents of a new block: not zero, as nobody may rely on zeroes
	deadFill  = 0xdb // contents of a freed block

	quarantineBlocks = 512     // blocks in the quarantine of an arena, at most
	quarantineBytes  = 1 << 20 // bytes of these blocks, at most
)

// quarantine is a queue of freed blocks that must not be used again yet, guarded
// by the arena's mutex.
type quarantine struct {
	ring        [quarantineBlocks]Handle
	head, count int
	bytes       int
}

// redZone returns the size of the red zone after a block of size bytes.
func redZone(size int) int {
	if size%zoneAligned == 0 {
		return zoneAligned
	}
	return zoneSmall
}

// zone returns the words of the red zone of a block.
func zone(sp *span, h Handle) []uint64 {
	n := redZone(int(sp.size)) / 8
	return unsafe.Slice((*uint64)(unsafe.Add(Ptr(h), sp.size)), n)
}

// zoneWord returns what word i of the red zone of block h must hold. mark is
// liveMark or deadMark.
func zoneWord(h Handle, mark uint64, i int) uint64 {
	return mark ^ uint64(h)*0x9e3779b97f4a7c15 ^ uint64(i)
}

func setZone(sp *span, h Handle, mark uint64) {
	words := zone(sp, h)
	for i := range words {
		words[i] = zoneWord(h, mark, i)
	}
}

// bytesOf returns all usable bytes of a block, without the checks of View.
func bytesOf(sp *span, h Handle) []byte {
	return unsafe.Slice((*byte)(Ptr(h)), int(sp.size))
}

// fill sets all bytes of b to v. The race detector checks a copy as one range, and a loop byte by byte.
func fill(b []byte, v byte) {
	for done := copy(b, []byte{v}); done < len(b); {
		done += copy(b[done:], b[:done])
	}
}

// debugReuse checks that nobody wrote to a block since it was freed. Its
// first 8 bytes are the link of the free list.
func (a *Arena) debugReuse(sp *span, h Handle) {
	if zone(sp, h)[0] != zoneWord(h, deadMark, 0) {
		a.failLocked("mem: free block %#x: red zone %#x written", uint64(h), zone(sp, h)[0])
	}
	a.checkDead(sp, h, 8)
}

// checkDead checks that a freed block still holds deadFill, except in its first
// from bytes.
func (a *Arena) checkDead(sp *span, h Handle, from int) {
	dead := bytesOf(sp, h)[from:]
	if bytes.Count(dead, []byte{deadFill}) == len(dead) {
		return
	}
	for i, b := range dead {
		if b != deadFill {
			a.failLocked("mem: block %#x of %d bytes was written after free at byte %d: %#x",
				uint64(h), sp.size, from+i, b)
		}
	}
}

// debugAlloc fills a block that Alloc is about to return, and marks it as live.
func debugAlloc(sp *span, h Handle) {
	fill(bytesOf(sp, h), freshFill)
	setZone(sp, h, liveMark)
}

// debugFree checks a block, fills it and puts it in quarantine. If the quarantine
// is full, its oldest blocks go back to their spans.
func (a *Arena) debugFree(sp *span, h Handle) {
	if b := blockOf(sp, h); b != h {
		a.failLocked("mem: free of %#x inside block %#x", uint64(h), uint64(b))
	}
	if h >= sp.bump {
		a.failLocked("mem: free of %#x, never allocated: its span is used up to %#x", uint64(h), uint64(sp.bump))
	}
	a.checkZone(sp, h, "free")
	fill(bytesOf(sp, h), deadFill)
	setZone(sp, h, deadMark)
	q := &a.quarantine
	if q.count == quarantineBlocks {
		a.leaveQuarantine()
	}
	q.ring[(q.head+q.count)%quarantineBlocks] = h
	q.count++
	q.bytes += int(sp.size)
	for q.bytes > quarantineBytes {
		a.leaveQuarantine()
	}
}

// leaveQuarantine gives the oldest block of the quarantine back to its span.
func (a *Arena) leaveQuarantine() {
	q := &a.quarantine
	h := q.ring[q.head]
	id := pageEntry(h.page())
	sp := spanAt(id)
	q.head = (q.head + 1) % quarantineBlocks
	q.count--
	q.bytes -= int(sp.size)
	if zone(sp, h)[0] != zoneWord(h, deadMark, 0) {
		a.failLocked("mem: freed block %#x: red zone %#x written", uint64(h), zone(sp, h)[0])
	}
	a.checkDead(sp, h, 0)
	a.freeBlock(id, sp, h)
}

// flushQuarantine gives all blocks of the quarantine back to their spans. It
// does not defer the unlock, as a failed check has unlocked the mutex already.
func (a *Arena) flushQuarantine() {
	a.mu.Lock()
	for a.quarantine.count > 0 {
		a.leaveQuarantine()
	}
	a.mu.Unlock()
}

// debugLive tells whether a block of a span is live, and checks its red zone.
func (a *Arena) debugLive(sp *span, h Handle) bool {
	if zone(sp, h)[0] == zoneWord(h, deadMark, 0) {
		return false
	}
	a.checkZone(sp, h, "walk")
	return true
}

// checkZone checks that a block is live and that its red zone was not overwritten.
// what names the operation in the message of a failure.
func (a *Arena) checkZone(sp *span, h Handle, what string) {
	for i, v := range zone(sp, h) {
		switch v {
		case zoneWord(h, liveMark, i):
		case zoneWord(h, deadMark, i):
			a.failLocked("mem: %s of %#x, which is freed already", what, uint64(h))
		default:
			a.failLocked("mem: %s of %#x: %d bytes at %d after its %d bytes are overwritten: %#x",
				what, uint64(h), 8, i*8, sp.size, v)
		}
	}
}

// blockOf returns the start of the block of span sp that h lies in. It needs no
// lock: it reads only fields that do not change while the block lives.
func blockOf(sp *span, h Handle) Handle {
	first := sp.first()
	if sp.class == classLarge {
		return first
	}
	stride := Handle(tab.classes[sp.class].stride)
	return first + (h-first)/stride*stride
}

// checkAccess checks that the size bytes that begin off bytes after h belong to
// the live block that h lies in.
//
// The race detector watches the access itself, which conflicts with the fill of a
// concurrent Free. Watching the dozen loads of this check, too, would take most of a test's time.
//
//go:norace
//go:nocheckptr
func checkAccess(h Handle, off, size int) {
	e := uint32(0)
	if h < Limit() {
		e = pageEntry(h.page())
	}
	if e == 0 || e&runTag != 0 || spanAt(e).arena == 0 {
		invariants.Fail("mem: access to %#x, which is not in a block (page entry %#x)", uint64(h), e)
	}
	sp := spanAt(e)
	b := blockOf(sp, h)
	if v := *(*uint64)(unsafe.Add(livePtr(b), sp.size)); v != zoneWord(b, liveMark, 0) {
		invariants.Fail("mem: access to %#x in block %#x of %d bytes: freed or overrun, red zone %#x",
			uint64(h), uint64(b), sp.size, v)
	}
	from := int(h-b)<<unitShift + off
	if from < 0 || size < 0 || from+size > int(sp.size) {
		invariants.Fail("mem: access to bytes %d..%d of block %#x of %d bytes", from, from+size, uint64(b), sp.size)
	}
}
