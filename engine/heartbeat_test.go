package engine_test

import (
	"strings"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/engine"
	"kvorum/resp"
)

// idleLoop is the worker of an event loop that sleeps until its background work is due.
type idleLoop struct {
	e        *engine.Engine
	w        *engine.Worker
	hand     *clock.Manual
	clk      clock.Clock
	hastened int // calls of Hooks.Hasten
}

func newIdleLoop(t *testing.T) *idleLoop {
	l := &idleLoop{hand: clock.NewManual(1_700_000_000_000)}
	l.clk = l.hand.Clock()
	l.e = newEngineWith(t, l.clk, engine.Hooks{Hasten: func() { l.hastened++ }})
	l.w = l.e.NewWorker()
	t.Cleanup(l.w.Close)
	return l
}

// sleep lets seconds pass, calls beat once in each of them, and returns how often background work woke the loop.
func (l *idleLoop) sleep(seconds int, beat func()) (wakeups int) {
	for range seconds {
		beat()
		for left := int64(clock.MsPerSec); left > 0; {
			rest := max(1, l.w.Tick(l.clk.MonoNs())/clock.NsPerMs)
			if rest <= left {
				wakeups++
			}
			l.hand.Advance(min(rest, left))
			left -= rest
		}
	}
	return wakeups
}

const (
	restSec    = 100
	wakeupsMax = 2 * restSec
	settleSec  = 5 // time after which a loop without requests rests
)

// Replicas and Sentinels send heartbeats to a master that has nothing to do. Its loops rest all the same.
func TestHeartbeatsDoNotEndTheRestOfALoop(t *testing.T) {
	l := newIdleLoop(t)
	s := l.e.NewSession(nil)
	beat := func() {
		l.w.Serve(s, []byte("PING\r\nPUBLISH __sentinel__:hello me\r\n"), nil)
		l.w.Serve(s, []byte("REPLCONF getack *\r\n"), nil)
	}
	l.sleep(settleSec, beat)
	if n := l.sleep(restSec, beat); n > wakeupsMax {
		t.Errorf("%d wakeups in %d seconds", n, restSec)
	}
}

// The loops of a replica rest although keys have expired that only the master may delete. They go on as soon as the master's
// stream brings changes, and when the replica becomes a master.
func TestLoopsOfAReplicaRest(t *testing.T) {
	l := newIdleLoop(t)
	l.e.Exclusive(func() { l.e.SetRole(engine.Role{Replica: true, ReadOnly: true}) })
	link, s := l.e.NewWorker(), l.e.NewSession(nil)
	defer link.Close()
	s.Flags |= command.Internal | command.MasterLink | command.Authenticated
	stream := func(line string) {
		if _, _, err := link.Replicate(s, resp.AppendCommandStrings(nil, strings.Fields(line)...)); err != nil {
			t.Fatal(err)
		}
	}
	beat := func() { stream("PING") }
	stream("SET k v PX 1000")
	l.sleep(settleSec, beat)
	l.hastened = 0
	if n := l.sleep(restSec, beat); n > wakeupsMax || l.hastened > 0 {
		t.Errorf("%d wakeups in %d seconds, and %d by the master's stream", n, restSec, l.hastened)
	}
	stream("DEL other")
	if l.hastened != 1 {
		t.Errorf("a change of the master wakes the loops %d times", l.hastened)
	}
	l.w.Hasten()
	l.sleep(settleSec, beat)
	if l.e.KS.DB(0).Len() != 1 {
		t.Error("the replica has deleted a key by itself")
	}
	l.hastened = 0
	l.e.Exclusive(func() { l.e.SetRole(engine.Role{}) })
	if l.hastened != 1 {
		t.Errorf("a new role wakes the loops %d times", l.hastened)
	}
	l.w.Hasten()
	l.w.Tick(l.clk.MonoNs())
	if l.e.KS.DB(0).Len() != 0 {
		t.Error("the new master has not deleted the key that is due")
	}
}

// A replica whose clients may write deletes the keys in time that expire by their wish.
func TestRestingReplicaExpiresItsOwnKeysInTime(t *testing.T) {
	const expiryMs, lateMs = 20_300, 200
	l := newIdleLoop(t)
	l.e.Exclusive(func() { l.e.SetRole(engine.Role{Replica: true}) })
	do(l.w, l.e.NewSession(nil), "SET own v PX 20300")
	l.sleep(expiryMs/clock.MsPerSec, func() {})
	for range expiryMs%clock.MsPerSec + lateMs {
		l.hand.Advance(1)
		l.w.Tick(l.clk.MonoNs())
	}
	if l.e.KS.DB(0).Len() != 0 {
		t.Errorf("the key is still there %d ms after its time", lateMs)
	}
}

func TestPromotedReplicaForgetsWhichKeysWereItsOwn(t *testing.T) {
	l := newIdleLoop(t)
	l.e.Exclusive(func() { l.e.SetRole(engine.Role{Replica: true}) })
	do(l.w, l.e.NewSession(nil), "SET own v EX 9000")
	if n := l.e.OwnExpiring(); n != 1 {
		t.Fatalf("the replica tracks %d keys", n)
	}
	l.e.Exclusive(func() { l.e.SetRole(engine.Role{}) })
	l.sleep(2, func() {})
	if n := l.e.OwnExpiring(); n != 0 {
		t.Errorf("the master tracks %d keys", n)
	}
}
