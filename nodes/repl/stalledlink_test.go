package repl

import "testing"

func TestLinkCountsAsBackedOffUntilTheMasterIsHeard(t *testing.T) {
	var w stallWatch
	for _, step := range []struct {
		what     string
		repeats  int
		received uint64
		want     bool
	}{
		{"packet loss", 2, 100, false},
		{"an outage", 6, 100, true},
		{"only the replica's direction is back", 0, 100, true},
		{"the stream continues", 0, 114, false},
		{"the master is idle", 0, 114, false},
	} {
		if have := w.note(step.repeats, step.received); have != step.want {
			t.Errorf("%s: have %v", step.what, have)
		}
	}
}
