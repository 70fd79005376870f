package cluster

import (
	"testing"

	"kvorum/rules/cluster/bus"
)

func TestReplicaTellsThatItIsTooSmall(t *testing.T) {
	for name, test := range map[string]struct {
		master bus.Placement
		used   int64
		want   bool
	}{
		"full, with a lower limit": {bus.Placement{State: bus.Placed, MaxMemory: 2000}, 1000, true},
		"with room":                {bus.Placement{State: bus.Placed, MaxMemory: 2000}, 900, false},
		"a cache like its master":  {bus.Placement{State: bus.Placed, MaxMemory: 1000}, 1000, false},
		"of Redis":                 {bus.Placement{}, 1000, false},
	} {
		m, _ := replicaOfTwoShards(t)
		m.settings.MaxMemory, m.self.master.placement = 1000, test.master
		m.Tick(100, ServerView{Offset: 70, Linked: true, MemoryBytes: test.used})
		if have := m.Layout().ByID(m.self.idText()).TooSmall; have != test.want {
			t.Errorf("%s: too small: %t", name, have)
		}
	}
}
