package cluster

import (
	"slices"
	"strings"
	"testing"
)

// A replica that has diverged replaces its failed master only if no other replica can.
func TestDivergedReplicaIsTheLastResort(t *testing.T) {
	self, master, other := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	for name, c := range map[string]struct {
		flags  string // of the other replica
		offset int64
		takes  bool
	}{
		"the other replica is sound":         {"slave", 70, false},
		"the other replica has diverged too": {"slave", 0, true},
		"the other replica is down":          {"slave,fail", 70, true},
		"the other replica must not":         {"slave,nofailover", 70, true},
	} {
		m := New(Settings{Timeout: 1000, ValidityFactor: 10}, 1)
		if err := m.Load([]byte(self + " 127.0.0.1:1@11 myself,slave " + master + " 0 0 4 connected\n" +
			other + " 127.0.0.1:3@13 " + c.flags + " " + master + " 0 0 4 connected\n" +
			master + " 127.0.0.1:2@12 master,fail - 0 0 4 connected 0-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		m.Find([]byte(other)).Offset = c.offset
		m.Tick(100, ServerView{UnixMs: 2_000_000, SilentMs: 10, Diverged: true})
		begins := slices.ContainsFunc(take(m).notices, func(n Notice) bool { return strings.HasPrefix(n.Text, "Start of election") })
		if begins != c.takes {
			t.Errorf("%s: the replica wants to take over: %t", name, begins)
		}
	}
}
