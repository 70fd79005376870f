// Package wheel keeps timers until they are due. A timer says: something with this
// hash, a key for instance, may expire at this tick. The package is a hierarchical
// timing wheel; a timer takes 8 bytes off-heap.
//
//	level 0  2 x 256 slots of 1 tick       windows base and base+1
//	level 1  2 x 256 slots of 2^8 ticks    the 256 to 511 windows after them
//	level 2  2 x 256 slots of 2^16 ticks
//	level 3      256 slots of 2^24 ticks   its farthest slot holds all later timers
//
//	slot --> block 512: | link 8 | 63 timers | --> block --> ... --> block 64 .. 512
//	timer: | hash 40 | low bits of the deadline 24 |
//
// A window is 256 ticks, aligned. 256 slots of a level are one round of this level.
// Levels 0 to 2 hold two rounds each, the present one and the next one.
//
// To cascade a slot is to move its timers to lower levels. A slot is cascaded during
// the window before its first tick, in pieces of about pieceMax timers: by the first
// call of TakeExpired in a tick, by every call that finds few due timers, and near the end of
// the window by every call. So the slot is empty when its timers may be due, as long as
// a window of 16 s has at most some 180,000 timers (at 20 calls of TakeExpired a second). A
// cascade reads only the timers themselves: the place of a slot of level n tells all
// bits of the deadline except the low 8n.
//
// If TakeExpired was not called for long or the clock leapt forward, it may reach a slot that
// is not cascaded yet. It then goes through the timers of this slot, at most pieceMax
// per call, and hands out those that are due. Until it has seen them all, more due
// timers may be in the slot: Backlog is not 0 then, even if TakeExpired returned 0. Ticks
// without timers are skipped, not visited one by one.
//
// The clock may go back. Within the windows of level 0, which is at least graceTicks,
// only the cursor moves back. Beyond, all timers are parked: the wheel starts with
// empty rings and moves the parked timers there, piece by piece. If the clock returns
// to where it was before this is done, the remaining parked timers count as due at
// once. Only if the clock goes back more than parkedMax times in the meantime, one call
// moves all parked timers and takes long.
//
// So TakeExpired may hand out a timer early: after the clock went back, or if the timer is due
// more than 2^32 ticks ahead. Callers must check, and add the timer again.
//
// Invariants, for every set of rings (pos is the cursor: the next tick to look at):
//
//	I1  base <= window of pos <= base+1; all slots of level 0 before pos are empty.
//	I2  Level 1 holds timers from window base+1 on (window base+1 is being
//	    cascaded), level 2 from the next 2^16 ticks on, level 3 from the next 2^24
//	    ticks on.
//	I3  A slot's bit in used is set if and only if the slot has a block. A block
//	    holds at least one timer; all blocks of a chain but the last have 512 bytes.
//	I4  The 24 bits of a timer are the low bits of a tick that its slot stands for.
//	I5  Count is the number of timers in all chains.
//	I6  A timer moves only to a lower level, or from parked rings to the main ones,
//	    never within a level. Sweep visits rings and levels in this order and so
//	    misses no timer.
//
// Cost: a few ns to add a timer and to hand it out, about 10 ns each time it is cascaded.
// Not safe for concurrent use: the caller holds the lock that guards the wheel.
// The package must not read a clock and must not know what a timer's hash means.
package wheel

import (
	"kvorum/data/mem"
)

const (
	// TickBits is the number of low bits of its deadline that a timer keeps.
	TickBits = 24

	levelBits      = 8              // bits of a tick that choose a slot within a round
	slotCount      = 1 << levelBits // slots of a round
	slotMask       = slotCount - 1
	levelTop       = 3                    // highest level
	halfCount      = 2*levelTop + 1       // rounds held by all levels: two each, one in level 3
	periodBits     = levelTop * levelBits // a period, a slot of level 3, has 1<<periodBits ticks
	farthestPeriod = slotCount - 1        // periods from the present one to the last one that has a slot

	// pieceMax bounds the timers that one call of TakeExpired moves, which takes about 15 µs.
	pieceMax = 768
	// graceTicks is how many ticks the cursor goes into a window before the wheel gives up
	// the window before: if the clock goes back by less, no timer is parked.
	graceTicks = 64
	// In the last closingTicks of a window every call of TakeExpired cascades.
	closingTicks = 64
	// parkedMax is how many sets of rings may be parked. If there is one more, one call
	// moves all their timers to the main rings.
	parkedMax = 4
)

