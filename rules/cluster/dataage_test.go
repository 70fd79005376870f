package cluster

import (
	"slices"
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

// A replica replaces its failed master if its data are new enough, or if the master has none. A replica that has deleted
// its data, to free memory for those of its master, must not.
func TestWhichDataMayReplaceThoseOfTheMaster(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	for name, c := range map[string]struct {
		view  ServerView
		takes bool
	}{
		"the master was heard lately":                {ServerView{SilentMs: 10}, true},
		"nobody knows how old the data are":          {ServerView{SilentMs: -1}, false},
		"nobody knows, and the master has no data":   {ServerView{SilentMs: -1, MasterEmpty: true}, true},
		"the data are old, and the master has none":  {ServerView{SilentMs: 1_000_000, MasterEmpty: true}, true},
		"the replica lacks a database":               {ServerView{SilentMs: 10, Stopped: true}, false},
		"the replica has dropped its data":           {ServerView{SilentMs: 10, Dropped: true}, false},
		"the replica has dropped what it had copied": {ServerView{SilentMs: 10, Dropped: true, Source: Address{"127.0.0.1", 2}}, false},
		"the replica has got the data of its master": {ServerView{SilentMs: 10, Source: Address{"127.0.0.1", 2}}, true},
	} {
		m := New(Settings{Timeout: 1000, ValidityFactor: 10}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,slave " + b + " 0 0 4 connected\n" +
			b + " 127.0.0.1:2@12 master,fail - 0 0 4 connected 0-16383\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		c.view.UnixMs, c.view.Offset = 2_000_000, 70
		m.Adopt(true, nil)
		m.Tick(100, c.view)
		begins := slices.ContainsFunc(take(m).notices, func(n Notice) bool { return strings.HasPrefix(n.Text, "Start of election") })
		if begins != c.takes {
			t.Errorf("%s: the replica wants to take over: %t", name, begins)
		}
	}
}

// A replica that has started asks nodes of Redis how old its data are. Their clocks may be wrong by hours: what such a node says
// about the replica itself shows by how much.
func TestAgeByClocksOfRedisNodes(t *testing.T) {
	const now, complete = 2_000_000_000, 1_999_000_000 // Unix time of the replica in ms, and until when its data are complete
	self, master, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40), strings.Repeat("d", 40)
	for _, test := range []struct {
		wrongMs int64 // by how much the clocks of the others are ahead
		heardMs int64 // when they have heard the master last, by the clock of the replica
		takes   bool
	}{
		{0, complete + 9000, true}, {7_200_000, complete + 9000, true}, {-7_200_000, complete + 9000, true},
		{0, complete + 500_000, false}, {7_200_000, complete + 500_000, false}, {-7_200_000, complete + 500_000, false},
	} {
		m := New(Settings{Timeout: 1000, ValidityFactor: 10}, 1)
		if err := m.Load([]byte(self + " 127.0.0.1:1@11 myself,slave " + master + " 0 0 4 connected\n" +
			master + " 127.0.0.1:2@12 master,fail - 0 0 4 connected 0-9999\n" +
			b + " 127.0.0.1:3@13 master - 0 0 5 connected 10000-12000\n" + c + " 127.0.0.1:4@14 master - 0 0 6 connected 12001-16383\n" +
			"vars currentEpoch 6 lastVoteEpoch 0 dataCompleteTo 1999000000\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		view := ServerView{UnixMs: now, Offset: 70, SilentMs: -1}
		m.Tick(100, view)
		for i := range 2 {
			m.Step(100, view, Accepted{Link: Inbound | LinkID(i), Local: "127.0.0.1", Remote: "127.0.0.1"})
		}
		for _, at := range []int64{100, 7600} { // the first answer of this node is what the second packet tells about
			view.UnixMs = now + at - 100
			for i, id := range []string{b, c} {
				sender := m.Find([]byte(id))
				p := bus.AppendHeader(nil, &bus.Header{Type: bus.Ping, Sender: sender.ID, Slots: sender.slots, ConfigEpoch: sender.ConfigEpoch, Epoch: 6, Flags: bus.Master})
				p = bus.AppendGossip(p, &bus.Gossip{ID: m.self.master.ID, PongSec: uint32((test.heardMs + test.wrongMs) / 1000), Flags: bus.Master | bus.Down})
				p = bus.AppendGossip(p, &bus.Gossip{ID: m.self.ID, PongSec: uint32((now + test.wrongMs) / 1000), Flags: bus.Replica})
				m.Step(at, view, &Received{Link: Inbound | LinkID(i), Packet: bus.Finish(p)})
			}
		}
		if why := m.tooOld(); why == "" != test.takes {
			t.Errorf("clocks ahead by %d ms, data %d ms old: %q", test.wrongMs, test.heardMs-complete, why)
		}
	}
}
