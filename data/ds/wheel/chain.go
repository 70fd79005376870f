package wheel

import "kvorum/data/mem"

// blockRef refers to a block of timers and tells how full the block is. It stands in a
// slot, or as the link in the block before; 0 means no block.
//
//	| unused 14 | class 2 | free 8 | handle 40 |
//
// A block has 64 << class bytes. Only the last block of a chain may be smaller than 512
// bytes: this saves memory, since most slots hold few timers. free is the number of free
// places. Word 0 of a block is the link to the next block, words free+1 .. capacity hold
// timers: a block is filled from its end. So push writes a timer to word free without
// knowing the size of the block. If free is 0, the block is full or there is no block.
type blockRef uint64

const (
	freeShift  = mem.HandleBits
	freeOne    = 1 << freeShift // subtracting it from a blockRef makes free one less
	freeMask   = 1<<8 - 1
	classShift = freeShift + 8
	classTop   = 3 // class of the largest blocks, 512 bytes

	timerSize     = 8                                // bytes of a timer
	blockMin      = 64                               // bytes of the smallest block
	largeCapacity = blockMin<<classTop/timerSize - 1 // timers of the largest block
)

func (e blockRef) handle() mem.Handle { return mem.Handle(e & (1<<mem.HandleBits - 1)) }
func (e blockRef) free() int          { return int(e >> freeShift & freeMask) }
func (e blockRef) class() int         { return int(e >> classShift & classTop) }
func (e blockRef) size() int          { return blockMin << e.class() }
func (e blockRef) capacity() int      { return e.size()/timerSize - 1 }
func (e blockRef) len() int           { return e.capacity() - e.free() }

func (e blockRef) withFree(free int) blockRef {
	return e&^(freeMask<<freeShift) | blockRef(free)<<freeShift
}

// put adds the timer t, due at tick, to its slot of r, or to the late timers if the cursor
// of r has passed tick.
func (w *Wheel) put(r *rings, tick uint64, t Timer) {
	if tick < r.pos {
		if w.late == 0 {
			w.lateSince = r.pos
		}
		w.push(&w.late, t)
		return
	}
	i, slot := r.locate(tick)
	h := r.halves[i]
	if h == nil {
		h = new(half)
		r.halves[i] = h
	}
	var p *blockRef
	if h.dense() {
		p = &h.chains[slot&slotMask]
	} else {
		p = h.place(slot, w.count)
	}
	if *p == 0 {
		r.used[i].set(slot)
	}
	w.push(p, t)
}

// push adds the timer t to the chain at p.
func (w *Wheel) push(p *blockRef, t Timer) {
	e := *p
	free := e.free()
	if free == 0 {
		e = w.grow(e)
		free = e.free()
	}
	mem.Store64(e.handle(), free*timerSize, uint64(t))
	*p = e - freeOne
}

// grow makes room in the chain that begins with the full block e (0: an empty chain), by a
// new or a larger block, and returns its new first block.
//
//go:noinline
func (w *Wheel) grow(e blockRef) blockRef {
	switch {
	case e == 0:
		return w.newBlock(0, 0)
	case e.class() < classTop && mem.Load64(e.handle(), 0) == 0:
		return w.resize(e, e.class()+1)
	}
	return w.newBlock(classTop, e)
}

// newBlock returns an empty block with a link to the block next.
func (w *Wheel) newBlock(class int, next blockRef) blockRef {
	h := w.arena.Alloc(blockMin<<class, mem.KindTimer)
	mem.Store64(h, 0, uint64(next))
	e := blockRef(h) | blockRef(class)<<classShift
	return e.withFree(e.capacity())
}

// resize moves the timers of e, which must be the last block of its chain, to a block of
// another class, and returns this block.
func (w *Wheel) resize(e blockRef, class int) blockRef {
	size := e.len() * timerSize
	to := w.newBlock(class, 0)
	copy(mem.View(to.handle(), to.size())[to.size()-size:], mem.View(e.handle(), e.size())[e.size()-size:])
	to = to.withFree(to.capacity() - e.len())
	if w.pass.prev == e.handle() {
		w.pass.prev = to.handle()
	}
	w.release(e)
	return to
}

// pop takes one timer from the chain at p, which must not be empty. The caller must update
// w.count.
func (w *Wheel) pop(p *blockRef) Timer {
	e := *p
	free := e.free() + 1
	t := Timer(mem.Load64(e.handle(), free*timerSize))
	e += freeOne
	if free == e.capacity() {
		e = w.release(e)
	}
	*p = e
	return t
}

// take moves timers from the chain at p to dst until the chain is empty or dst is full. It
// returns their number.
func (w *Wheel) take(p *blockRef, dst []Timer) (n int) {
	e := *p
	for n < len(dst) && e != 0 {
		h, free := e.handle(), e.free()
		for end := min(e.capacity(), free+len(dst)-n); free < end; n++ {
			free++
			dst[n] = Timer(mem.Load64(h, free*timerSize))
		}
		if e = e.withFree(free); free == e.capacity() {
			e = w.release(e)
		}
	}
	*p = e
	w.count -= n
	return n
}

// release frees a block and returns the next block of its chain.
func (w *Wheel) release(e blockRef) blockRef {
	h := e.handle()
	if h == w.pass.prev {
		w.pass.prev = 0
	}
	next := blockRef(mem.Load64(h, 0))
	w.arena.Free(h, mem.KindTimer)
	return next
}