// Timer asks its owner to look at something at its deadline: 40 bits of a hash tell at
// what.
type Timer uint64

// Hash returns the 40 bits given to Add.
func (t Timer) Hash() uint64 { return uint64(t) >> TickBits }

// Tick returns the low 24 bits of the deadline given to Add.
func (t Timer) Tick() uint64 { return uint64(t) & (1<<TickBits - 1) }

// Wheel holds timers. Make one with New.
type Wheel struct {
	arena     *mem.Arena
	main      *rings
	late      blockRef // timers whose deadline had passed when they were added
	lateSince uint64   // cursor when the oldest late timer was added, or earlier
	count     int      // timers in the wheel
	pieceTick uint64   // tick in which TakeExpired last cascaded a piece
	parked    []*rings // rings that were replaced when the clock went back
	pass      pass     // progress of Sweep
	passes    uint64   // passes of Sweep that have begun
}

// New returns an empty wheel whose clock stands at nowTick. Its blocks come from
// a, counted as mem.KindTimer; Free gives them back.
func New(a *mem.Arena, nowTick uint64) *Wheel {
	return &Wheel{arena: a, main: newRings(nowTick)}
}

// Count returns the number of timers in the wheel.
func (w *Wheel) Count() int { return w.count }

// Add adds a timer that is due at deadline. Timer.Hash will return the low 40 bits of
// hash40. If the wheel has passed deadline already, the timer is due at once. O(1).
func (w *Wheel) Add(deadline, hash40 uint64) {
	w.count++
	w.put(w.main, deadline, Timer(hash40<<TickBits|deadline&(1<<TickBits-1)))
}

// TakeExpired takes timers that are due at nowTick out of the wheel and writes them to dst, about
// in the order of their ticks. It returns their number, at most len(dst). Each call also
// does a bounded piece of the wheel's own work: call TakeExpired at least every few ticks, even if
// nothing is due. Timers may come early, see the package comment. If TakeExpired returns 0 but
// Backlog is not 0, it has more timers to look through, and the next call goes on. This
// can also be so for timers that are due at nowTick itself; these are no backlog yet.
func (w *Wheel) TakeExpired(nowTick uint64, dst []Timer) (n int) {
	if nowTick < w.main.pos {
		w.rewind(nowTick)
	}
	r := w.main
	n = w.take(&w.late, dst)
	n, budget := w.collect(r, nowTick, dst, n, pieceMax)
	if len(w.parked) > 0 {
		n, budget = w.unpark(nowTick, dst, n, budget)
	}
	if n < len(dst) || nowTick != w.pieceTick || r.closing() {
		w.pieceTick = nowTick
		w.cascade(r, budget)
	}
	return n
}

// Backlog returns for how many ticks the oldest due timer has been waiting at nowTick,
// since its deadline or since it was added if that was later. It returns 0 if no timer
// waits. While the wheel goes through a slot that should have been cascaded before, the
// result is an upper bound.
func (w *Wheel) Backlog(nowTick uint64) uint64 {
	oldest := w.main.earliest()
	if w.late != 0 {
		oldest = min(oldest, w.lateSince)
	}
	for _, p := range w.parked {
		oldest = min(oldest, p.pos)
	}
	if oldest >= nowTick {
		return 0
	}
	return nowTick - oldest
}

// Rest returns for how many ticks from nowTick on nobody has to call TakeExpired, if no timer is added meanwhile: 0 if the
// wheel has work of its own to do.
func (w *Wheel) Rest(nowTick uint64) uint64 {
	r := w.main
	if w.late != 0 || len(w.parked) > 0 || r.pos < nowTick && r.lagsCascade() {
		return 0
	}
	for level := 1; level <= levelTop; level++ {
		if s := r.cascading(level); r.used[s.half].has(s.slot) {
			return 0
		}
	}
	return max(r.earliest(), nowTick) - nowTick
}

