package repl_test

import (
	"fmt"
	"strings"
	"testing"

	"kvorum/rules/repl"
)

// untilSnapshot lets time pass until the machine takes a snapshot. It returns the number of the
// snapshot and the seconds that passed.
func (b *bench) untilSnapshot() (number uint64, sec int64) {
	b.t.Helper()
	for start := b.now; b.now-start < 3_600_000; {
		for action := range strings.Lines(b.actions()) {
			fmt.Sscanf(action, "TakeSnapshot{Snapshot:%d", &number)
		}
		if number > 0 {
			return number, (b.now - start) / 1000
		}
		b.now += 1000
		b.m.Tick(b.now, b.view)
	}
	b.t.Fatal("no snapshot in an hour")
	return 0, 0
}

// A replica whose stream cannot be kept gets all data again: at once the first time, then after
// longer and longer rests, up to a quarter of an hour. After it has caught up it starts from the
// beginning. Another replica never waits.
func TestReplicaRestsWhenItsStreamIsLost(t *testing.T) {
	b := newBench(t, config())
	b.view.End = 10
	peer := repl.PeerID(0)
	attempt := func(port int, catchesUp bool) int64 {
		t.Helper()
		peer++
		b.m.Step(b.now, b.view, repl.Psync{Peer: peer, ID: "?", Offset: -1, Info: repl.PeerInfo{Addr: "1.2.3.4:5", Port: port, EOF: true, PSYNC2: true}})
		number, sec := b.untilSnapshot()
		from := b.view.End
		for _, e := range []repl.Event{
			repl.SnapshotBegun{Snapshot: number, Offset: from}, repl.SnapshotEnded{Snapshot: number, OK: true},
			repl.PayloadSent{Peer: peer}, repl.Ack{Peer: peer, Offset: from, Synced: -1},
		} {
			b.m.Step(b.now, b.view, e)
			b.view.End += 100
		}
		for range 3 {
			acked := from + 1
			if catchesUp {
				acked = b.view.End
			}
			b.m.Step(b.now, b.view, repl.Ack{Peer: peer, Offset: acked, Synced: -1})
			b.view.End += 100
		}
		b.actions()
		b.step(repl.StreamLost{Peer: peer}, fmt.Sprintf("Drop{Peer:%d}", peer))
		return sec
	}
	for i, want := range []int64{0, 0, 60, 120, 240, 480, 900, 900} {
		if have := attempt(7, false); have != want {
			t.Errorf("attempt %d begins after %d seconds, not %d", i, have, want)
		}
	}
	if have := attempt(8, false); have != 0 {
		t.Errorf("another replica waits for %d seconds", have)
	}
	attempt(7, true)
	if !strings.Contains(b.log.String(), "Delaying the full resync of replica 1.2.3.4:7 by 60 seconds") {
		t.Error(b.log.String())
	}
	if have := attempt(7, false); have != 0 {
		t.Errorf("after it had caught up it waits for %d seconds", have)
	}
}

// The same rests follow when the snapshot of a replica cannot be made.
func TestReplicaRestsWhenSnapshotsFail(t *testing.T) {
	b := newBench(t, config())
	for i, want := range []int64{0, 0, 60, 120} {
		b.m.Step(b.now, b.view, repl.Psync{Peer: repl.PeerID(i), ID: "?", Offset: -1, Info: repl.PeerInfo{Addr: "1.2.3.4:5", Port: 7, EOF: true, PSYNC2: true}})
		number, sec := b.untilSnapshot()
		if sec != want {
			t.Errorf("attempt %d begins after %d seconds, not %d", i, sec, want)
		}
		b.m.Step(b.now, b.view, repl.SnapshotEnded{Snapshot: number})
		b.actions()
	}
}
