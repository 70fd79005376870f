//go:build !portable

package netloop

import "testing"

// A loop lingers while answers come meanwhile. It rests briefly after a series of misses, and the longer the more often it loses its processor.
func TestLingeringRestsWhereItDoesHarm(t *testing.T) {
	var g lingerer
	now := int64(0)
	linger := func(took int64, found bool) {
		t.Helper()
		if !g.tries(now) {
			t.Fatalf("the loop does not linger at %d ns", now)
		}
		g.ended(now, now+took, found)
		now += took
	}
	rests := func(ns int64) {
		t.Helper()
		if g.tries(now + ns - 1) {
			t.Fatalf("the loop lingers within %d ns", ns)
		}
		now += ns
	}
	for i := range 10 * lingerMissesMax {
		linger(lingerNs, i%lingerMissesMax == lingerMissesMax-1)
	}
	for range lingerMissesMax {
		linger(lingerNs, false)
	}
	rests(lingerMissNs)
	for i := range 10 {
		linger(lingerLostNs, true)
		rests(min(int64(lingerBusyNs)<<i, lingerBusyNsMax))
	}
	now += 2 * lingerBusyNs
	linger(lingerLostNs, true)
	rests(lingerBusyNs)
	linger(1, true)
}
