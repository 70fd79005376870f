package server

import (
	"testing"
	"time"
)

func TestShutdownIsExtendedOnlyByProgressAndWithinItsBound(t *testing.T) {
	const timeout = 10 * time.Second
	for change, want := range map[int64]time.Duration{0: timeout, 1: timeout, -1: catchUpMax + timeout} {
		began := time.Now()
		timer, lacks := newShutdownTimer(began, timeout), int64(1_000_000)
		for now := began; now.Before(timer.deadline()); now = now.Add(time.Second) {
			timer.note(now, lacks)
			lacks += change
		}
		if have := timer.deadline().Sub(began); have != want {
			t.Errorf("the backlog changes by %d per second: waited for %v, want %v", change, have, want)
		}
	}
}
