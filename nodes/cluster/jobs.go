package cluster

import "sync"

// jobs are functions that are called one at a time, in order: by a goroutine of their own, or by whoever
// waits for them.
type jobs struct {
	mu    sync.Mutex
	more  *sync.Cond // list, busy or ended has changed
	list  []func()
	busy  bool // somebody calls functions that were taken from list
	waits int  // callers of flush that wait for more
	ended bool
}

func (j *jobs) init() { j.more = sync.NewCond(&j.mu) }

// add has a function called after earlier ones. wake says that this is to happen soon; otherwise the caller
// calls flush or the method wake. After the end add does nothing.
func (j *jobs) add(job func(), wake bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.ended {
		return
	}
	j.list = append(j.list, job)
	if wake {
		j.more.Broadcast()
	}
}

// wake has the functions called soon.
func (j *jobs) wake() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.more.Broadcast()
}

// flush returns when all functions so far have returned. A job must not call it.
func (j *jobs) flush() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.busy || len(j.list) > 0 {
		if j.busy {
			j.waits++
			j.more.Wait()
			j.waits--
		} else {
			j.some() // waking the other goroutine would take longer
		}
	}
}

// tryFlush calls the functions that are there, and reports false if others are being called.
func (j *jobs) tryFlush() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for !j.busy && len(j.list) > 0 {
		j.some()
	}
	return !j.busy
}

// idle reports whether there are no functions to be called, and none are being called.
func (j *jobs) idle() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return !j.busy && len(j.list) == 0
}

// some calls the functions that are there now. The caller holds the mutex, and nobody else is busy.
func (j *jobs) some() {
	list := j.list
	j.list, j.busy = nil, true
	j.mu.Unlock()
	for _, job := range list {
		job()
	}
	j.mu.Lock()
	j.busy = false
	if j.waits > 0 || len(j.list) > 0 || j.ended {
		j.more.Broadcast()
	}
}

// end lets run return when all functions have been called.
func (j *jobs) end() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ended = true
	j.more.Broadcast()
}

// run calls the functions until end.
func (j *jobs) run() {
	j.mu.Lock()
	defer j.mu.Unlock()
	for !j.ended || j.busy || len(j.list) > 0 {
		if j.busy || len(j.list) == 0 {
			j.more.Wait()
		} else {
			j.some()
		}
	}
}
