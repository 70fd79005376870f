package repl_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/repl"
)

// bench holds a machine and what the test knows about it.
type bench struct {
	t    *testing.T
	m    *repl.Machine
	now  int64
	view repl.View
	ids  int
	log  strings.Builder
	id   string // ID of the last MarkReplID
}

func config() repl.Config {
	return repl.Config{
		Port: 6379, DisklessSync: true, PingPeriod: 10_000, Timeout: 60_000, BacklogTTL: 3_600_000, KeepOverEmpty: true,
	}
}

func newBench(t *testing.T, cfg repl.Config) *bench {
	b := &bench{t: t, now: 1000, view: repl.View{Synced: -1}}
	b.m = repl.New(cfg, func() string {
		b.ids++
		return strings.Repeat(fmt.Sprint(b.ids%10), repl.IDLen)
	})
	return b
}

// actions returns the machine's actions, one per line. Log lines go to b.log instead, and the replication ID
// to b.id.
func (b *bench) actions() string {
	var list []string
	for i, out := range b.m.Take() {
		switch a := out.Do.(type) {
		case repl.Log:
			fmt.Fprintln(&b.log, a.Text)
		case repl.MarkReplID:
			b.id = a.ID
			if i > 0 {
				b.t.Errorf("the new name of the history comes after %d other actions", i)
			}
		default:
			list = append(list, strings.TrimPrefix(fmt.Sprintf("%T%+v", a, a), "repl."))
		}
	}
	return strings.Join(list, "\n")
}

// step gives the machine an event and compares the actions that follow.
func (b *bench) step(e repl.Event, want ...string) {
	b.t.Helper()
	b.m.Step(b.now, b.view, e)
	b.compare(want)
}

// pass lets time pass with ticks, and compares the actions.
func (b *bench) pass(ms int64, want ...string) {
	b.t.Helper()
	var all []string
	for end := b.now + ms; b.now < end; {
		b.now += 100
		b.m.Tick(b.now, b.view)
		if text := b.actions(); text != "" {
			all = append(all, text)
		}
	}
	if have := strings.Join(all, "\n"); have != strings.Join(want, "\n") {
		b.t.Errorf("have\n%s\nwant\n%s", have, strings.Join(want, "\n"))
	}
}

func (b *bench) compare(want []string) {
	b.t.Helper()
	if have := b.actions(); have != strings.Join(want, "\n") {
		b.t.Errorf("have\n%s\nwant\n%s", have, strings.Join(want, "\n"))
	}
}

func line(text string) repl.LinkLine { return repl.LinkLine{Line: text} }

var (
	masterID = strings.Repeat("a", repl.IDLen)
	otherID  = strings.Repeat("b", repl.IDLen)
)

// connected lets a replica complete its first full synchronization.
func (b *bench) connected(keys int64) {
	b.t.Helper()
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.shakeHands("?", -1)
	b.step(line("+FULLRESYNC " + masterID + " 100"))
	b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
	b.adopts(repl.Loaded{OK: true, Keys: keys}, masterID, 100)
}

// adopts gives the machine a payload that ends with a mark, and the data to the server.
func (b *bench) adopts(e repl.Loaded, id string, offset int64) {
	b.t.Helper()
	b.step(e, fmt.Sprintf("Adopt{Offset:%d ID:%s}", offset, id))
	if b.id != "" {
		b.t.Errorf("the old data, which are about to be replaced, have the name %q", b.id)
	}
	b.view.Start, b.view.End = offset, offset
	b.step(repl.Adopted{}, "KeepStream{}", "Apply{FromValkey:false}", fmt.Sprintf("Send{Args:[REPLCONF ACK %d]}", offset))
	if b.id != id {
		b.t.Errorf("the new data have the name %q, not %q", b.id, id)
	}
}

// leaves gives the machine an event that makes the server leave its master, ends the link, and compares the actions that
// follow.
func (b *bench) leaves(e repl.Event, want ...string) {
	b.t.Helper()
	b.step(e, "EndLink{}")
	b.step(repl.LinkEnded{}, want...)
}

