package jsondoc

import (
	"bytes"
	"hash/maphash"
	"math/bits"

	"kvorum/data/mem"
)

// The index of an object's node maps names to positions. It is a hash table with linear probing:
//
//	slot: | hash of the name 4 | position + 1, 4 |        0 if the slot is free
//
// A slot has the whole hash, so resizing reads no names. Nothing that a client sees depends on the hashes.

const slotSize = 8

var nameSeed = maphash.MakeSeed()

func hashName(name []byte) uint32 { return uint32(maphash.Bytes(nameSeed, name)) }

// slotsFor returns the size of a table that count names fill to at most three quarters: a power of two.
func slotsFor(count int) int { return 1 << bits.Len(uint(count+count/3+1)) }

type slot uint64

func newSlot(hash uint32, position int) slot { return slot(hash)<<32 | slot(position+1) }
func (s slot) hash() uint32                  { return uint32(s >> 32) }
func (s slot) position() int                 { return int(uint32(s)) - 1 }

type index struct {
	block mem.Handle
	mask  int
}

func (x index) get(at int) slot    { return slot(mem.Load64(x.block, at*slotSize)) }
func (x index) set(at int, s slot) { mem.Store64(x.block, at*slotSize, uint64(s)) }
func (x index) home(s slot) int    { return int(s.hash()) & x.mask }
func (x index) next(at int) int    { return (at + 1) & x.mask }

func (x index) add(s slot) {
	at := x.home(s)
	for x.get(at) != 0 {
		at = x.next(at)
	}
	x.set(at, s)
}

// remove frees a slot, and moves later slots back so that no probe ends early.
func (x index) remove(hole int) {
	for at := x.next(hole); x.get(at) != 0; at = x.next(at) {
		if s := x.get(at); (at-x.home(s))&x.mask >= (at-hole)&x.mask {
			x.set(hole, s)
			hole = at
		}
	}
	x.set(hole, 0)
}

func (n node) index() index {
	return index{mem.Handle(n.word(nodeIndex)), 1<<mem.Load8(mem.Handle(n), nodeSlotBits) - 1}
}

// fitIndex makes the index, or resizes it, for count members.
func (n node) fitIndex(a *mem.Arena, count int) index {
	const shrinkFactor = 8
	old, slots := n.index(), slotsFor(count)
	if old.block != 0 && slots <= old.mask+1 && slots*shrinkFactor > old.mask+1 {
		return old
	}
	x := index{a.Alloc(slots*slotSize, mem.KindNode), slots - 1}
	clear(mem.View(x.block, slots*slotSize))
	if old.block != 0 {
		for at := range old.mask + 1 {
			if s := old.get(at); s != 0 {
				x.add(s)
			}
		}
		mem.Free(old.block, mem.KindNode)
	}
	n.setWord(nodeIndex, uint64(x.block))
	mem.Store8(mem.Handle(n), nodeSlotBits, uint8(bits.Len(uint(x.mask))))
	return x
}

// lookup returns the slot, the position and the value of a member.
func (n node) lookup(name []byte) (at, position int, v Value, ok bool) {
	x, hash := n.index(), hashName(name)
	for at = int(hash) & x.mask; x.get(at) != 0; at = x.next(at) {
		s := x.get(at)
		if s.hash() != hash {
			continue
		}
		if found, v := n.itemAt(s.position()); bytes.Equal(found, name) {
			return at, s.position(), v, true
		}
	}
	return 0, 0, Value{}, false
}
