package netloop

import (
	"bytes"
	"net"
	"testing"
	"time"
)

func TestMessagesShareAWriteAndLeaveRoundsToOthers(t *testing.T) {
	const conns, count = 2*passConnsMax + 10, 20
	var all []*Conn
	var left []int // at each Tick: connections that wait for their turn
	h := &script{
		open: func(_ *Loop, c *Conn) bool { all = append(all, c); return true },
		tick: func(l *Loop, _ int64) time.Duration {
			if l.Broadcasting() {
				left = append(left, len(l.broadcast.pass)-l.broadcast.at)
			}
			return -1
		},
	}
	s := start(t, Config{}, h)
	l, ln := s.Loops()[0], listen(t, s, "unix")
	var peers []net.Conn
	for i := range conns {
		peers = append(peers, dial(t, ln))
		awaitOn(t, l, "the connection is open", func() bool { return len(all) > i })
	}
	message, last := pattern(1, 100), conns-1
	var before uint64
	on(t, l, func() {
		before = l.Writes
		for range count {
			for _, c := range all {
				c.Share(message, conns)
			}
		}
		all[last].Send([]byte("reply"))
		if all[last].flags&flagDirty == 0 {
			t.Error("a reply waits for the pass")
		}
	})
	for _, peer := range peers {
		expect(t, peer, bytes.Repeat(message, count))
	}
	expect(t, peers[last], []byte("reply"))
	on(t, l, func() {
		if writes := l.Writes - before; writes > conns {
			t.Errorf("%d writes for %d connections", writes, conns)
		}
		if len(left) != 2 || left[0] != conns-passConnsMax {
			t.Errorf("connections that are left after each round: %v", left)
		}
	})
}
