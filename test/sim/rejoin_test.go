package sim

import (
	"fmt"
	"testing"
)

// The links of the master's host come back last, as they may when TCP retransmits.
func TestNoFailoverAfterTheNetworkIsBack(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		for _, ms := range []int64{1800, 2500, 6000} {
			f.cutHosts(1, 2)
			f.isolateMaster(ms)
			clear(f.cut)
			f.isolateMaster(0)
			f.expectNoFailover(fmt.Sprintf("an outage of %d ms", ms), 900)
		}
	})
}

func TestFlappingLinkDoesNotPreventAFailover(t *testing.T) {
	forEachFastTrial(t, func(f *fastTrial) {
		for range 6 {
			f.cutHosts(1, 2)
			f.isolateMaster(1600)
			clear(f.cut)
			f.isolateMaster(1200)
		}
		if !f.visible() {
			f.fail("the silent master was not replaced")
		}
	})
}

func (f *fastTrial) isolateMaster(ms int64) {
	f.cutHosts(0, 1)
	f.cutHosts(0, 2)
	f.writeFor(ms)
}
