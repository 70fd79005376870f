package slotmove

import "sync"

// lane calls functions that may wait, one after the other. Its goroutine runs only while there are any.
type lane struct {
	mu   sync.Mutex
	list []func()
	busy bool // a goroutine runs
}

// add has a function called after earlier ones.
func (l *lane) add(guard func(run func()), job func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, job)
	if !l.busy {
		l.busy = true
		go guard(l.run)
	}
}

func (l *lane) run() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.list) > 0 {
		job := l.list[0]
		l.list = l.list[1:]
		l.mu.Unlock()
		job()
		l.mu.Lock()
	}
	l.busy = false
}
