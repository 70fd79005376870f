package sentinel

import "math"

// never is the deadline of a timer that nothing waits for.
const never = math.MaxInt64

// longAgo makes a periodic request due at once. Time 0 would not: the clock starts with the process.
const longAgo = math.MinInt64 / 2

// timer calls a Node, a Watch or a link to a Sentinel when something of it is due. So a call of Tick costs
// nothing for instances that have nothing to do.
type timer struct {
	at    int64
	place int  // index in the heap + 1; 0 while it is not in the heap
	gone  bool // the instance was dropped
	node  *Node
	watch *Watch
	link  *instanceLink
}

// timerHeap is a binary heap with the earliest timer first.
type timerHeap []*timer

// set makes t due at a time; never takes it out.
func (h *timerHeap) set(t *timer, at int64) {
	t.at = at
	switch {
	case at == never && t.place == 0:
		return
	case at == never:
		h.remove(t)
		return
	case t.place == 0:
		*h = append(*h, t)
		t.place = len(*h)
	}
	h.down(h.up(t.place - 1))
}

func (h *timerHeap) remove(t *timer) {
	i, last := t.place-1, len(*h)-1
	(*h).swap(i, last)
	*h = (*h)[:last]
	t.place = 0
	if i < last {
		h.down(h.up(i))
	}
}

func (h timerHeap) swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h timerHeap) up(i int) int {
	for i > 0 && h[i].at < h[(i-1)/2].at {
		h.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	return i
}

func (h timerHeap) down(i int) {
	for {
		first := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].at < h[first].at {
				first = child
			}
		}
		if first == i {
			return
		}
		h.swap(i, first)
		i = first
	}
}

// plan collects the times at which an instance has something to do, while it does what is due.
type plan struct{ now, next int64 }

// reached reports whether a time has come. If not, the instance is called again at that time.
func (p *plan) reached(at int64) bool {
	if at <= p.now {
		return true
	}
	p.next = min(p.next, at)
	return false
}

// reachedAbout is like reached, for what may happen up to early ms before its time, and is done late ms after it at the latest.
func (p *plan) reachedAbout(at, early, late int64) bool {
	return at-early <= p.now || p.reached(at+late)
}

// wake calls t before the present call of the machine returns.
func (m *Machine) wake(t *timer) {
	if t.at > m.now || t.place == 0 {
		m.timers.set(t, m.now)
	}
}

// work calls everything that is due.
func (m *Machine) work() {
	for len(m.timers) > 0 && m.timers[0].at <= m.now {
		t := m.timers[0]
		m.timers.remove(t)
		t.at = never
		p := plan{now: m.now, next: never}
		switch {
		case t.node != nil:
			t.node.run(&p)
		case t.watch != nil:
			t.watch.run(&p)
		default:
			t.link.run(&p)
		}
		if t.gone {
			continue
		}
		if t.place == 0 {
			t.at = never
		}
		m.timers.set(t, min(t.at, max(p.next, m.now+1)))
	}
}
