package admin

import (
	"io"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/client/topology/nodetable"
)

func TestLostSlotsAreDealtInRanges(t *testing.T) {
	var lost slot.Set
	masters := []*node{{}, {}, {}}
	number := 0
	for i, set := range []*slot.Set{&masters[0].Slots, &masters[1].Slots, &masters[2].Slots, &lost} {
		for range []int{1000, 9000, 2000, 4384}[i] {
			set.Add(number)
			number++
		}
	}
	for number, owner := range deal(&lost, masters) {
		owner.Slots.Add(number)
	}
	for i, want := range []string{"[0-999],[12000-14691]", "[1000-9999]", "[10000-11999],[14692-16383]"} {
		if have := nodetable.SlotText(&masters[i].Slots); have != want {
			t.Errorf("master %d has %.80s, want %s", i, have, want)
		}
	}
}

func TestCoverageCannotBeFixedWithoutAMaster(t *testing.T) {
	s := &session{Options: Options{Console: Console{Out: io.Discard}, DryRun: true, WithUnreachable: true}, unreachableMasters: 3}
	if _, err := s.fixCoverage(&slot.Set{}); err == nil || !strings.Contains(err.Error(), "No master answers") {
		t.Fatal(err)
	}
}
