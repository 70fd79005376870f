package cluster

import (
	"slices"
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/cluster/bus"
)

// A replica that is told to take over while its master stands still replaces the master because it has failed. Its voters have to
// wait until the master has stopped taking writes: the master has never said that it has paused them.
func TestSilentMasterIsNoManualFailover(t *testing.T) {
	ids := []string{strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40), strings.Repeat("d", 40)}
	for _, paused := range []bool{false, true} {
		m := New(Settings{Timeout: 1000, ManualTimeout: 5000, ValidityFactor: 10, ReplicaPing: 10_000}, 1)
		if err := m.Load([]byte(ids[0] + " 127.0.0.1:1@11 myself,slave " + ids[1] + " 0 0 4 connected\n" +
			ids[1] + " 127.0.0.1:2@12 master - 0 0 4 connected 0-9999\n" + ids[2] + " 127.0.0.1:3@13 master - 0 0 5 connected 10000-12000\n" +
			ids[3] + " 127.0.0.1:4@14 master - 0 0 6 connected 12001-16383\nvars currentEpoch 6 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		now, view := int64(100), ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: 10, Linked: paused}
		m.Tick(now, view)
		for _, d := range take(m).dials {
			m.Step(now, view, LinkUp{Link: d.Link, Local: "127.0.0.1", Remote: "127.0.0.1"})
		}
		master := m.self.master
		m.Change(now, view, func() {
			if err := m.Failover(false, false); err != nil {
				t.Fatal(err)
			}
		})
		if paused {
			p := bus.AppendHeader(nil, &bus.Header{Type: bus.Ping, Sender: master.ID, Slots: master.slots, ConfigEpoch: 4, Epoch: 6, Flags: bus.Master, Offset: 70, Marks: bus.Paused})
			m.Step(now, view, &Received{Link: master.out.id, Packet: bus.Finish(p)})
		} else {
			m.Change(now, view, func() { m.markDown(master) })
		}
		var requests []bus.Packet
		for end := now + 1000; now < end; now += 100 {
			for _, s := range take(m).sends {
				var p bus.Packet
				if _, err := p.Parse(s.Packet); err != nil {
					t.Fatal(err)
				}
				if p.Type == bus.VoteRequest {
					requests = append(requests, p)
				}
			}
			m.Tick(now, view)
		}
		forced := slices.ContainsFunc(requests, func(p bus.Packet) bool { return p.Marks&bus.Forced != 0 })
		if len(requests) == 0 || forced != paused {
			t.Errorf("the master has paused writes: %t; %d requests, of which some let the voters vote at once: %t", paused, len(requests), forced)
		}
	}
}

// A former master may have the offset of its successor, or a larger one, and yet lack the successor's writes.
func TestOffsetOfAnotherHistoryIsNotEnough(t *testing.T) {
	oldID, newID := strings.Repeat("1", 40), strings.Repeat("2", 40)
	promotedAt := func(offset int64) lineage.Position {
		return lineage.Position{ID: newID, Offset: 70, Former: []lineage.Span{{ID: oldID, To: offset}}}
	}
	var redis lineage.Position
	for name, test := range map[string]struct {
		master        lineage.Position
		id            string
		offset        int64
		linked, ready bool
	}{
		"behind":                      {promotedAt(50), newID, 69, true, false},
		"equal, without a link":       {promotedAt(50), newID, 70, false, true},
		"ahead":                       {promotedAt(50), newID, 71, true, true},
		"forked":                      {promotedAt(50), oldID, 70, false, false},
		"forked, with a stale link":   {promotedAt(50), oldID, 71, true, false},
		"no write since a promotion":  {promotedAt(70), oldID, 70, false, true},
		"former master that has more": {promotedAt(70), oldID, 71, false, false},
		"Redis":                       {redis, oldID, 70, true, true},
		"Redis, behind":               {redis, oldID, 69, true, false},
		"Redis, without a link":       {redis, oldID, 70, false, false},
	} {
		m, _ := replicaOfTwoShards(t)
		m.manual.until = 5000
		master := m.self.master
		header := bus.Header{Type: bus.Ping, Sender: master.ID, Slots: master.slots, ConfigEpoch: 4, Epoch: 4, Flags: bus.Master, Offset: 70, Marks: bus.Paused | bus.Extensions}
		paused := bus.AppendExtensions(bus.AppendHeader(nil, &header), &bus.Extension{Shard: master.Shard, Position: test.master})
		view := ServerView{Offset: test.offset, Position: lineage.Position{ID: test.id, Offset: test.offset}, Linked: test.linked}
		m.Step(100, view, Accepted{Link: Inbound})
		m.Step(100, view, &Received{Link: Inbound, Packet: bus.Finish(paused)})
		if m.manual.isReady() != test.ready {
			t.Errorf("%s: the replica is ready: %t", name, m.manual.isReady())
		}
	}
}

// Of two manual failovers in one epoch, the loser asks again at once, without its old votes. Voters of Redis would refuse that.
func TestOvertakenManualFailoverAsksAgain(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	for _, test := range []struct {
		otherEpoch, epoch uint64
		mixed             bool
		votes             int
	}{{5, 6, false, 1}, {6, 7, false, 0}, {7, 8, false, 0}, {6, 6, true, 1}} {
		m := New(Settings{Timeout: 5000, ManualTimeout: 5000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,slave " + b + " 0 0 4 connected\n" +
			b + " 127.0.0.1:2@12 master - 0 0 4 connected 0-9999\n" +
			c + " 127.0.0.1:3@13 master - 0 0 5 connected 10000-16383\nvars currentEpoch 5 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		m.manual = manual{until: 5000, offset: 70}
		m.Tick(100, ServerView{UnixMs: 2_000_000, Offset: 70, Linked: true})
		m.election.votes[m.self.master] = true

		m.Find([]byte(c)).ConfigEpoch = test.otherEpoch
		m.epoch, m.health.mixed = max(m.epoch, test.otherEpoch), test.mixed
		m.elect()
		m.elect()
		if e := &m.election; e.epoch != test.epoch || len(e.votes) != test.votes {
			t.Errorf("%+v: the election has epoch %d and %d votes", test, e.epoch, len(e.votes))
		}
	}
}

// With the vote of the new master, and that of its own master, another shard would win the same epoch.
func TestWinnerDoesNotVoteInItsOwnEpoch(t *testing.T) {
	a, b, c, d := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40), strings.Repeat("d", 40)
	m := New(Settings{Timeout: 5000, ManualTimeout: 5000}, 1)
	if err := m.Load([]byte(a + " 127.0.0.1:1@11 myself,slave " + b + " 0 0 4 connected\n" +
		b + " 127.0.0.1:2@12 master - 0 0 4 connected 0-9999\n" + c + " 127.0.0.1:3@13 master - 0 0 5 connected 10000-16383\n" +
		d + " 127.0.0.1:4@14 slave " + c + " 0 0 5 connected\nvars currentEpoch 5 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	m.Adopt(true, nil)
	m.manual = manual{until: 5000, offset: 70}
	m.Tick(100, ServerView{UnixMs: 2_000_000, Offset: 70, Linked: true})
	m.win()
	for _, want := range []string{"already voted for epoch 6", ""} {
		if have := m.objection(&request{from: m.Find([]byte(d)), epoch: m.epoch, configEpoch: 5, forced: true}); have != want {
			t.Errorf("epoch %d: have %q, want %q", m.epoch, have, want)
		}
		m.epoch++
	}
}
