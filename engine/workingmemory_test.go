package engine_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"kvorum/command"
	"kvorum/engine"
	"kvorum/engine/upkeep"
	"kvorum/resp"
)

// What could break: keys are evicted for a command's temporary memory, commands exceed its bound, or one that waits for its
// turn holds up somebody who needs none.

// newFullBed has the sorted set z, the set s and the document j, and 256 KB left below maxmemory.
func newFullBed(t *testing.T, policy upkeep.Policy) *longBed {
	b := newLongBed(t)
	b.fillSorted("z")
	add := []string{"SADD", "s"}
	for i := range longFields {
		add = append(add, fmt.Sprintf("member%0100d", i))
	}
	b.piece(add...)
	b.piece("JSON.SET", "j", "$", "["+strings.Repeat(`[1,"a text of some length, to fill it"],`, longFields)+"[1]]")
	settings := *b.e.Settings()
	settings.Memory = upkeep.Limit{Max: b.e.UsedMemory() + 256<<10, Policy: policy, Samples: 5, Usec: -1}
	b.e.Apply(settings)
	return b
}

// launch sends requests of which the last leaves the loop. finish returns its reply.
func (b *longBed) launch(lines ...string) (finish func() string) {
	s := b.e.NewSession(nil)
	b.serve(s, lines...)
	pieces := b.start(s)
	return func() string { return b.end(s, pieces) }
}

// exhaust acts as a command that needs more than the bound.
func exhaust(e *engine.Engine) (release func()) {
	pass := e.Pass()
	pass.Reserve(1<<40, &resp.Writer{})
	return pass.Close
}

func TestDraftsEvictNothingAndRefuseNoWrite(t *testing.T) {
	for _, policy := range []upkeep.Policy{upkeep.AllKeysLRU, upkeep.NoEviction} {
		b := newFullBed(t, policy)
		for _, line := range []string{
			"ZUNION 2 z s", "ZINTER 1 z", "SUNION s s", "SDIFF s none", "SINTERSTORE s s", "ZRANGESTORE z z 0 -1", "JSON.NUMINCRBY j $[*][0] 1",
		} {
			s, writer := b.e.NewSession(nil), b.e.NewSession(nil)
			b.want(s, "", line)
			pieces := b.start(s)
			for len(pieces) == 0 && !t.Failed() {
				b.want(writer, "+OK\r\n", "SET small 1")
				runtime.Gosched()
			}
			b.end(s, pieces)
			if evicted := b.e.Totals().EvictedKeys; evicted != 0 || b.e.NotCounted() != 0 || t.Failed() {
				t.Fatalf("%s: %d keys are evicted, %d bytes are still exempt", line, evicted, b.e.NotCounted())
			}
		}
	}
}

func TestCommandsBeyondTheBoundWaitAndHoldNothing(t *testing.T) {
	b := newFullBed(t, upkeep.NoEviction)
	release := exhaust(b.e)
	var waiting []func() string
	for _, line := range []string{"SORT s ALPHA LIMIT 0 1", "SUNION s", "ZUNION 2 z z", "JSON.GET j $[*][0]"} {
		waiting = append(waiting, b.launch(line))
	}
	b.e.AwaitQueued(len(waiting))

	b.want(b.e.NewSession(nil), ":1\r\n", "ZREM z m1")
	b.e.Settled(func() {})
	b.launch("SMEMBERS s")()
	b.launch("SRANDMEMBER s 5000")()
	if reply := b.piece("EVAL", "return #redis.call('SUNION', 's')", "0"); reply != ":20000\r\n" {
		t.Errorf("%q", reply)
	}

	release()
	for _, finish := range waiting {
		if reply := finish(); reply[0] == '-' {
			t.Error(reply)
		}
	}
	exhaust(b.e)() // all reservations have ended
}

func TestQueuedTransactionHoldsUpNeitherAMasterNorARoleChange(t *testing.T) {
	b := newFullBed(t, upkeep.NoEviction)
	defer exhaust(b.e)()
	applier, master := b.e.NewWorker(), b.e.NewSession(nil)
	defer applier.Close()
	master.Flags |= command.Internal | command.MasterLink
	for _, urgent := range []func(){
		func() { b.e.Settled(func() {}) },
		func() {
			if _, _, err := applier.Replicate(master, resp.AppendCommandStrings(nil, "SUNIONSTORE", "s", "s")); err != nil {
				t.Error(err)
			}
		},
	} {
		finish := b.launch("MULTI", "SUNION s", "SUNION s", "EXEC")
		b.e.AwaitQueued(1)
		urgent()
		if reply := finish(); !strings.HasPrefix(reply, "*2\r\n*20000\r\n") {
			t.Errorf("%.40q", reply)
		}
	}
}

func TestPostponedWriteKeepsNoReservation(t *testing.T) {
	b := newFullBed(t, upkeep.NoEviction)
	release := exhaust(b.e)
	finish := b.launch("SUNIONSTORE s s")
	b.e.AwaitQueued(1)
	b.e.Exclusive(b.e.Freeze)
	release()
	exhaust(b.e)()
	b.e.Thaw()
	if reply := finish(); reply != ":20000\r\n" {
		t.Errorf("%q", reply)
	}
}

func TestSlowClientGivesItsReservationUp(t *testing.T) {
	c := newCache(t)
	for i := range 6000 {
		c.want(":1", fmt.Sprintf("SADD s m%01000d", i))
	}
	c.limit(upkeep.NoEviction, 1<<20)
	s, stalled, done := c.NewSession(nil), make(chan struct{}), make(chan struct{})
	c.w.Serve(s, resp.AppendCommandStrings(nil, "SUNION", "s"), nil)
	neverSent := func([][]byte) <-chan bool { close(stalled); return nil }
	go func() {
		s.Task(&resp.Writer{Proto: 2, InPieces: true, Ahead: func(int) func([][]byte) <-chan bool { return neverSent }})
		done <- struct{}{}
	}()
	<-stalled
	go func() { exhaust(c.Engine)(); done <- struct{}{} }()
	c.AwaitQueued(1)
	c.hand.Advance(2000)
	c.TendWorkingMemory()
	<-done
	<-done
}
