package plan

import (
	"testing"

	"kvorum/base/nodeinfo"
)

func TestRestartNeedsASuccessorWithCapacity(t *testing.T) {
	for name, c := range map[string]struct {
		running, next, successor int64
		refused                  bool
	}{
		"too small":               {200, 200, 50, true},
		"a master without limit":  {0, 0, 50, true},
		"lowered, but not as far": {200, 80, 50, true},
		"lowered":                 {200, 50, 50, false},
		"raised":                  {100, 200, 100, false},
		"a full cache":            {100, 100, 100, false},
		"smaller, with room":      {200, 200, 110, false},
		"an heir without limit":   {100, 100, 0, false},
	} {
		successor := Seen("b:1", nodeinfo.Status{Memory: nodeinfo.Memory{Used: 120, NotCounted: 19, Max: c.successor}})
		if err := (Restart{1: c.next}).CheckSuccessor(1, nodeinfo.Memory{Max: c.running}, successor); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestMigrationTellsTheWorstCaseFromTheExpectedOne(t *testing.T) {
	for share, worstCase := range map[float64]bool{0: true, 0.35: true, 0.9: false} {
		halfFull := nodeinfo.Status{Memory: nodeinfo.Memory{Used: 55, Max: 100}}
		from, to := &Server{Status: halfFull, Slots: 300}, &Server{Status: halfFull, Slots: 300}
		found := Migration([]*Server{from, to}, []Flow{{From: from, To: to, Slots: 100, KeyShare: share}})
		if len(found) == 0 || found[0].Kind != MayExceedMaxmemory || found[0].WorstCase != worstCase {
			t.Errorf("with %v of the keys: %#v", share, found)
		}
	}
}
