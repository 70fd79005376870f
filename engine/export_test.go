package engine

import (
	"runtime"

	"kvorum/script/lua"
)

// HoldLong keeps all long commands from going on, between two of their slices, until
// release.
func (e *Engine) HoldLong() (release func()) {
	for range cap(e.long.slots) {
		e.long.slots <- struct{}{}
	}
	return func() {
		for range cap(e.long.slots) {
			<-e.long.slots
		}
	}
}

// AwaitStopper waits until somebody has closed the gate.
func (e *Engine) AwaitStopper() {
	for !e.gate.Closed() {
		runtime.Gosched()
	}
}

// IsConfined reports whether a script keeps to its declared keys.
func (e *Engine) IsConfined(text string) bool {
	s, err := e.Scripts.Add([]byte(text), false)
	return err == nil && s.KeepsToKeys(e.namesItsKeys)
}

// TrustScript has a script begin under the locks of its declared keys, whatever its text shows.
func (e *Engine) TrustScript(text string) {
	if s, err := e.Scripts.Add([]byte(text), false); err == nil {
		s.KeepsToKeys(func(lua.CommandUse) bool { return true })
	}
}

// LimitScripts sets by how many bytes Go's heap may grow while a script runs.
func (e *Engine) LimitScripts(heapGrowth int64) { e.slow.heapGrowthMax = heapGrowth }

// AwaitQueued waits until n large commands wait for working memory.
func (e *Engine) AwaitQueued(n int) {
	for queued := -1; queued != n; runtime.Gosched() {
		e.working.mu.Lock()
		queued = len(e.working.large.queue)
		e.working.mu.Unlock()
	}
}
