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
		"full, with a lower limit": {bus.Placement{MaxMemory: 2000, HasMaxMemory: true}, 1000, true},
		"with room":                {bus.Placement{MaxMemory: 2000, HasMaxMemory: true}, 900, false},
		"a cache like its master":  {bus.Placement{MaxMemory: 1000, HasMaxMemory: true}, 1000, false},
		"of an older version":      {bus.Placement{}, 1000, false},
	} {
		m, _ := replicaOfTwoShards(t)
		m.settings.MaxMemory, m.self.master.placement = 1000, test.master
		m.Tick(100, ServerView{Offset: 70, Linked: true, MemoryBytes: test.used})
		if have := m.Layout().ByID(m.self.idText()).TooSmall; have != test.want {
			t.Errorf("%s: too small: %t", name, have)
		}
	}
}
