package repl_test

import (
	"strings"
	"testing"

	"kvorum/rules/repl"
)

// logged gives the machine an event and returns the log lines that follow.
func (b *bench) logged(e repl.Event) string {
	b.m.Step(b.now, b.view, e)
	var lines []string
	for _, out := range b.m.Take() {
		if l, ok := out.Do.(repl.Log); ok {
			lines = append(lines, l.Text)
		}
	}
	return strings.Join(lines, "\n")
}

// When a replica cannot get the rest of its stream, the log says why, and how much backlog would
// have been enough.
func TestReasonOfRefusal(t *testing.T) {
	b := newBench(t, config())
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}")
	if have := b.m.Trouble(); have != (repl.Trouble{}) {
		t.Errorf("before any: %+v", have)
	}
	id, _, _ := b.m.ReplIDs()
	b.view.Start, b.view.End = 5<<20, 6<<20
	for i, c := range []struct {
		id     string
		offset int64
		want   repl.Refusal
		line   string
	}{
		{id, 1, repl.Refusal{Why: repl.WhyBacklog, Missing: 6 << 20}, "Replica 1.2.3.4:7 needs 6.0 MB of the replication stream, but the backlog has 1.0 MB: "},
		{id, 7 << 20, repl.Refusal{Why: repl.WhyAhead}, "an offset that is greater than the master replication offset"},
		{otherID, 5<<20 + 1, repl.Refusal{Why: repl.WhyReplID}, "Replication ID mismatch"},
	} {
		info := repl.PeerInfo{Addr: "1.2.3.4:5", Port: 7, EOF: true, PSYNC2: true}
		if have := b.logged(repl.Psync{Peer: repl.PeerID(10 + i), ID: c.id, Offset: c.offset, Info: info}); !strings.Contains(have, c.line) {
			t.Errorf("the log has\n%s\nand lacks %q", have, c.line)
		}
		if have := b.m.Trouble().Refused; have != c.want {
			t.Errorf("%+v instead of %+v", have, c.want)
		}
	}
}

// A full synchronization counts as failed if the replica leaves before it has loaded its data,
// whatever it was doing. After that it has succeeded.
func TestFailedSynchronizationsAreCounted(t *testing.T) {
	b := newBench(t, config())
	ask := func(peer repl.PeerID) {
		b.logged(repl.Psync{Peer: peer, ID: "?", Offset: -1, Info: repl.PeerInfo{Addr: "1.2.3.4:5", Port: 7, EOF: true, PSYNC2: true}})
	}
	ask(1)
	if have := b.logged(repl.PeerGone{Peer: 1}); !strings.Contains(have, "Full resync of replica 1.2.3.4:7 failed while it was waiting for a snapshot: connection lost") {
		t.Error(have)
	}
	ask(2)
	ask(3)
	b.logged(repl.SnapshotBegun{Snapshot: 2})
	b.logged(repl.SnapshotEnded{Snapshot: 2, OK: true})
	b.logged(repl.PayloadSent{Peer: 2})
	b.logged(repl.PayloadSent{Peer: 3})
	b.logged(repl.Ack{Peer: 2, Synced: -1})
	if have := b.logged(repl.PeerGone{Peer: 2}); strings.Contains(have, "failed") {
		t.Error(have)
	}
	b.now += config().Timeout + 1
	b.m.Tick(b.now, b.view)
	if have := b.m.Trouble(); have.Failed != 2 || have.Failure != "silent for longer than repl-timeout" {
		t.Errorf("%+v", have)
	}
	b.m.ResetSyncs()
	if have := b.m.Trouble(); have != (repl.Trouble{}) {
		t.Errorf("after a reset: %+v", have)
	}
}

// A replica logs why its master sends all data.
func TestReasonOfFullSynchronization(t *testing.T) {
	for _, c := range []struct{ reply, why, line string }{
		{"+FULLRESYNC " + masterID + " 3145828", repl.WhyBacklog, "needs 3.0 MB of the replication stream, more than the backlog of master m:1 has"},
		{"+FULLRESYNC " + masterID + " 60", repl.WhyAhead, "this replica is 40 bytes ahead of master m:1"},
		{"+FULLRESYNC " + otherID + " 100", repl.WhyReplID, "this replica has replication ID " + masterID + " up to offset 100"},
	} {
		b := newBench(t, config())
		b.connected(5)
		if have := b.m.Link().Why; have != repl.WhyNew {
			t.Errorf("the first time because of %q", have)
		}
		b.step(repl.LinkDown{Reason: "reset"}, "Dial{Host:m Port:1}")
		b.shakeHands(masterID, 101)
		if have := b.logged(line(c.reply)); !strings.Contains(have, c.line) {
			t.Errorf("the log has\n%s\nand lacks %q", have, c.line)
		}
		if have := b.m.Link().Why; have != c.why {
			t.Errorf("%q instead of %q", have, c.why)
		}
	}
}

