package cluster

import (
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

// Only a pong clears FAIL and tells of a promotion, so gossip must not postpone the ping.
func TestGossipDoesNotPostponeThePingOfAFailedNode(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000, Port: 1, BusPort: 11}, 1)
	if err := m.Load([]byte(a + " 10.0.0.1:1@11 myself,master - 0 0 1 connected 0-16383\n" + b + " 10.0.0.2:1@11 slave " + a +
		" 0 0 1 connected\nvars currentEpoch 1 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	n := m.Find([]byte(b))
	m.now = 5000

	m.believe(n, 4000)
	n.Flags |= bus.Down
	m.believe(n, 5000)
	if n.pongAt != 4000 {
		t.Errorf("the last pong counts as of %d, want 4000", n.pongAt)
	}
}
