package wheel

import "kvorum/data/mem"

// Sample writes len(dst) timers to dst, or all if there are fewer, and returns their number. They stay in the wheel. It is a
// systematic sample: the timers are evenly spaced, from a start that the random number r chooses, so each has the same chance.
// Cost: a cache miss for each timer taken and for each block of 63.
func (w *Wheel) Sample(r uint32, dst []Timer) int {
	s := sampler{dst: dst[:min(len(dst), w.count)], total: w.count}
	if len(s.dst) == 0 {
		return 0
	}
	s.start = int(r) % w.count
	s.ahead = s.place(0)
	for _, parked := range w.parked {
		s.visitRings(parked)
	}
	s.visitRings(w.main)
	s.visitChain(w.late)
	return s.taken
}

// sampler is the state of Sample.
type sampler struct {
	dst          []Timer
	total, start int
	taken        int
	ahead        int // timers to skip before the next one that is taken
}

// place returns how many timers precede number i of the sample. For i == len(dst) that is at least all of them.
func (s *sampler) place(i int) int { return (s.start + i*s.total) / len(s.dst) }

func (s *sampler) visitRings(r *rings) {
	for half := range r.used {
		for slot := r.used[half].next(0); slot < slotCount; slot = r.used[half].next(slot + 1) {
			s.visitChain(*r.halves[half].find(slot))
		}
	}
}

func (s *sampler) visitChain(e blockRef) {
	for ; e != 0; e = blockRef(mem.Load64(e.handle(), 0)) {
		for s.ahead < e.len() {
			s.dst[s.taken] = Timer(mem.Load64(e.handle(), (e.free()+1+s.ahead)*timerSize))
			s.ahead += s.place(s.taken+1) - s.place(s.taken)
			s.taken++
		}
		s.ahead -= e.len()
		if e.class() < classTop {
			return // I3: a small block is the last one, which saves reading its link
		}
	}
}
