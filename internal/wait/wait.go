// Package wait lets a test wait for something that other goroutines or processes do.
//
// Only tests may import this package.
package wait

import (
	"testing"
	"time"
)

const (
	// timeout is the longest time that a test waits. It only ends tests that hang: on a busy machine, with
	// the race detector, a large request may take a minute.
	timeout = 3 * time.Minute
	// pollIntervalMax is the longest pause between two checks of the condition.
	pollIntervalMax = 20 * time.Millisecond
)

// For returns when holds returns true, and ends the test with what if this never happens. Before that it
// calls the functions of explain, which may log what a reader needs to understand the failure. The
// pauses between two calls of holds grow from 1 ms to 20 ms.
func For(t testing.TB, what string, holds func() bool, explain ...func()) {
	t.Helper()
	start := time.Now()
	for !holds() {
		waited := time.Since(start)
		if waited > timeout {
			for _, log := range explain {
				log()
			}
			t.Fatalf("waited %v in vain: %s", timeout, what)
		}
		time.Sleep(min(time.Millisecond+waited/20, pollIntervalMax))
	}
}