func (b *bench) shakeHands(id string, offset int64) {
	b.t.Helper()
	urgent := ""
	if b.m.Recovering() {
		urgent = " capa kvorum-urgent"
	}
	b.step(repl.LinkUp{}, "Send{Args:[PING]}")
	b.step(line("+PONG"), "Send{Args:[REPLCONF listening-port 6379]}", "Send{Args:[REPLCONF capa eof capa psync2 capa kvorum capa kvorum-no-group]}", "Send{Args:[REPLCONF version 9.1.0 capa kvorum-identity"+urgent+"]}")
	b.step(line("+OK"))
	b.step(line("-ERR Unrecognized REPLCONF option: version"))
	b.step(line("-ERR an old master knows no capa"), fmt.Sprintf("Send{Args:[PSYNC %s %d]}", id, offset))
}

func TestReplicaComesBack(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	b.view.End = 150
	b.pass(1000, "Send{Args:[REPLCONF ACK 150]}")
	b.step(repl.AckAsked{}, "Send{Args:[REPLCONF ACK 150]}")
	b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
	b.shakeHands(masterID, 151)
	b.step(line("")) // the master shows that it is there
	b.step(line("+CONTINUE "+otherID), "Apply{FromValkey:false}")
	if id, id2, to := b.m.ReplIDs(); id != otherID || id2 != masterID || to != 151 {
		t.Error(id, id2, to)
	}
	// After its promotion the server has a new replication ID, and the old ID is valid up to this offset.
	b.leaves(repl.NoOne{By: "x"}, "RoleChanged{Replica:false}")
	if _, id2, to := b.m.ReplIDs(); id2 != otherID || to != 151 {
		t.Error(id2, to)
	}
}

// A server that was a master for a while returns to the history that others know, if nothing was
// written and no replica learned the new ID.
func TestMasterForAWhile(t *testing.T) {
	for _, c := range []struct {
		written int64
		replica bool
		asked   string
	}{{0, false, masterID}, {1, false, ""}, {0, true, ""}} {
		b := newBench(t, config())
		b.connected(5)
		b.view.End = 120
		b.leaves(repl.NoOne{By: "x"}, "RoleChanged{Replica:false}")
		own, _, _ := b.m.ReplIDs()
		b.view.End += c.written
		if c.replica {
			b.psync(1, masterID, 121, "Reply{Peer:1 Text:+CONTINUE "+own+"\r\n}", "Stream{Peer:1 From:120}")
		}
		b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
		if c.asked == "" {
			c.asked = own
		}
		b.shakeHands(c.asked, 121+c.written)
	}
	// A restarted server does the same when it finds that another server has taken over.
	b := newBench(t, config())
	b.view.Start, b.view.End = 500, 500
	b.m.Restore(b.now, masterID, 500, lineage.Position{})
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "KeepStream{}", "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.shakeHands(masterID, 501)
}

// The stream may go on until the link has ended. The new history begins behind all of it.
func TestPromotionSeesTheEndOfTheStream(t *testing.T) {
	for name, e := range map[string]repl.Event{
		"REPLICAOF NO ONE": repl.NoOne{By: "x"},
		"PSYNC FAILOVER":   repl.Psync{Peer: 1, ID: masterID, Offset: 151, Failover: true, Info: repl.PeerInfo{PSYNC2: true}},
	} {
		b := newBench(t, config())
		b.connected(5)
		b.view.End = 120
		b.step(e, "EndLink{}")
		b.view.End = 150
		b.logged(repl.LinkEnded{})
		if _, id2, to := b.m.ReplIDs(); b.m.IsReplica() || id2 != masterID || to != 151 {
			t.Errorf("%s: the old history %s is valid up to %d", name, id2, to)
		}
		if e, ok := e.(repl.Psync); ok && len(b.m.Peers()) == 0 {
			t.Errorf("the old master does not become replica %d", e.Peer)
		}
	}
}

