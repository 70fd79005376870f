package process

import (
	"sync/atomic"
	"time"

	"kvorum/base/logx"
)

// watchdog checks that the event loops do not hang, while watchdog-period is not 0. It posts a
// function to every loop. If a loop does not run it within the period, the stacks of all
// goroutines are written to the log, once for each stall: a loop that hangs with a lock soon stops
// the others, too.
//
// The cost is one posted function per loop and quarter of the period, and nothing when it is off.
type watchdog struct {
	p        *Process
	periodMs atomic.Int64
	changed  chan struct{} // has an element when the period has changed
	started  atomic.Bool
	asked    []question // by loop
}

// question is a function that was posted to a loop.
type question struct {
	answer chan struct{} // closed when the loop runs the function; nil if none is posted
	at     time.Time     // when the function was posted
	logged bool          // it has been unanswered during a stall that is logged
}

func newWatchdog(p *Process) *watchdog {
	return &watchdog{p: p, changed: make(chan struct{}, 1), asked: make([]question, len(p.Program.Loops()))}
}

// setPeriod sets the period in milliseconds, 0 for off. Any goroutine may call it.
func (w *watchdog) setPeriod(ms int64) {
	w.periodMs.Store(ms)
	if ms > 0 && w.started.CompareAndSwap(false, true) {
		go w.p.Guard(nil, w.run)
	}
	select {
	case w.changed <- struct{}{}:
	default: // run has not seen the last change yet, and will see both
	}
}

func (w *watchdog) run() {
	const checksPerPeriod = 4
	for {
		period := time.Duration(w.periodMs.Load()) * time.Millisecond
		var tick <-chan time.Time // nil: never
		if period > 0 {
			w.ask()
			tick = time.After(period / checksPerPeriod)
		}
		select {
		case <-w.p.Program.Stopped():
			return
		case <-w.changed:
		case <-tick:
			w.check(period)
		}
	}
}

// ask posts a function to each loop that has run the last one.
func (w *watchdog) ask() {
	for i, l := range w.p.Program.Loops() {
		if q := &w.asked[i]; q.answer == nil {
			answer := make(chan struct{})
			if l.Post(func() { close(answer) }) {
				*q = question{answer: answer, at: time.Now()}
			}
		}
	}
}

// check logs the stacks if a loop has not run its function for a whole period, unless that belongs
// to a stall that is logged already.
func (w *watchdog) check(period time.Duration) {
	expired, logged := false, false
	for i := range w.asked {
		q := &w.asked[i]
		if q.answer == nil {
			continue
		}
		select {
		case <-q.answer:
			q.answer = nil
		default:
			expired = expired || time.Since(q.at) >= period
			logged = logged || q.logged
		}
	}
	if !expired {
		return
	}
	for i := range w.asked {
		w.asked[i].logged = true // ask resets it for the loops that have answered
	}
	if !logged && !w.p.crash.begun.Load() {
		w.p.Log.Log(logx.LevelWarning, "\n--- WATCHDOG TIMER EXPIRED ---")
		logStacks(w.p.Log)
		w.p.Log.Log(logx.LevelWarning, "--------\n")
	}
}
