package frontend

import "testing"

func TestServersOfAHostDivideTheDefaultLoops(t *testing.T) {
	for _, c := range []struct{ ioThreads, processors, servers, want int }{{0, 16, 1, 15}, {0, 16, 3, 5}, {0, 2, 3, 1}, {8, 16, 3, 8}} {
		if have := loopCount(c.ioThreads, c.ioThreads > 0, c.processors, c.servers); have != c.want {
			t.Errorf("%+v: %d loops", c, have)
		}
	}
}
