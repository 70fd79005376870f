package persist

import (
	"testing"

	"kvorum/feed"
)

// TestSkippedOnce checks that the writer's goroutine is woken once, and not again and again, for an event loop that
// has found the turn taken.
func TestSkippedOnce(t *testing.T) {
	w := &aofWriter{feed: new(feed.Feed), turn: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	for round, want := range []int{1, 0} {
		w.takeTurn()
		if round == 0 && !w.writeOnLoop() {
			t.Fatal("an event loop wants the log written, although somebody is writing")
		}
		w.giveTurn()
		if len(w.wake) != want {
			t.Fatalf("round %d: %d wakeups, want %d", round, len(w.wake), want)
		}
		for len(w.wake) > 0 {
			<-w.wake
		}
	}
}
