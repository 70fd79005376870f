//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"

	"kvorum/bench/load"
	"kvorum/internal/child"
)

// run is the measurement of one section. As with testing.T, a failed check ends the calling goroutine, and whatever has been
// started is cleaned up. The first failure also cancels ctx, which kills all processes and so ends the other goroutines.
type run struct {
	*options
	ctx  context.Context
	fail context.CancelCauseFunc
	rows []row

	mu       sync.Mutex
	cleanups []func()
}

// measureSection returns the rows of a section. It returns soon after the time limit even if the section hangs.
func measureSection(ctx context.Context, o *options, s section) ([]row, error) {
	limit := cmp.Or(o.timeout, s.limit())
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done after %v (-timeout changes the limit)", limit))
	defer cancel()
	r := &run{options: o}
	r.ctx, r.fail = context.WithCancelCause(ctx)
	defer r.cleanUpTo(0)
	select {
	case <-r.spawn(func() { s.measure(r) }):
	case <-r.ctx.Done():
	}
	if err := context.Cause(r.ctx); err != nil {
		return nil, err
	}
	return r.rows, nil
}

// check ends the section if err is not nil, or if the section has already failed.
func (r *run) check(err error) {
	if err != nil {
		r.fail(err)
	}
	if r.ctx.Err() != nil {
		runtime.Goexit()
	}
}

// require ends the section unless a condition holds.
func (r *run) require(holds bool, format string, args ...any) {
	if !holds {
		r.check(fmt.Errorf(format, args...))
	}
}

// spawn runs work on another goroutine, and closes the channel at its end. A panic fails only the section.
func (r *run) spawn(work func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				stack := make([]byte, 4096)
				r.fail(fmt.Errorf("panic: %v\n%s", p, stack[:runtime.Stack(stack, false)]))
			}
		}()
		work()
	}()
	return done
}

// join waits for a goroutine of spawn.
func (r *run) join(done <-chan struct{}) {
	<-done
	r.check(nil)
}

// parallel calls work for the numbers below count at the same time.
func (r *run) parallel(count int, work func(i int)) {
	var all []<-chan struct{}
	for i := range count {
		all = append(all, r.spawn(func() { work(i) }))
	}
	for _, done := range all {
		r.join(done)
	}
}

// every calls work at once, and then at intervals until stop.
func (r *run) every(interval time.Duration, work func()) (stop func()) {
	end := make(chan struct{})
	done := r.spawn(func() {
		for tick := time.Tick(interval); !load.IsClosed(end) && r.ctx.Err() == nil; {
			work()
			select {
			case <-tick:
			case <-end:
			}
		}
	})
	return func() {
		close(end)
		r.join(done)
	}
}

// cleanup has undo called at the end of the current scope.
func (r *run) cleanup(undo func()) {
	r.mu.Lock()
	r.cleanups = append(r.cleanups, undo)
	r.mu.Unlock()
	if r.ctx.Err() != nil { // the section may have been given up already
		r.cleanUpTo(0)
	}
}

// scope calls work, and cleans up what has been started meanwhile. It is only for the section's own goroutine.
func (r *run) scope(work func()) {
	r.mu.Lock()
	outer := len(r.cleanups)
	r.mu.Unlock()
	work()
	r.cleanUpTo(outer)
}

func (r *run) cleanUpTo(count int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for last := len(r.cleanups) - 1; last >= count; last-- {
		r.cleanups[last]()
		r.cleanups = r.cleanups[:last]
	}
}

func (r *run) pause(d time.Duration) { r.check(load.Pause(r.ctx, d)) }

// await polls a condition, less often the longer it takes.
func (r *run) await(holds func() bool) {
	for began := time.Now(); !holds(); {
		r.pause(child.PollGap(time.Since(began)))
	}
}

// size returns a number of keys or requests, which -quick reduces.
func (r *run) size(full int) int {
	if r.quick {
		return max(full/50, 1)
	}
	return full
}

// span returns the duration of a measurement, which -quick reduces.
func (r *run) span(full time.Duration) time.Duration {
	if r.quick {
		return full / 5
	}
	return full
}

// timed returns the seconds that work takes.
func timed(work func()) float64 {
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}
