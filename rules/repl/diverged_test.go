package repl_test

import (
	"strings"
	"testing"

	"kvorum/rules/repl"
)

// failWrite shows the machine one more failed write.
func (b *bench) failWrite(partial bool) {
	b.view.Failed = repl.FailedWrite{Count: b.view.Failed.Count + 1, Reason: "INCR failed", Partial: partial}
}

// askForAll leads a new connection up to the payload of a full resync.
func (b *bench) askForAll() {
	b.t.Helper()
	b.shakeHands("?", -1)
	b.step(line("+FULLRESYNC " + masterID + " 100"))
	b.step(line("$EOF:"+otherID), "Receive{Size:0 Mark:"+otherID+"}")
}

// The first full resync begins at once. Further ones wait longer and longer, until a link has lasted.
func TestResyncsAfterFailedWritesBackOff(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	for _, c := range []struct{ upSec, waitSec int64 }{{0, 0}, {60, 10}, {0, 20}, {150, 40}, {400, 0}, {0, 10}} {
		b.now += c.upSec * 1000
		b.failWrite(false)
		if c.waitSec == 0 {
			b.step(repl.LinkDown{Failed: true}, "Dial{Host:m Port:1}")
		} else {
			b.step(repl.LinkDown{Failed: true})
			b.pass(c.waitSec*1000 - 100)
			b.pass(100, "Dial{Host:m Port:1}")
		}
		b.askForAll()
		if b.m.Link().Diverged == "" || b.id != masterID {
			t.Fatalf("before the repair the replica says %+v, and its history is %q", b.m.Link(), b.id)
		}
		b.adopts(repl.Loaded{OK: true, Keys: 5, Kept: 5}, masterID, 100)
		if reason := b.m.Link().Diverged; reason != "" {
			t.Fatalf("after the repair the replica has still diverged: %s", reason)
		}
	}
}

// A payload that cannot be loaded doubles the wait, however long ago the link was up. A broken connection does not.
func TestResyncsThatCannotSucceedBackOff(t *testing.T) {
	b := newBench(t, config())
	b.now += 1_000_000
	b.step(repl.ReplicaOf{Host: "m", Port: 1}, "RoleChanged{Replica:true}", "Dial{Host:m Port:1}")
	for _, c := range []struct {
		unable  bool
		waitSec int64
	}{{true, 10}, {true, 20}, {false, 1}, {true, 40}} {
		b.askForAll()
		b.step(repl.Loaded{Reason: "failed", Unable: c.unable}, "Hangup{}")
		b.pass(c.waitSec*1000 - 100)
		b.pass(100, "Dial{Host:m Port:1}")
	}
}

// Only a later state of the same history has all that the old data had.
func TestWhichFullResyncAdvancesTheData(t *testing.T) {
	for _, c := range []struct {
		reply             string
		partial, advances bool
	}{{masterID + " 100", false, true}, {masterID + " 99", false, false}, {otherID + " 200", false, false}, {masterID + " 200", true, false}} {
		b := newBench(t, config())
		b.connected(5)
		b.failWrite(c.partial)
		b.step(repl.LinkDown{Failed: true}, "Dial{Host:m Port:1}")
		b.shakeHands("?", -1)
		b.step(line("+FULLRESYNC " + c.reply))
		b.step(line("$5"), "Receive{Size:5 Mark:}")
		b.m.Step(b.now, b.view, repl.Loaded{OK: true, Keys: 5, Kept: 5})
		during := b.m.Advancing()
		b.m.Step(b.now, b.view, repl.Adopted{})
		if during != c.advances || b.m.Advancing() {
			t.Errorf("%+v: advancing is %t during the swap and %t after it", c, during, b.m.Advancing())
		}
	}
}

// The link's report of a failed write may come late, or never if the link is being closed.
func TestDivergenceDoesNotDependOnTheLink(t *testing.T) {
	b := newBench(t, config())
	b.connected(5)
	b.failWrite(false)
	b.step(repl.AckAsked{})
	b.step(repl.ReplicaOf{Host: "n", Port: 2}, "EndLink{}")
	b.step(repl.LinkEnded{}, "Dial{Host:n Port:2}")
	b.askForAll()
}

// Replicas of the old master may continue at a promoted replica only if its data are a state of the old history.
func TestPromotedDivergedReplicaClaimsNoWrongHistory(t *testing.T) {
	for partial, want := range map[bool]string{false: masterID, true: repl.NoID} {
		b := newBench(t, config())
		b.connected(5)
		b.step(repl.NoOne{}, "EndLink{}")
		b.failWrite(partial)
		b.step(repl.LinkEnded{}, "RoleChanged{Replica:false}")
		if _, id2, _ := b.m.ReplIDs(); id2 != want || !strings.Contains(b.log.String(), "although it has diverged") {
			t.Errorf("partial %t: the second replication ID is %s, not %s; log:\n%s", partial, id2, want, &b.log)
		}
	}
}
