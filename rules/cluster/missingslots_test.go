package cluster

import (
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/cluster/bus"
)

// A replica replaces its master without the slots that the master has got while the replica was away: it does not have their keys.
// It takes them, too, if it followed the master, has caught up since then, or is told to take over.
func TestReplicaLeavesSlotsWhoseKeysItLacks(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	load := func(text string) *Machine {
		m := New(Settings{Timeout: 1000}, 1)
		if err := m.Load([]byte(text)); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		return m
	}
	linked := ServerView{UnixMs: 2_000_000, Offset: 70, Linked: true, Source: Address{"127.0.0.1", 2}}
	for name, test := range map[string]struct {
		view     ServerView // when the master gets slot 7
		restarts bool       // the replica starts again then
		catches  int64      // offset of the replica afterwards; 0: it does not reach the master
		ordered  bool       // the replica is told to take over
		takes    bool       // the node serves slot 7
	}{
		"the replica follows":                  {view: linked, takes: true},
		"the replica is away":                  {view: ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: -1}},
		"the replica starts again":             {view: ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: -1}, restarts: true},
		"the replica is behind":                {view: ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: -1}, catches: 80},
		"the replica has caught up":            {view: ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: -1}, restarts: true, catches: 90, takes: true},
		"the replica is told, whatever it has": {view: ServerView{UnixMs: 2_000_000, Offset: 70, SilentMs: -1}, ordered: true, takes: true},
	} {
		m := load(a + " 127.0.0.1:1@11,,shard-id=" + b + " myself,slave " + b + " 0 0 4 connected\n" + b + " 127.0.0.1:2@12,,shard-id=" + b + " master - 0 0 4 connected 20-16383\n" +
			c + " 127.0.0.1:3@13,,shard-id=" + c + " master - 0 0 5 connected 0-19\nvars currentEpoch 5 lastVoteEpoch 0\n")
		m.Tick(100, test.view)
		master := m.self.master
		claims := *master.slots
		claims.Add(7)
		m.claim(master, 6, &claims)
		if test.restarts {
			m = load(string(m.Lines()))
			master = m.self.master
		}
		if test.catches != 0 {
			m.Step(100, test.view, Accepted{Link: Inbound})
			p := bus.AppendHeader(nil, &bus.Header{Type: bus.Ping, Sender: master.ID, Slots: &claims, ConfigEpoch: 6, Epoch: 6, Flags: bus.Master, Offset: 90})
			m.Step(100, test.view, &Received{Link: Inbound, Packet: bus.Finish(p)})
			view := linked
			view.Offset = test.catches
			m.Tick(200, view)
		}
		m.manual.ready, m.manual.until = test.ordered, 300
		m.takeOver()
		if got := m.OwnerOf(7) == m.self; got != test.takes || m.OwnerOf(20) != m.self {
			t.Errorf("%s: it serves slot 7: %t, slot 20: %t", name, got, m.OwnerOf(20) == m.self)
		}
	}
}

