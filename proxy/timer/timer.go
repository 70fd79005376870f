// Package timer has the timers of one event loop of the proxy. Times are those of netloop.Server.Mono. Only the loop may use its timers.
package timer

import (
	"container/heap"
	"time"

	"kvorum/netloop"
)

// Timer calls a function on its event loop when a time has come.
type Timer struct {
	Fn    func()
	at    int64
	place int // 1 + index in the heap; 0 if the timer is not set
}

// IsSet reports whether the timer is going to fire.
func (t *Timer) IsSet() bool { return t.place != 0 }

// Queue has the timers of an event loop that are set.
type Queue struct {
	loop *netloop.Loop
	heap timerHeap
}

// NewQueue returns the queue of an event loop.
func NewQueue(loop *netloop.Loop) Queue { return Queue{loop: loop} }

// Set lets a timer fire at a time, instead of the time that it had.
func (q *Queue) Set(t *Timer, at int64) {
	q.Stop(t)
	t.at = at
	heap.Push(&q.heap, t)
}

// Stop keeps a timer from firing.
func (q *Queue) Stop(t *Timer) {
	if t.place != 0 {
		heap.Remove(&q.heap, t.place-1)
	}
}

// Next returns the time of the first timer.
func (q *Queue) Next() (at int64, ok bool) {
	if len(q.heap) == 0 {
		return 0, false
	}
	return q.heap[0].at, true
}

// Fire calls the timers whose time has come.
func (q *Queue) Fire(now int64) {
	for len(q.heap) > 0 && q.heap[0].at <= now {
		heap.Pop(&q.heap).(*Timer).Fn()
	}
}

// Soon sets a timer to fire after a delay, unless it is set already.
func (q *Queue) Soon(t *Timer, delay time.Duration) {
	if t.place == 0 {
		q.Set(t, q.loop.Server().Mono()+int64(delay))
		q.loop.Post(func() {}) // the loop may have decided already how long it sleeps
	}
}

// timerHeap has the earliest timer first.
type timerHeap []*Timer

// Len implements heap.Interface.
func (h timerHeap) Len() int { return len(h) }

// Less implements heap.Interface.
func (h timerHeap) Less(i, j int) bool { return h[i].at < h[j].at }

// Swap implements heap.Interface.
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

// Push implements heap.Interface.
func (h *timerHeap) Push(t any) {
	*h = append(*h, t.(*Timer))
	t.(*Timer).place = len(*h)
}

// Pop implements heap.Interface.
func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	t := (*h)[last]
	(*h)[last], *h, t.place = nil, (*h)[:last], 0
	return t
}
