package cluster

import (
	"slices"
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

// The replica has loaded data up to offset 70, and its master is flagged FAIL. Data are valid for 10 s.
func TestRestartedReplicaWaitsUntilItHasCaughtUpOrTheTimeIsOver(t *testing.T) {
	self, master := strings.Repeat("a", 40), strings.Repeat("b", 40)
	for name, c := range map[string]struct {
		masterOffset int64
		view         ServerView
		atMs         int64
		elects       bool
	}{
		"it has no link":                    {90, ServerView{SilentMs: -1}, 9000, false},
		"it has no link, and time is over":  {90, ServerView{SilentMs: -1}, 10_200, true},
		"it has a link, and is behind":      {90, ServerView{Linked: true}, 200, false},
		"it has caught up":                  {70, ServerView{Linked: true}, 200, true},
		"it had caught up, and has no link": {70, ServerView{SilentMs: 50}, 200, true},
		"it is shutting down":               {70, ServerView{SilentMs: 50, Ending: true}, 10_200, false},
		"the master has lost its data":      {0, ServerView{SilentMs: -1, MasterEmpty: true}, 200, true},
	} {
		m := New(Settings{Timeout: 1000, ValidityFactor: 10}, 1)
		if err := m.Load([]byte(self + " 127.0.0.1:1@11 myself,slave " + master + " 0 0 4 connected\n" +
			master + " 127.0.0.1:2@12 master,fail - 0 0 4 connected 0-16383\nvars currentEpoch 4 lastVoteEpoch 0 dataCompleteTo 2000000\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		started, n := ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: -1}, m.self.master
		m.Tick(100, started)
		m.Step(100, started, Accepted{Link: Inbound, Local: "127.0.0.1", Remote: "127.0.0.1"})
		header := &bus.Header{Type: bus.Ping, Sender: n.ID, Slots: n.slots, ConfigEpoch: 4, Epoch: 4, Flags: bus.Master, Offset: c.masterOffset}
		m.Step(100, started, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, header))})
		c.view.UnixMs, c.view.Offset = started.UnixMs+c.atMs, 70
		m.Tick(c.atMs, c.view)
		elects := slices.ContainsFunc(take(m).notices, func(n Notice) bool { return strings.HasPrefix(n.Text, "Start of election") })
		if elects != c.elects {
			t.Errorf("%s: the replica begins an election: %t (%s)", name, elects, m.election.reason)
		}
	}
}
