package wheel

import "kvorum/data/mem"

// pass is one walk of Sweep over all timers, and the place it has come to. It visits parked
// rings before the main ones, in each rings level 3 first and level 0 last, and then the late
// timers. Timers move in the same direction only, so one that is not visited yet stays
// ahead of the pass.
type pass struct {
	r    *rings     // rings that are being visited; nil: no pass is under way
	half int        // half of r; -1: the late timers
	slot int        // slot of the half
	prev mem.Handle // last visited block of the slot's chain; 0: none, or it was freed
}

// leave moves the pass on if it is in the parked rings r, which are about to be dropped.
func (s *pass) leave(w *Wheel, r *rings) {
	if s.r == r && s.half >= 0 {
		s.enter(w.after(r))
	}
}

// enter puts the pass at the start of r.
func (s *pass) enter(r *rings) { *s = pass{r: r, half: halfCount - 1} }

// after returns the rings that a pass visits after the parked rings r.
func (w *Wheel) after(r *rings) *rings {
	for i, p := range w.parked {
		if p == r && i+1 < len(w.parked) {
			return w.parked[i+1]
		}
	}
	return w.main
}

// BeginPass begins a pass of Sweep, unless one is under way.
func (w *Wheel) BeginPass() {
	if w.pass.r != nil {
		return
	}
	w.passes++
	w.pass.enter(w.main)
	if len(w.parked) > 0 {
		w.pass.r = w.parked[0]
	}
}

// Passes returns how many passes of Sweep have begun.
func (w *Wheel) Passes() uint64 { return w.passes }

// Sweep does a piece of a pass over all timers. It calls keep for about budget timers,
// drops those for which keep returns false, and packs the others into fewer blocks. It
// returns true when the pass is done; the next call then begins a new pass. Add and TakeExpired may
// be called between the pieces. A pass visits every timer that is in the wheel all the
// time, some more than once. keep must not call the wheel.
func (w *Wheel) Sweep(budget int, keep func(Timer) bool) (done bool) {
	w.BeginPass()
	s := &w.pass
	for budget > 0 {
		p := w.seek()
		if p == nil {
			w.pass = pass{}
			return true
		}
		budget -= w.sweepBlock(p, budget, keep)
		if *p == 0 && s.half >= 0 {
			s.r.vacate(s.half, s.slot)
		}
	}
	return false
}

// seek moves the pass to the next block that is not visited yet, and returns the chain of
// this block, or nil at the end of the pass.
func (w *Wheel) seek() *blockRef {
	s := &w.pass
	for s.half >= 0 {
		if slot := s.r.used[s.half].next(s.slot); slot < slotCount {
			p := s.r.halves[s.half].find(slot)
			if slot != s.slot {
				s.slot, s.prev = slot, 0
			}
			if s.prev == 0 || mem.Load64(s.prev, 0) != 0 {
				return p
			}
		}
		s.prev = 0
		s.slot++
		if s.slot >= slotCount || s.r.used[s.half].next(s.slot) == slotCount {
			s.slot = 0
			s.half--
			if s.half < 0 && s.r != w.main {
				s.enter(w.after(s.r))
			}
		}
	}
	if w.late == 0 || (s.prev != 0 && mem.Load64(s.prev, 0) == 0) {
		return nil
	}
	return &w.late
}

// sweepBlock visits the next block of the chain at p. It fills the places that become free
// with timers of the blocks after it, and returns how many timers it visited.
func (w *Wheel) sweepBlock(p *blockRef, budget int, keep func(Timer) bool) (visited int) {
	e := *p
	prev := w.pass.prev
	if prev != 0 {
		e = blockRef(mem.Load64(prev, 0))
	}
	h, free := e.handle(), e.capacity()
	for i := free; i > e.free(); i-- {
		t := mem.Load64(h, i*timerSize)
		if keep(Timer(t)) {
			mem.Store64(h, free*timerSize, t)
			free--
		}
	}
	visited = e.len()
	kept := e.capacity() - free

	next := blockRef(mem.Load64(h, 0))
	for free > 0 && next != 0 && visited < budget {
		i := next.free()
		for free > 0 && i < next.capacity() {
			i++
			visited++
			t := mem.Load64(next.handle(), i*timerSize)
			if keep(Timer(t)) {
				mem.Store64(h, free*timerSize, t)
				free--
				kept++
			}
		}
		if next = next.withFree(i); i == next.capacity() {
			next = w.release(next)
		}
	}
	w.count -= visited - kept
	mem.Store64(h, 0, uint64(next))
	e = e.withFree(free)
	if kept == 0 {
		e = w.release(e)
	} else {
		if class := classOf(kept); next == 0 && class < e.class() {
			e = w.resize(e, class)
		}
		w.pass.prev = e.handle()
	}
	if prev != 0 {
		mem.Store64(prev, 0, uint64(e))
	} else {
		*p = e
	}
	return visited
}

// classOf returns the class of the smallest block that holds count timers.
func classOf(count int) (class int) {
	for count >= blockMin/timerSize<<class {
		class++
	}
	return class
}

// Free frees about budget blocks with their timers. It returns true when the wheel is empty.
func (w *Wheel) Free(budget int) (done bool) {
	w.pass = pass{}
	for {
		r := w.main
		if len(w.parked) > 0 {
			r = w.parked[0]
		}
		s, ok := r.firstSlot()
		if !ok && r == w.main {
			return w.freeChain(&w.late, &budget)
		}
		if !ok {
			w.parked = w.parked[1:]
			continue
		}
		if !w.freeChain(r.halves[s.half].find(s.slot), &budget) {
			return false
		}
		r.vacate(s.half, s.slot)
	}
}

// freeChain frees blocks of the chain at p, counting budget down, and returns true when the
// chain is empty.
func (w *Wheel) freeChain(p *blockRef, budget *int) (done bool) {
	for ; *p != 0; *budget-- {
		if *budget <= 0 {
			return false
		}
		w.count -= p.len()
		*p = w.release(*p)
	}
	return true
}

// Blocks calls fn for every block of memory that the wheel holds.
func (w *Wheel) Blocks(fn func(mem.Handle)) {
	w.chains(func(_ *rings, _ slotInfo, e blockRef) {
		for ; e != 0; e = blockRef(mem.Load64(e.handle(), 0)) {
			fn(e.handle())
		}
	})
}

// chains calls fn for every slot, those of parked rings first, with the first block of its
// chain. Then it calls fn for the late timers, with r nil.
func (w *Wheel) chains(fn func(r *rings, s slotInfo, e blockRef)) {
	for i := range len(w.parked) + 1 {
		r := w.main
		if i < len(w.parked) {
			r = w.parked[i]
		}
		for half, h := range r.halves {
			for slot := 0; h != nil && slot < slotCount; slot++ {
				var e blockRef
				if p := h.find(slot); p != nil {
					e = *p
				}
				fn(r, r.info(half, slot), e)
			}
		}
	}
	fn(nil, slotInfo{}, w.late)
}
