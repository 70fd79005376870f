package proxy

import (
	"container/heap"
	"time"
)

// timer calls a function on its event loop when a time has come.
type timer struct {
	fn    func()
	at    int64
	place int // 1 + index in timers; 0 if the timer is not set
}

// timers are the timers of an event loop that are set, as a heap.
type timers []*timer

// set lets a timer fire at a time, instead of the time that it had.
func (h *timers) set(t *timer, at int64) {
	h.stop(t)
	t.at = at
	heap.Push(h, t)
}

// stop keeps a timer from firing.
func (h *timers) stop(t *timer) {
	if t.place != 0 {
		heap.Remove(h, t.place-1)
	}
}

// next returns the time of the first timer.
func (h timers) next() (at int64, ok bool) {
	if len(h) == 0 {
		return 0, false
	}
	return h[0].at, true
}

// fire calls the timers whose time has come.
func (h *timers) fire(now int64) {
	for len(*h) > 0 && (*h)[0].at <= now {
		heap.Pop(h).(*timer).fn()
	}
}

// soon sets a timer to fire after a delay, unless it is set already.
func (lp *loop) soon(t *timer, delay time.Duration) {
	if t.place == 0 {
		lp.timers.set(t, lp.now()+int64(delay))
		lp.net.Post(func() {}) // the loop may have decided already how long it sleeps
	}
}

// Len implements heap.Interface.
func (h timers) Len() int { return len(h) }

// Less implements heap.Interface.
func (h timers) Less(i, j int) bool { return h[i].at < h[j].at }

// Swap implements heap.Interface.
func (h timers) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

// Push implements heap.Interface.
func (h *timers) Push(t any) {
	*h = append(*h, t.(*timer))
	t.(*timer).place = len(*h)
}

// Pop implements heap.Interface.
func (h *timers) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], *h, t.place = nil, (*h)[:last], 0
	return t
}