// A server that leaves its master keeps the data that it has completely loaded. Data that it would have refused are
// refused.
func TestLoadedDataAreKeptWhenTheMasterIsLeft(t *testing.T) {
	for _, c := range []struct {
		event   repl.Event
		payload repl.Loaded
		id      string // replication ID of the data afterwards
		want    string
	}{
		{repl.NoOne{By: "x"}, repl.Loaded{OK: true, Keys: 5, Kept: 5}, otherID, "KeepStream{} RoleChanged{Replica:false}"},
		{repl.ReplicaOf{Host: "n", Port: 2}, repl.Loaded{OK: true, Keys: 5, Kept: 5}, otherID, "KeepStream{} Dial{Host:n Port:2}"},
		{repl.NoOne{By: "x"}, repl.Loaded{OK: true, Keys: 0, Kept: 5}, masterID, "Discard{} RoleChanged{Replica:false}"},
		{repl.ReplicaOf{Host: "n", Port: 2}, repl.Loaded{OK: true, Keys: 0, Kept: 5}, masterID, "Discard{} Dial{Host:n Port:2}"},
	} {
		b := newBench(t, config())
		b.connected(5)
		b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
		b.shakeHands(masterID, 101)
		b.step(line("+FULLRESYNC " + otherID + " 700"))
		b.step(line("$18"), "Receive{Size:18 Mark:}")
		b.step(c.event, "EndLink{}")
		b.m.Step(b.now, b.view, repl.LinkEnded{Payload: c.payload})
		have := b.actions()
		if have == "Adopt{Offset:700 ID:"+otherID+"}" {
			b.view.Start, b.view.End = 700, 700
			b.m.Step(b.now, b.view, repl.Adopted{})
			have = b.actions()
		}
		if have = strings.ReplaceAll(have, "\n", " "); have != c.want {
			t.Errorf("%T, %d keys: %s instead of %s", c.event, c.payload.Keys, have, c.want)
		}
		id, id2, to := b.m.ReplIDs()
		if !b.m.IsReplica() {
			id = id2
		}
		if id != c.id || to > 0 && to != b.view.End+1 {
			t.Errorf("%T, %d keys: the data are of history %s, valid up to %d", c.event, c.payload.Keys, id, to)
		}
	}
}

// A replica that has deleted its data to free memory for those of its master, and becomes the master before these have
// come, has nothing to do with the old history: other servers would go on with data that it does not have.
func TestServerWithoutDataBeginsANewHistory(t *testing.T) {
	for _, notified := range []bool{false, true} { // whether DataDropped comes before the promotion
		b := newBench(t, config())
		b.connected(5)
		b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
		b.shakeHands(masterID, 101)
		b.step(line("+FULLRESYNC " + otherID + " 700"))
		b.step(line("$18"), "Receive{Size:18 Mark:}")
		if notified {
			b.step(repl.DataDropped{})
		}
		b.step(repl.NoOne{By: "x"}, "EndLink{}")
		b.step(repl.LinkEnded{Payload: repl.Loaded{Dropped: true}}, "RoleChanged{Replica:false}")
		if !notified {
			b.step(repl.DataDropped{})
		}
		id, id2, _ := b.m.ReplIDs()
		if id == masterID || id2 != repl.NoID || b.m.Link().Dropped {
			t.Errorf("history %s goes on from %s", id, id2)
		}
		b.psync(1, masterID, 101, "TakeSnapshot{Snapshot:1 Filter:}")
	}
}

// Clients can write until the server has become a replica, even after the request to become one.
// These writes count.
func TestMasterWritesToTheEnd(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	b.leaves(repl.NoOne{By: "x"}, "RoleChanged{Replica:false}")
	own, _, _ := b.m.ReplIDs()
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.view.End++ // before RoleChanged was carried out
	b.shakeHands(own, 102)
}

func TestHandshakeThatFails(t *testing.T) {
	cfg := config()
	cfg.MasterAuth = "secret"
	b := newBench(t, cfg)
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.step(repl.LinkDown{Reason: "refused"})
	b.pass(1000, "Dial{Host:m Port:1}")
	b.step(repl.LinkUp{}, "Send{Args:[PING]}")
	b.step(line("-NOAUTH Authentication required."),
		"Send{Args:[AUTH secret]}", "Send{Args:[REPLCONF listening-port 6379]}", "Send{Args:[REPLCONF capa eof capa psync2 capa kvorum capa kvorum-no-group]}",
		"Send{Args:[REPLCONF version 9.1.0 capa kvorum-identity]}")
	b.step(line("-WRONGPASS no"), "Hangup{}")
	b.pass(1000, "Dial{Host:m Port:1}")
	b.step(repl.LinkUp{}, "Send{Args:[PING]}")
	b.step(line("-ERR what"), "Hangup{}")
	if b.m.Link().State.String() != "connect" {
		t.Error(b.m.Link().State)
	}
}

