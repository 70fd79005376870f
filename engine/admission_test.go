package engine_test

import (
	"strings"
	"testing"

	"kvorum/engine"
)

// What could break: a command starts in a state that forbids it, because it was admitted before it waited.

func TestLongReadIsRejectedOnceLoadingHasBegun(t *testing.T) {
	b := newLongBed(t)
	for _, line := range []string{"ZRANGE z 0 -1", "SORT_RO z ALPHA"} {
		b.fillSorted("z")
		s := b.e.NewSession(nil)
		b.want(s, "", line)
		b.piece("DEL", "z")
		b.e.SetLoading(true)
		if reply := b.end(s, b.start(s)); !strings.HasPrefix(reply, "-LOADING") {
			t.Errorf("%s: %.40q", line, reply)
		}
		b.e.SetLoading(false)
	}
}

func TestLongWriteWaitsForAnElectionUntilItsClientLeaves(t *testing.T) {
	b := newLongBed(t)
	b.fillSorted("z")
	stays, leaves := b.e.NewSession(nil), b.e.NewSession(nil)
	b.want(stays, "", "ZUNIONSTORE a 1 z")
	b.want(leaves, "", "ZUNIONSTORE b 1 z")
	b.e.SetQuorumState(engine.QuorumState{Waits: true})
	first, second := b.start(stays), b.start(leaves)
	b.w.EndSession(leaves)
	b.end(leaves, second)
	b.e.SetQuorumState(engine.QuorumState{})
	if have := b.end(stays, first) + b.piece("EXISTS", "b"); have != ":20000\r\n:0\r\n" {
		t.Errorf("%q", have)
	}
}

func TestExclusiveWriteIsRejectedIfDemotedWhileItWaitsForTheGate(t *testing.T) {
	for _, lines := range [][]string{{"SWAPDB 0 1"}, {"MULTI", "SWAPDB 0 1", "EXEC"}} {
		b := newLongBed(t)
		pass, replies := b.e.LoaderPass(), make(chan string)
		pass.Enter()
		go func() { replies <- b.serve(b.e.NewSession(nil), lines...) }()
		b.e.AwaitStopper()
		b.e.SetRole(engine.Role{Replica: true, ReadOnly: true})
		pass.Leave()
		if reply := <-replies; !strings.Contains(reply, "READONLY") {
			t.Errorf("%q: %q", lines, reply)
		}
		pass.Close()
	}
}
