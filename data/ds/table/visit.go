package table

import (
	"math/bits"

	"kvorum/data/mem"
)

// Visit walks over all records and returns each once, although the table may grow and
// shrink between its calls.
//
// The place of a hash is the number that its low 32 bits make in reverse order. A group is a
// bucket together with the bucket that was split from it, if any. The records of a group
// have one range of places, and splits and merges only divide such ranges or join them. The
// walk goes in the order of places. So it only has to remember the place that it has come
// to: whether it has passed a record depends on the hash of the record alone, not on the
// bucket that the record is in.
//
// A flag of the slots marks records that the walk must skip when it comes to them: records
// that its owner has handled already, or that were inserted after the walk began. The walk
// clears the flag in all slots that it has passed, so the next walk finds no flag set.

// PlaceEnd is the end of all places: Visit returns it when the walk is done.
const PlaceEnd = 1 << 32

// Place returns the place of a hash, 0 .. PlaceEnd-1.
func Place(hash uint64) uint64 { return uint64(bits.Reverse32(uint32(hash))) }

// group returns the group that the place at belongs to: its lower bucket i, its first place
// from, and the first place to after it.
func (t *Table) group(at uint64) (i uint32, from, to uint64) {
	i = bits.Reverse32(uint32(at)) & t.mask
	from = uint64(bits.Reverse32(i))
	return i, from, from + PlaceEnd>>bits.OnesCount32(t.mask)
}

// Visit does one step of a walk: it visits the group of buckets that the place at belongs
// to. It sets flag f of each record whose place is at or later and whose flag is clear, and
// calls fn for it. Then it clears all flags f of the group and returns the place where the
// next step begins. A walk begins at place 0 and ends when Visit returns PlaceEnd. fn can
// return false to stop early: then Visit returns at, and the next call for the same place
// goes on with the other records. fn must not insert or delete.
func (t *Table) Visit(at uint64, f Flag, hasher Hasher, fn func(Slot) bool) (next uint64) {
	if t.buckets == 0 {
		return PlaceEnd
	}
	i, from, to := t.group(at)
	if from == at {
		hasher = nil // the walk has passed no record of this group
	}
	if !t.visitChain(i, at, f, hasher, fn) || i < t.split && !t.visitChain(i+t.mask+1, at, f, hasher, fn) {
		return at
	}
	t.clearFlags(i, f)
	return to
}

// visitChain does the work of Visit for the chain of primary bucket i. hasher is nil if the
// walk has passed none of its records.
func (t *Table) visitChain(i uint32, at uint64, f Flag, hasher Hasher, fn func(Slot) bool) bool {
	for b := t.at(i); b != 0; b = next(b) {
		for n := range int32(SlotCount) {
			s := Slot{b, n}
			if mem.Load8(b, int(n)) == 0 || s.Flag(f) {
				continue
			}
			if hasher != nil && Place(hasher.HashOf(s.Handle())) < at {
				continue
			}
			s.SetFlag(f, true)
			if !fn(s) {
				return false
			}
		}
	}
	return true
}

// ClearFlags clears flag f in the group that the place at belongs to, and returns the place
// after the group. It is for a walk that was given up: call it from the place of the walk on
// until it returns PlaceEnd.
func (t *Table) ClearFlags(at uint64, f Flag) (next uint64) {
	if t.buckets == 0 {
		return PlaceEnd
	}
	i, _, to := t.group(at)
	t.clearFlags(i, f)
	return to
}

// clearFlags clears flag f in the group of bucket i.
func (t *Table) clearFlags(i uint32, f Flag) {
	t.clearChain(i, f)
	if i < t.split {
		t.clearChain(i+t.mask+1, f)
	}
}

// clearChain clears flag f in the chain of primary bucket i.
func (t *Table) clearChain(i uint32, f Flag) {
	const slots = 1<<SlotCount - 1
	for b := t.at(i); b != 0; b = next(b) {
		meta := mem.Load32(b, metaOffset)
		if without := meta &^ (slots << (uint(f) * SlotCount)); without != meta {
			mem.Store32(b, metaOffset, without)
		}
	}
}

const lineSize = 64 // bytes of a cache line

// PrefetchVisit prefetches memory for a walk whose next step is Visit(at, f). It is a pipeline over
// the three groups after that step: the records of the first, the overflow buckets of the second,
// and the primary buckets of the third. The caller calls it before each step, so each stage reads
// what the call before has prefetched.
func (t *Table) PrefetchVisit(at uint64, f Flag) {
	if t.buckets == 0 || at >= PlaceEnd {
		return
	}
	const records, overflows, primaries = 0, 1, 2
	var lines prefetchBatch
	_, _, at = t.group(at)
	for stage := records; stage <= primaries && at < PlaceEnd; stage++ {
		var i uint32
		for i, _, at = t.group(at); i < t.buckets; i += t.mask + 1 {
			switch b := t.at(i); {
			case stage == records:
				lines.addRecords(b, f)
			case stage == primaries:
				lines.add(uintptr(mem.Ptr(b)))
			case next(b) != 0:
				lines.add(uintptr(mem.Ptr(next(b))))
			}
		}
	}
	lines.flush()
}

// prefetchBatch collects addresses to prefetch together, so that their TLB misses overlap.
type prefetchBatch struct {
	addrs [16]uintptr
	n     int
}

func (p *prefetchBatch) add(addr uintptr) {
	if p.n == len(p.addrs) {
		p.flush()
	}
	p.addrs[p.n] = addr
	p.n++
}

func (p *prefetchBatch) flush() {
	mem.Prefetch16(&p.addrs, p.n)
	p.n = 0
}

// addRecords adds the first two cache lines of each record in the chain of bucket b whose flag f is clear.
func (p *prefetchBatch) addRecords(b mem.Handle, f Flag) {
	for ; b != 0; b = next(b) {
		for n := range int32(SlotCount) {
			if s := (Slot{b, n}); mem.Load8(b, int(n)) != 0 && !s.Flag(f) {
				first := uintptr(mem.Ptr(s.Handle()))
				p.add(first)
				p.add(first + lineSize)
			}
		}
	}
}