func TestMasterWithoutPsync(t *testing.T) {
	b := newBench(t, config())
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.shakeHands("?", -1)
	b.step(line("-ERR unknown command"), "Send{Args:[SYNC]}")
	b.step(line("$20"), "Receive{Size:20 Mark:}")
	b.step(repl.Loaded{OK: true, Keys: 1}, "Adopt{Offset:0 ID:}")
	b.step(repl.Adopted{}, "KeepStream{}", "Apply{FromValkey:false}")
	if b.id != "" {
		b.t.Errorf("data without a history have the name %q", b.id)
	}
	b.pass(3000) // a master without PSYNC does not know acknowledgements
	b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
}

// A master that lost its data does not empty its replica, unless a person has chosen it as it is, or says
// so again. Data that were deleted on purpose are gone, however.
func TestEmptyMasterIsRefused(t *testing.T) {
	const refused = "Discard{} Hangup{}"
	adopted := "Adopt{Offset:0 ID:" + otherID + "}"
	follow := func(e repl.Event) func(b *bench) {
		return func(b *bench) { b.logged(e) }
	}
	for _, c := range []struct {
		name  string
		begin func(b *bench) // makes a server with data a replica that connects to m:1
		later bool
		want  string
	}{
		{name: "the master comes back", begin: func(b *bench) {
			b.connected(5)
			b.logged(repl.LinkDown{Reason: "reset"})
		}, want: refused},
		{name: "the replica comes back, too", begin: func(b *bench) {
			b.m.Follow("m", 1)
			b.m.Restore(b.now, masterID, 100, lineage.Position{})
			b.pass(1000, "RoleChanged{Replica:true}", "KeepStream{}", "Dial{Host:m Port:1}")
		}, want: refused},
		{name: "a replica without history", begin: func(b *bench) {
			b.m.Follow("m", 1)
			b.pass(1000, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
		}, want: adopted},
		{name: "chosen by a Sentinel", begin: follow(repl.ReplicaOf{Host: "m", Port: 1, KeepOverEmpty: true}), want: refused},
		{name: "chosen by a person", begin: follow(repl.ReplicaOf{Host: "m", Port: 1}), want: adopted},
		{name: "emptied on purpose", begin: follow(repl.ReplicaOf{Host: "m", Port: 1, KeepOverEmpty: true}), later: true, want: adopted},
	} {
		b := newBench(t, config())
		ask := func() string {
			b.logged(repl.LinkUp{})
			for range 4 {
				b.logged(line("+OK"))
			}
			b.logged(line("+FULLRESYNC " + otherID + " 0"))
			b.logged(line("$18"))
			b.actions()
			b.m.Step(b.now, b.view, repl.Loaded{OK: true, Kept: 5, Later: c.later})
			return strings.ReplaceAll(b.actions(), "\n", " ")
		}
		c.begin(b)
		have := ask()
		if have != c.want {
			t.Errorf("%s: %s instead of %s", c.name, have, c.want)
		}
		if have != refused {
			continue
		}
		b.step(repl.ReplicaOf{Host: "m", Port: 1, KeepOverEmpty: true}) // a Sentinel repeats its order: nothing changes
		b.step(repl.ReplicaOf{Host: "m", Port: 1})
		b.pass(1000, "Dial{Host:m Port:1}")
		if have := ask(); have != adopted {
			t.Errorf("%s, and said again by a person: %s", c.name, have)
		}
	}
}

// A replica that has deleted its data to free memory for those of its master says so until these have come.
func TestDroppedDataAreMissed(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
	id, offset := masterID, int64(101)
	for _, complete := range []bool{false, true} {
		b.shakeHands(id, offset)
		b.step(line("+FULLRESYNC " + otherID + " 100"))
		b.step(line("$18"), "Receive{Size:18 Mark:}")
		b.step(repl.DataDropped{})
		if !complete {
			b.logged(repl.Loaded{Reason: "reset"})
			b.actions()
			b.pass(1000, "Dial{Host:m Port:1}")
			id, offset = "?", -1
		} else {
			b.logged(repl.Loaded{OK: true, Keys: 3})
			b.logged(repl.Adopted{})
		}
		if l := b.m.Link(); l.Dropped == complete {
			t.Errorf("all data have come: %t, dropped: %t", complete, l.Dropped)
		}
	}
}

func (b *bench) psync(peer repl.PeerID, id string, offset int64, want ...string) {
	b.t.Helper()
	b.step(repl.Psync{Peer: peer, ID: id, Offset: offset, Info: repl.PeerInfo{Addr: "1.2.3.4:5", Port: int(peer), EOF: true, PSYNC2: true}}, want...)
}

func TestMasterServesReplicas(t *testing.T) {
	cfg := config()
	cfg.DisklessDelay = 1000
	b := newBench(t, cfg)
	b.psync(1, "?", -1, "KeepStream{}")
	b.pass(500, "Reply{Peer:1 Text:\n}")
	b.psync(2, "?", -1)
	b.pass(500, "TakeSnapshot{Snapshot:1 Filter:}")
	b.view.End = 10
	id, _, _ := b.m.ReplIDs()
	b.step(repl.SnapshotBegun{Snapshot: 1, Offset: 10},
		"Reply{Peer:1 Text:+FULLRESYNC "+id+" 10\r\n}", "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}",
		"Reply{Peer:2 Text:+FULLRESYNC "+id+" 10\r\n}", "GiveSnapshot{Peer:2 Snapshot:1 EOF:true}")
	b.psync(3, "?", -1, "Reply{Peer:3 Text:+FULLRESYNC "+id+" 10\r\n}", "GiveSnapshot{Peer:3 Snapshot:1 EOF:true}")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "FreeSnapshot{Snapshot:1}")
	b.step(repl.PayloadSent{Peer: 1})
	b.step(repl.Ack{Peer: 1, Offset: 10, Synced: -1}, "AcksChanged{}", "Stream{Peer:1 From:10}")
	b.view.End = 30
	b.psync(4, id, 21, "Reply{Peer:4 Text:+CONTINUE "+id+"\r\n}", "Stream{Peer:4 From:20}")
	b.psync(5, id, 99, "") // offset beyond the end: the replica gets everything, with the next snapshot
	if full, partial, refused := b.m.Syncs(); full != 4 || partial != 1 || refused != 1 {
		t.Error(full, partial, refused)
	}
	if applied, _ := b.m.Acked(10); applied != 1 || b.m.Good(b.now, 10_000) != 2 {
		t.Error(applied, b.m.Good(b.now, 10_000))
	}
}

