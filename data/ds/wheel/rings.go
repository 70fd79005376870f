package wheel

import "math/bits"

// bitmap tells which slots of a half have timers.
type bitmap [slotCount / 64]uint64

func (b *bitmap) has(i int) bool { return b[i>>6&3]>>(i&63)&1 != 0 }
func (b *bitmap) set(i int)      { b[i>>6&3] |= 1 << (i & 63) }
func (b *bitmap) clear(i int)    { b[i>>6&3] &^= 1 << (i & 63) }
func (b *bitmap) empty() bool    { return b[0]|b[1]|b[2]|b[3] == 0 }

// next returns the first slot from i on that has timers, slotCount if there is none.
func (b *bitmap) next(i int) int {
	for ; i < slotCount; i = i&^63 + 64 {
		if rest := b[i>>6&3] >> (i & 63); rest != 0 {
			return i + bits.TrailingZeros64(rest)
		}
	}
	return slotCount
}

// rings holds all levels of a wheel, and their cursor. Halves 0 and 1 are level 0: the
// even and the odd window. Halves 2 and 3 are level 1, halves 4 and 5 level 2, each for
// even and odd rounds; half 6 is level 3.
type rings struct {
	base   uint64            // first window of level 0
	pos    uint64            // cursor: the next tick whose timers are handed out
	halves [halfCount]*half  // nil: the half has no timers
	used   [halfCount]bitmap // slots with timers
}

func newRings(now uint64) *rings { return &rings{base: baseOf(now), pos: now} }

// baseOf returns the first window of level 0 for a cursor that starts at now.
func baseOf(now uint64) uint64 {
	if now < graceTicks {
		return 0
	}
	return (now - graceTicks) >> levelBits
}

// locate returns the half and the slot of a timer that is due at tick >= pos.
func (r *rings) locate(tick uint64) (half, slot int) {
	window := tick >> levelBits
	if window-r.base <= 1 {
		return int(window & 1), int(tick & slotMask)
	}
	round := window >> levelBits
	if round-r.base>>levelBits <= 1 {
		return 2 + int(round&1), int(window & slotMask)
	}
	period, first := round>>levelBits, r.base>>(2*levelBits)
	if period-first <= 1 {
		return 4 + int(period&1), int(round & slotMask)
	}
	return halfCount - 1, int(min(period, first+farthestPeriod) & slotMask)
}

// slotInfo names a slot and the ticks that it stands for.
type slotInfo struct {
	half, slot int
	first      uint64 // first tick of the slot
	mask       uint64 // low bits of a tick, which differ within the slot
}

// cascading returns the slot of a level from 1 to 3 that is to be cascaded now: the one
// after the slot that window base lies in.
func (r *rings) cascading(level int) slotInfo {
	n := r.base>>(levelBits*(level-1)) + 1
	s := slotInfo{half: halfCount - 1, slot: int(n & slotMask)}
	if level < levelTop {
		s.half = 2*level + int(n>>levelBits&1)
	}
	s.first = n << (levelBits * level)
	s.mask = 1<<(levelBits*level) - 1
	return s
}

// info returns a slot with the ticks that it stands for.
func (r *rings) info(half, slot int) slotInfo {
	level := half / 2
	high := r.base >> (levelBits * level) // number of the first round that the level holds
	switch {
	case level < levelTop:
		if int(high&1) != half&1 {
			high++
		}
		high = high<<levelBits | uint64(slot)
	default:
		high = r.base >> (levelBits * (levelTop - 1))
		high += (uint64(slot) - high) & slotMask
	}
	return slotInfo{half, slot, high << (levelBits * level), 1<<(levelBits*level) - 1}
}

// lagsCascade tells whether the cursor has reached a slot of a higher level that is not empty.
func (r *rings) lagsCascade() bool {
	if r.pos>>levelBits == r.base {
		return false
	}
	for level := 1; level <= levelTop; level++ {
		if s := r.cascading(level); r.pos >= s.first && r.used[s.half].has(s.slot) {
			return true
		}
	}
	return false
}

// advanceBase gives up the window before that of the cursor, once the cursor is graceTicks
// into its window. The cursor must not have reached a slot that is not cascaded.
func (r *rings) advanceBase() {
	if r.pos>>levelBits != r.base && r.pos&slotMask >= graceTicks {
		r.base++
	}
}

// closing tells whether window base+1 begins within closingTicks or has begun.
func (r *rings) closing() bool { return r.pos+closingTicks >= (r.base+1)<<levelBits }

// next returns the first tick that has timers, between the cursor and the end of its window.
func (r *rings) next() (tick uint64, ok bool) {
	slot := r.used[r.pos>>levelBits&1].next(int(r.pos & slotMask))
	return r.pos&^slotMask + uint64(slot), slot < slotCount
}

// nextWindow returns the first window after that of the cursor that may have timers, or the
// largest window number if there are no timers.
func (r *rings) nextWindow() uint64 {
	window := ^uint64(0) >> levelBits
	if r.pos>>levelBits == r.base && !r.used[(r.base+1)&1].empty() {
		window = r.base + 1
	}
	for level := 1; level < levelTop; level++ {
		first := r.base >> (levelBits * level)
		for n := first; n <= first+1; n++ {
			if slot := r.used[2*level+int(n&1)].next(0); slot < slotCount {
				window = min(window, (n<<levelBits|uint64(slot))<<(levelBits*(level-1)))
				break
			}
		}
	}
	if period, ok := r.nextPeriod(); ok {
		window = min(window, period<<(levelBits*(levelTop-1)))
	}
	return window
}

// nextPeriod returns the first period of 2^24 ticks that has timers in level 3.
func (r *rings) nextPeriod() (period uint64, ok bool) {
	b := &r.used[halfCount-1]
	if b.empty() {
		return 0, false
	}
	period = r.base>>(levelBits*(levelTop-1)) + 1
	slot := b.next(int(period & slotMask))
	if slot == slotCount {
		slot = b.next(0)
	}
	return period + (uint64(slot)-period)&slotMask, true
}

// earliest returns a lower bound of all due ticks: the deadline of the earliest timer if
// this timer is in level 0, else the first tick of its slot. Without timers it returns the
// largest number.
func (r *rings) earliest() uint64 {
	if r.lagsCascade() {
		return r.pos
	}
	if tick, ok := r.next(); ok {
		return tick
	}
	window := r.nextWindow()
	if window == ^uint64(0)>>levelBits {
		return ^uint64(0)
	}
	tick := window << levelBits
	if window != r.base+1 {
		return tick
	}
	for level := 1; level <= levelTop; level++ {
		if s := r.cascading(level); s.first == tick && r.used[s.half].has(s.slot) {
			return tick
		}
	}
	return tick + uint64(r.used[window&1].next(0))
}

func (r *rings) empty() bool {
	_, ok := r.firstSlot()
	return !ok
}

// firstSlot returns the first slot that has timers, from level 0 up.
func (r *rings) firstSlot() (slotInfo, bool) {
	for half := range r.used {
		if slot := r.used[half].next(0); slot < slotCount {
			return r.info(half, slot), true
		}
	}
	return slotInfo{}, false
}
