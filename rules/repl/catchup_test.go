package repl_test

import (
	"testing"

	"kvorum/rules/repl"
)

// A replica lacks 30 seconds of writes. From the third second on something may interrupt it.
func TestCatchUpOutlastsInterruptions(t *testing.T) {
	for _, c := range []struct {
		name                       string
		interruptedSec             int64
		disconnected, acknowledges bool
		wantSec                    int64
	}{
		{name: "undisturbed", wantSec: 30},
		{name: "frozen for a while", interruptedSec: 8, wantSec: 38},
		{name: "reconnecting", interruptedSec: 3, disconnected: true, wantSec: 33},
		{name: "a large value", interruptedSec: 20, acknowledges: true, wantSec: 50},
		{name: "dead", interruptedSec: 1000, disconnected: true, wantSec: 13},
		{name: "stuck", interruptedSec: 1000, acknowledges: true, wantSec: 63},
	} {
		r := repl.Risk{Connected: true, Bytes: 3000}
		wait, sec := repl.NewCatchUp(0, 10_000, r), int64(0)
		for over := false; !over; {
			sec++
			interrupted := sec > 2 && sec <= 2+c.interruptedSec
			if !interrupted {
				r.Offset, r.Bytes = r.Offset+100, r.Bytes-100
			}
			if !interrupted || c.acknowledges {
				r.HeardMs = sec * 1000
			}
			r.LagMs = r.Bytes * 10
			seen := r
			if interrupted && c.disconnected {
				seen = repl.Risk{}
			}
			over = wait.Over(sec*1000, seen)
		}
		if sec != c.wantSec {
			t.Errorf("%s: the wait ends after %d seconds, not %d", c.name, sec, c.wantSec)
		}
	}
}