// After a failover, the other replica may need a full resync, and min-replicas-to-write refuses writes until it has had it.
func TestSnapshotIsNotDelayedWhileWritesNeedTheReplica(t *testing.T) {
	cfg := config()
	cfg.DisklessDelay, cfg.MinReplicas = 1000, 1
	b := newBench(t, cfg)
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	id, _, _ := b.m.ReplIDs()
	b.step(repl.SnapshotBegun{Snapshot: 1}, "Reply{Peer:1 Text:+FULLRESYNC "+id+" 0\r\n}", "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "FreeSnapshot{Snapshot:1}")
	b.step(repl.PayloadSent{Peer: 1})
	b.step(repl.Ack{Peer: 1, Synced: -1}, "AcksChanged{}", "Stream{Peer:1 From:0}")
	b.psync(2, "?", -1, "") // writes are accepted now, so this one waits for more
}

// The cut of a snapshot lies between its order and SnapshotBegun, so also one that has not begun may be too old.
func TestFreshReplicaWaitsForASnapshotThatIsOrderedAfterIt(t *testing.T) {
	b := newBench(t, config())
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	b.step(repl.Psync{Peer: 2, ID: "?", Offset: -1, Info: repl.PeerInfo{Addr: "1.2.3.4:5", EOF: true, PSYNC2: true, Fresh: true}})
	id, _, _ := b.m.ReplIDs()
	b.step(repl.SnapshotBegun{Snapshot: 1}, "Reply{Peer:1 Text:+FULLRESYNC "+id+" 0\r\n}", "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}")
	b.step(repl.PeerGone{Peer: 1}, "StopSnapshot{Snapshot:1}")
	b.pass(100, "Reply{Peer:2 Text:\n}", "TakeSnapshot{Snapshot:2 Filter:}")
	b.step(repl.SnapshotBegun{Snapshot: 2}, "Reply{Peer:2 Text:+FULLRESYNC "+id+" 0\r\n}", "GiveSnapshot{Peer:2 Snapshot:2 EOF:true}")
}

func TestSnapshotThatFails(t *testing.T) {
	b := newBench(t, config())
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	b.step(repl.SnapshotEnded{Snapshot: 1}, "FreeSnapshot{Snapshot:1}",
		"Reply{Peer:1 Text:-ERR BGSAVE failed, replication can't continue\r\n}", "Drop{Peer:1}")
	b.psync(2, "?", -1, "TakeSnapshot{Snapshot:2 Filter:}")
	b.step(repl.PeerGone{Peer: 2}, "StopSnapshot{Snapshot:2}")
}

// A replica that only wants a snapshot is disconnected when it has it.
func TestSnapshotAndNothingElse(t *testing.T) {
	b := newBench(t, config())
	info := repl.PeerInfo{Addr: "1.2.3.4:5", EOF: true, RDBOnly: true}
	b.step(repl.Psync{Peer: 1, ID: "?", Offset: -1, Old: true, Info: info}, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	b.step(repl.SnapshotBegun{Snapshot: 1}, "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "FreeSnapshot{Snapshot:1}")
	b.step(repl.PayloadSent{Peer: 1}, "Drop{Peer:1}")
	if len(b.m.Peers()) > 0 || !strings.Contains(b.log.String(), "RDB transfer completed, rdb only replica (1.2.3.4:<unknown-replica-port>)") {
		t.Error(b.log.String())
	}
}

// With snapshots on disk, INFO shows each step of a replica. A replica that wants only parts of a
// snapshot gets it while it is made, whatever the configuration says.
func TestSnapshotFromDisk(t *testing.T) {
	cfg := config()
	cfg.DisklessSync = false
	b := newBench(t, cfg)
	stage := func(want string) {
		t.Helper()
		if have := b.m.Peers()[0].Stage(); have != want {
			t.Errorf("%s, not %s", have, want)
		}
	}
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	stage("wait_bgsave")
	id, _, _ := b.m.ReplIDs()
	b.step(repl.SnapshotBegun{Snapshot: 1}, "Reply{Peer:1 Text:+FULLRESYNC "+id+" 0\r\n}")
	stage("wait_bgsave")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "GiveSnapshot{Peer:1 Snapshot:1 EOF:false}", "FreeSnapshot{Snapshot:1}")
	stage("send_bulk")
	b.step(repl.PayloadSent{Peer: 1}, "Stream{Peer:1 From:0}")
	stage("online")
	info := repl.PeerInfo{Addr: "1.2.3.4:5", EOF: true, Filter: "none"}
	b.step(repl.Psync{Peer: 2, ID: "?", Offset: -1, Old: true, Info: info}, "TakeSnapshot{Snapshot:2 Filter:none}")
	b.step(repl.SnapshotBegun{Snapshot: 2}, "GiveSnapshot{Peer:2 Snapshot:2 EOF:true}")
	if have := b.m.Peers()[1].Stage(); have != "wait_bgsave" {
		t.Error(have)
	}
}

func TestFailoverByHand(t *testing.T) {
	b := newBench(t, config())
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	id, _, _ := b.m.ReplIDs()
	if text := b.m.CheckFailover(repl.Failover{Host: "1.2.3.4", Port: 1}); text != "FAILOVER target replica is not online." {
		t.Error(text)
	}
	b.step(repl.SnapshotBegun{Snapshot: 1}, "Reply{Peer:1 Text:+FULLRESYNC "+id+" 0\r\n}", "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "FreeSnapshot{Snapshot:1}")
	b.step(repl.PayloadSent{Peer: 1})
	b.step(repl.Ack{Peer: 1, Synced: -1}, "AcksChanged{}", "Stream{Peer:1 From:0}")
	f := repl.Failover{TimeoutMs: 500}
	if text := b.m.CheckFailover(f); text != "" {
		t.Error(text)
	}
	b.view.End = 50
	b.m.Step(b.now, b.view, f)
	if have := b.actions(); !strings.HasPrefix(have, "PauseWrites{") || !strings.HasSuffix(have, "Control{Command:[REPLCONF GETACK *]}") {
		t.Error(have)
	}
	b.pass(500, "ResumeWrites{}") // no replica has the whole stream before the deadline
	b.m.Step(b.now, b.view, repl.Failover{})
	b.actions()
	b.step(repl.Ack{Peer: 1, Offset: 50, Synced: -1}, "AcksChanged{}", "RoleChanged{Replica:true}", "Dial{Host:1.2.3.4 Port:1}")
	b.step(repl.LinkUp{}, "Send{Args:[PING]}")
	b.step(line("+PONG"), "Send{Args:[REPLCONF listening-port 6379]}", "Send{Args:[REPLCONF capa eof capa psync2 capa kvorum capa kvorum-no-group]}", "Send{Args:[REPLCONF version 9.1.0 capa kvorum-identity]}")
	b.step(line("+OK"))
	b.step(line("-ERR Unrecognized REPLCONF option: version"))
	b.step(line("+OK"), "Send{Args:[PSYNC "+id+" 51 FAILOVER]}")
	b.step(line("+CONTINUE "+otherID), "ResumeWrites{}", "Drop{Peer:1}", "Apply{FromValkey:true}")
	if b.m.FailoverState() != repl.FailoverNone || !b.m.IsReplica() {
		t.Error(b.m.FailoverState(), b.m.IsReplica())
	}
}

// The log tells which server was silent for too long, and during which step.
func TestSilenceIsTold(t *testing.T) {
	cfg := config()
	cfg.Timeout = 2000
	b := newBench(t, cfg)
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	b.shakeHands("?", -1)
	b.step(line("+FULLRESYNC " + masterID + " 100"))
	b.pass(2100, "Hangup{}")
	if !strings.Contains(b.log.String(), "Timeout receiving bulk data from MASTER...") {
		t.Error(b.log.String())
	}
	b = newBench(t, cfg)
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	id, _, _ := b.m.ReplIDs()
	b.step(repl.SnapshotBegun{Snapshot: 1}, "Reply{Peer:1 Text:+FULLRESYNC "+id+" 0\r\n}", "GiveSnapshot{Peer:1 Snapshot:1 EOF:true}")
	b.step(repl.SnapshotEnded{Snapshot: 1, OK: true}, "FreeSnapshot{Snapshot:1}")
	b.step(repl.PayloadSent{Peer: 1})
	b.pass(2100, "Drop{Peer:1}")
	if !strings.Contains(b.log.String(), "Disconnecting timedout replica (streaming sync): 1.2.3.4:1") {
		t.Error(b.log.String())
	}
}

func TestBacklogEnds(t *testing.T) {
	cfg := config()
	cfg.BacklogTTL = 2000
	b := newBench(t, cfg)
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	before, _, _ := b.m.ReplIDs()
	b.step(repl.PeerGone{Peer: 1}, "StopSnapshot{Snapshot:1}")
	b.step(repl.Configured{Config: cfg}, "ResizeStream{}")
	b.pass(2000, "ForgetStream{}")
	b.step(repl.Configured{Config: cfg})
	if id, id2, _ := b.m.ReplIDs(); id == before || id2 != repl.NoID || b.m.Kept() {
		t.Error(id, id2)
	}
}

// A master that is about to stop asks its replicas once whether they have everything, if it does
// not know that.
func TestEndingAsksReplicas(t *testing.T) {
	b := newBench(t, config())
	b.online()
	b.step(repl.Ending{On: true})
	b.step(repl.Ending{On: false})
	b.view.End = 50
	b.step(repl.Ending{On: true}) // a stop that does not wait for replicas adds nothing to the stream
	b.step(repl.Ending{On: false})
	b.step(repl.Ending{On: true, Waits: true}, "Control{Command:[REPLCONF GETACK *]}")
	b.step(repl.AskAcks{})
}

// While the cluster has a master pause writes for a replica, its stream stays as it is: a replica of Redis takes over at
// exactly the offset that it was told.
func TestNothingIsAddedWhileAReplicaTakesOver(t *testing.T) {
	b, period := newBench(t, config()), config().PingPeriod
	b.online()
	b.step(repl.Pausing{On: true})
	b.step(repl.AskAcks{})
	b.pass(period)
	b.pass(period)
	b.step(repl.Pausing{On: false})
	b.pass(period, "Control{Command:[ping]}")
}
