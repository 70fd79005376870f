//kvorum:also race portable

package frontend

import (
	"testing"
	"time"

	"kvorum/base/clock"
)

// A resting loop wakes when the next second begins if this may take a client over a limit, and else sleeps on.
func TestRestingLoopWakesForLimitsInSeconds(t *testing.T) {
	const rest = time.Second
	hand := clock.NewManual(1_700_000_000_300)
	clk := hand.Clock()
	f := &Frontend{Options: Options{Clock: clk}}
	state := &loopState{f: f}
	state.roster.add(&Client{})
	state.roster.last, state.roster.nextAt = clk.NowMs(), clk.MonoNs()+sweepEveryNs
	want := func(ms int64, when string) {
		t.Helper()
		if have := state.untilSweep(clk.MonoNs(), rest); have != time.Duration(ms)*time.Millisecond {
			t.Errorf("%s: %s, not %d ms", when, have, ms)
		}
	}
	want(700, "a client that nobody has looked at")
	state.roster.calm = 1
	want(1000, "a client without output, and no timeout")
	f.idleSec.Store(1)
	want(700, "with a timeout")
	hand.Advance(650)
	state.roster.last, state.roster.nextAt = clk.NowMs(), clk.MonoNs()+sweepEveryNs
	want(100, "50 ms before the second, and 100 ms before the next step")
	hand.Advance(70)
	want(30, "in the new second, without a step")
}
