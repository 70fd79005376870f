package driver_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvorum/base/lineage"
	"kvorum/nodes/repl/driver"
	"kvorum/rules/repl"
)

// masterNode is a master whose replica gets the rest of the stream.
type masterNode struct {
	node
	begun     time.Time
	offset    atomic.Int64 // end of the stream
	refreshes atomic.Int32 // calls of Refresh, of which each event and each Tick causes one
	replID    atomic.Value // argument of the last MarkReplID
}

func (n *masterNode) View() repl.View           { return repl.View{End: n.offset.Load(), Synced: -1} }
func (n *masterNode) NowMs() int64              { return time.Since(n.begun).Milliseconds() }
func (n *masterNode) Refresh()                  { n.refreshes.Add(1) }
func (n *masterNode) MarkReplID(id string)      { n.replID.Store(id) }
func (n *masterNode) Reply(repl.PeerID, string) {}
func (n *masterNode) Stream(repl.PeerID, int64) {}

// While nothing happens the driver rests. When the stream moves it looks at it ten times a second, however many pieces
// are sent meanwhile. What follows from a change by hand does not wait for any of this.
func TestDriverRestsWhileTheStreamDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &masterNode{begun: time.Now()}
		ids := 0
		machine := repl.New(repl.Config{PingPeriod: 3_600_000, Timeout: 60_000}, func() string {
			ids++
			return strings.Repeat(string(rune('a'+ids)), repl.IDLen)
		})
		d := driver.New(machine, n, nil)
		d.Change(func(m *repl.Machine) { m.Restore(0, replID, 0, lineage.Position{}) })
		stop, ended := make(chan struct{}), make(chan struct{})
		go func() { defer close(ended); d.Run(stop) }()
		d.Call(repl.Psync{Peer: 1, ID: replID, Offset: 1, Info: repl.PeerInfo{PSYNC2: true}})
		// looks returns how often the driver looks at the server during a second at whose end the replica acknowledges.
		countRefreshes := func(everyMs func()) int32 {
			before := n.refreshes.Load()
			for range 1000 {
				synctest.Wait() // a Tick of the same moment comes first: while it runs, each move of the stream is an event
				everyMs()
				time.Sleep(time.Millisecond)
			}
			d.Call(repl.Ack{Peer: 1, Offset: n.offset.Load(), Synced: -1})
			return n.refreshes.Load() - before
		}
		rest := func() {}
		countRefreshes(rest) // the driver sees that the stream has stopped
		if have := countRefreshes(rest); have > 2 {
			t.Errorf("the driver looks %d times a second at a server that does nothing", have)
		}
		if have := countRefreshes(func() { n.offset.Add(1); d.StreamMoves() }); have < 9 || have > 13 {
			t.Errorf("the driver looks %d times a second at a stream that moves", have)
		}
		d.Change((*repl.Machine).ChangeID)
		synctest.Wait() // no time passes
		id := ""
		d.Ask(func(m *repl.Machine) { id, _, _ = m.ReplIDs() })
		if n.replID.Load() != id {
			t.Errorf("the history is called %v, not %s, after a change by hand", n.replID.Load(), id)
		}
		close(stop)
		<-ended
	})
}