// A server's data count as its own, from its time as a master, until another master has sent data,
// no matter which master it asked first.
func TestDataAreOwnUntilSynchronized(t *testing.T) {
	b := newBench(t, config())
	own := func(next string) bool {
		b.logged(repl.LinkUp{})
		for range 4 {
			b.logged(line("+OK"))
		}
		b.logged(line("+FULLRESYNC " + next + " 100"))
		b.logged(line("$EOF:" + next))
		d := b.m.Resync()
		if !d.Old.Known() {
			t.Error("nothing diverges")
		}
		return d.Own
	}
	b.psync(1, "?", -1, "KeepStream{}", "TakeSnapshot{Snapshot:1 Filter:}") // so there is a history
	b.logged(repl.ReplicaOf{Host: "away", Port: 1})
	b.logged(repl.ReplicaOf{Host: "m", Port: 1})
	b.logged(repl.LinkEnded{})
	if !own(masterID) {
		t.Error("they are not its own when the second master replaces them")
	}
	b.logged(repl.Loaded{OK: true, Keys: 5, Kept: 5})
	b.logged(repl.Adopted{})
	b.logged(repl.LinkDown{Reason: "reset"})
	if own(otherID) {
		t.Error("they are its own though they came from a master")
	}
}

func TestFastFailoverRetriesOftenForOneSecond(t *testing.T) {
	cfg := config()
	cfg.FastFailover = true
	b := newBench(t, cfg)
	b.connected(5)
	b.logged(repl.LinkDown{Reason: "reset"})
	for range 10 {
		b.step(repl.LinkDown{Reason: "refused"})
		b.pass(100, "Dial{Host:m Port:1}")
	}
	b.step(repl.LinkDown{Reason: "refused"})
	b.pass(900)
	b.pass(100, "Dial{Host:m Port:1}")
}

// After a command that the replica cannot execute it asks for all data again: soon at first, and
// less and less often as long as such commands come soon after each synchronization.
func TestReplicaThatIsUnableWaits(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	for _, c := range []struct{ upSec, waitSec int64 }{{0, 10}, {50, 20}, {0, 40}, {0, 80}, {900, 10}} {
		b.now += c.upSec * 1000
		b.step(repl.LinkDown{Reason: "EVAL", Unable: true})
		b.pass(c.waitSec*1000 - 100)
		b.pass(100, "Dial{Host:m Port:1}")
		b.step(repl.LinkDown{Reason: "refused"})
		b.pass(1000, "Dial{Host:m Port:1}") // a master that cannot be reached is tried as often as usual
		b.shakeHands("?", -1)
		b.step(line("+FULLRESYNC " + masterID + " 100"))
		b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
		b.adopts(repl.Loaded{OK: true, Keys: 5, Kept: 5}, masterID, 100)
	}
}

// A replica whose settings do not allow the next command keeps its place in the stream, and asks again
// less and less often. The same holds for a master whose data it cannot load.
func TestReplicaThatIsSetWronglyKeepsItsPlace(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	b.failWrite(false)
	b.step(repl.LinkDown{Reason: "databases", Here: true})
	b.pass(9900)
	b.pass(100, "Dial{Host:m Port:1}")
	if !b.m.Link().Stopped {
		t.Error("the replica does not say that its master has more data")
	}
	b.shakeHands("?", -1)
	b.step(line("+FULLRESYNC " + otherID + " 100"))
	b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
	b.step(repl.Loaded{Reason: "databases", Here: true}, "Hangup{}")
	if b.id != masterID {
		t.Errorf("the history of the data is %q: a restart with more databases could not continue it", b.id)
	}
	b.pass(19_900)
	b.pass(100, "Dial{Host:m Port:1}")
}

// CLIENT KILL of a Sentinel may hit a member that is connecting to the new master.
func TestMemberRepeatsOneHandshakeAtOnce(t *testing.T) {
	const dial = "Dial{Host:m Port:1}"
	b := newBench(t, config())
	b.m.FollowBound("m", 1)
	b.actions()
	b.step(repl.Bind{Host: "m", Port: 1, ReplID: masterID}, dial)
	for _, want := range [][]string{{dial}, nil} {
		b.logged(repl.LinkUp{})
		b.step(repl.LinkDown{Reason: "closed"}, want...)
	}
	b.pass(1000, dial)
}