// The replica has noticed the crash of its master when it reads the packet in which the master claims a new slot.
func TestReplicaThatHasJustLostItsLinkGoesByItsOffset(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	for _, test := range []struct {
		offset, silentMs, busLinkMs int64
		takes                       bool
	}{{90, 1, 5000, true}, {80, 1, 5000, false}, {90, 3000, 5000, false}, {90, 400, 410, false}} {
		m := New(Settings{Timeout: 1000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11,,shard-id=" + b + " myself,slave " + b + " 0 0 4 connected\n" +
			b + " 127.0.0.1:2@12,,shard-id=" + b + " master - 0 0 4 connected 20-16383\n" +
			c + " 127.0.0.1:3@13,,shard-id=" + c + " master - 0 0 5 connected 0-19\nvars currentEpoch 5 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		view := ServerView{UnixMs: 2_000_000, Offset: test.offset, SilentMs: test.silentMs, Source: Address{"127.0.0.1", 2}}
		claims := *m.self.master.slots
		claims.Add(7)
		m.Step(6000-test.busLinkMs, view, Accepted{Link: Inbound})
		p := bus.AppendHeader(nil, &bus.Header{Type: bus.Ping, Sender: m.self.master.ID, Slots: &claims, ConfigEpoch: 6, Epoch: 6, Flags: bus.Master, Offset: 90})
		m.Step(6000, view, &Received{Link: Inbound, Packet: bus.Finish(p)})
		m.Tick(6100, view)
		m.takeOver()
		if got := m.OwnerOf(7) == m.self; got != test.takes {
			t.Errorf("%+v: it serves the slot: %t", test, got)
		}
	}
}

// A node may have got the same epoch as its master before it became a replica. With that epoch nobody would accept its claim.
func TestTakeoverHasANewerEpochThanTheMaster(t *testing.T) {
	a, b := strings.Repeat("a", 40), strings.Repeat("b", 40)
	m := New(Settings{Timeout: 1000, Port: 1, BusPort: 11}, 1)
	if err := m.Load([]byte(a + " 10.0.0.1:1@11 myself,slave " + b + " 0 0 3 connected\n" + b + " 10.0.0.2:1@11 master - 0 0 3 connected 0-16383\n" +
		"vars currentEpoch 3 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	m.self.ConfigEpoch = 3 // the file has no epoch of a replica
	if err := m.Failover(false, true); err != nil || m.self.ConfigEpoch <= 3 {
		t.Errorf("the new master has the epoch %d, error %v", m.self.ConfigEpoch, err)
	}
}

// The replica is promoted before it hears that its master has finished a key-by-key import.
func TestClaimOfTheFormerMasterEndsAnImport(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	for _, released := range []bool{false, true} {
		m := New(Settings{Timeout: 1000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11,,shard-id=" + b + " myself,master - 0 0 7 connected 20-16383 [7-<-" + c + "]\n" +
			b + " 127.0.0.1:2@12,,shard-id=" + b + " master - 0 0 6 connected\n" +
			c + " 127.0.0.1:3@13,,shard-id=" + c + " master - 0 0 5 connected 0-19\nvars currentEpoch 7 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, func(int) bool { return false })
		former, source := m.Find([]byte(b)), m.Find([]byte(c))
		if released {
			claims := *source.slots
			claims.Remove(7)
			m.claim(source, 5, &claims)
		}
		claims := noSlots
		claims.Add(7)
		m.claim(former, 6, &claims)
		if ended := m.slots.importing[7] == nil; ended != released || (m.OwnerOf(7) == former) != released {
			t.Errorf("the source has released the slot: %t; the import has ended: %t; owner %s", released, ended, m.OwnerOf(7).ID)
		}
	}
}

// The replication IDs in the master's packets decide, whatever the timing.
func TestReplicaComparesItsLineageWithTheMasters(t *testing.T) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	first := func(offset int64) lineage.Position { return lineage.Position{ID: a, Offset: offset} }
	restarted := func(at, offset int64) lineage.Position {
		return lineage.Position{ID: b, Offset: offset, Former: []lineage.Span{{ID: a, To: at}}}
	}
	for name, test := range map[string]struct {
		own      lineage.Position
		reported []lineage.Position
		silentMs int64
		takes    bool
	}{
		"the link has ended long ago":        {first(90), []lineage.Position{first(90)}, 3000, true},
		"the replica is behind":              {first(80), []lineage.Position{first(90)}, 1, false},
		"the streams have forked":            {first(95), []lineage.Position{restarted(50, 90)}, 1, false},
		"the master has only restarted":      {first(90), []lineage.Position{restarted(90, 90)}, 3000, true},
		"the replica follows the new stream": {restarted(50, 60), []lineage.Position{first(90), restarted(50, 60)}, 1, true},
	} {
		m := New(Settings{Timeout: 1000}, 1)
		if err := m.Load([]byte(a + " 127.0.0.1:1@11,,shard-id=" + b + " myself,slave " + b + " 0 0 4 connected\n" +
			b + " 127.0.0.1:2@12,,shard-id=" + b + " master - 0 0 4 connected 20-16383\n" +
			c + " 127.0.0.1:3@13,,shard-id=" + c + " master - 0 0 5 connected 0-19\nvars currentEpoch 5 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		view := ServerView{UnixMs: 2_000_000, Offset: test.own.Offset, Position: test.own, SilentMs: test.silentMs, Source: Address{"127.0.0.1", 2}}
		master := m.self.master
		claims := *master.slots
		claims.Add(7)
		m.Step(1000, view, Accepted{Link: Inbound})
		for _, reported := range test.reported {
			p := bus.AppendHeader(nil, &bus.Header{
				Type: bus.Ping, Sender: master.ID, Slots: &claims, ConfigEpoch: 6, Epoch: 6, Flags: bus.Master, Offset: reported.Offset, Marks: bus.Extensions,
			})
			p = bus.AppendExtensions(p, &bus.Extension{Shard: master.Shard, Position: reported})
			m.Step(6000, view, &Received{Link: Inbound, Packet: bus.Finish(p)})
		}
		m.Tick(6100, view)
		m.takeOver()
		if got := m.OwnerOf(7) == m.self; got != test.takes {
			t.Errorf("%s: it serves the slot: %t", name, got)
		}
	}
}