// collect moves the cursor of r towards now and writes the due timers it passes to
// dst[n:]. It returns the new n and what is left of budget, the number of timers that may
// be moved.
func (w *Wheel) collect(r *rings, now uint64, dst []Timer, n, budget int) (int, int) {
	for n < len(dst) {
		if r.pos>>levelBits != r.base {
			n, budget = w.takeUncascaded(r, now, dst, n, budget)
			if r.lagsCascade() {
				break
			}
			r.advanceBase()
		}
		if tick, ok := r.next(); ok && tick <= now {
			r.pos = tick
			half, slot := int(tick>>levelBits&1), int(tick&slotMask)
			p := r.halves[half].find(slot)
			n += w.take(p, dst[n:])
			if *p == 0 {
				r.vacate(half, slot)
			}
			continue
		}
		if now>>levelBits == r.pos>>levelBits {
			r.pos = now
			r.advanceBase()
			break
		}
		window := min(r.nextWindow(), now>>levelBits)
		r.base = window - 1
		r.pos = window << levelBits
	}
	return n, budget
}

// takeUncascaded goes through slots of higher levels that the cursor has reached before they
// were cascaded, until they are empty, dst is full or the budget is used up. Due timers go
// to dst[n:], others to lower levels.
func (w *Wheel) takeUncascaded(r *rings, now uint64, dst []Timer, n, budget int) (int, int) {
	for level := 1; level <= levelTop; level++ {
		s := r.cascading(level)
		if r.pos < s.first || !r.used[s.half].has(s.slot) {
			continue
		}
		p := r.halves[s.half].find(s.slot)
		for *p != 0 && n < len(dst) && budget > 0 {
			t := w.pop(p)
			budget--
			if tick := s.first | uint64(t)&s.mask; tick > now {
				w.put(r, tick, t)
				continue
			}
			dst[n] = t
			n++
			w.count--
		}
		if *p == 0 {
			r.vacate(s.half, s.slot)
		}
	}
	return n, budget
}

// cascade moves about budget timers to lower levels, from the slots whose time comes next.
func (w *Wheel) cascade(r *rings, budget int) {
	for level := 1; level <= levelTop; level++ {
		s := r.cascading(level)
		if !r.used[s.half].has(s.slot) {
			continue
		}
		if budget <= 0 {
			return
		}
		budget = w.moveTimers(r, r, s, budget)
	}
}

// moveTimers moves about budget timers from the slot s of the rings from to the rings to,
// and returns what is left of the budget.
func (w *Wheel) moveTimers(to, from *rings, s slotInfo, budget int) int {
	p := from.halves[s.half].find(s.slot)
	for budget > 0 && *p != 0 {
		e := *p
		h := e.handle()
		mem.Prefetch(mem.Ptr(blockRef(mem.Load64(h, 0)).handle()))
		for i := e.free() + 1; i <= e.capacity(); i++ {
			t := mem.Load64(h, i*timerSize)
			w.put(to, s.first|t&s.mask, Timer(t))
		}
		budget -= e.len()
		*p = w.release(e)
	}
	if *p == 0 {
		from.vacate(s.half, s.slot)
	}
	return budget
}

// rewind makes the cursor follow a clock that went back to now.
func (w *Wheel) rewind(now uint64) {
	r := w.main
	switch {
	case now>>levelBits >= r.base:
		r.pos = now
	case r.empty():
		r.pos, r.base = now, baseOf(now)
	default:
		w.parked = append(w.parked, r)
		w.main = newRings(now)
		if len(w.parked) > parkedMax {
			w.unparkAll()
		}
	}
}

// unpark hands out the timers of parked rings whose cursor the clock has reached again, and
// moves timers of other parked rings to the main rings.
func (w *Wheel) unpark(now uint64, dst []Timer, n, budget int) (int, int) {
	kept := w.parked[:0]
	for _, r := range w.parked {
		for s, ok := r.firstSlot(); ok; s, ok = r.firstSlot() {
			if now < r.pos {
				if budget <= 0 {
					break
				}
				budget = w.moveTimers(w.main, r, s, budget)
				continue
			}
			if n == len(dst) {
				break
			}
			p := r.halves[s.half].find(s.slot)
			n += w.take(p, dst[n:])
			if *p == 0 {
				r.vacate(s.half, s.slot)
			}
		}
		if !r.empty() {
			kept = append(kept, r)
			continue
		}
		w.pass.leave(w, r)
	}
	clear(w.parked[len(kept):])
	w.parked = kept
	return n, budget
}

// unparkAll moves all parked timers to the main rings, however many there are.
func (w *Wheel) unparkAll() {
	for _, r := range w.parked {
		for s, ok := r.firstSlot(); ok; s, ok = r.firstSlot() {
			w.moveTimers(w.main, r, s, w.count)
		}
		w.pass.leave(w, r)
	}
	clear(w.parked)
	w.parked = w.parked[:0]
}
