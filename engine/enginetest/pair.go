package enginetest

import (
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/engine"
	"kvorum/feed"
)

// Pair is a master and its replica on one manual clock. Neither records effects or events, and neither does background
// work unless the test calls Tick of its worker.
type Pair struct {
	Master, Replica *Server
	Hand            *clock.Manual
	// Served counts the blocking commands that the master has served after a wait. Their replies are dropped.
	Served int

	cursor *feed.Cursor     // in the master's stream
	link   *command.Session // executes that stream on the replica
	unread []byte           // the beginning of a command, whose rest is in the stream's next page
}

// NewPair returns an empty master and its replica, with two databases. Their replication backlogs are as small as possible.
func NewPair(t testing.TB, families ...[]*command.Spec) *Pair {
	t.Helper()
	p := &Pair{Hand: clock.NewManual(StartMs)}
	start := func() *Server {
		s := newServer(t, p.Hand.Clock(), keyspace.New(2), families, func(_ *Server, hooks *engine.Hooks) {
			hooks.Deliver = func(*command.Waiter, []byte) { p.Served++ }
			hooks.OnStreamError = func(e engine.StreamError) { t.Errorf("a command fails on the replica: %+v", e) }
		})
		s.Engine.Feed.SetWindow(0)
		s.Engine.Exclusive(s.Engine.Feed.Enable)
		return s
	}
	p.Master, p.Replica = start(), start()

	replica := p.Replica.Engine
	replica.Exclusive(func() { replica.SetRole(engine.Role{Replica: true, ReadOnly: true}) })
	p.link = p.Replica.Session("master", 2)
	p.link.Flags |= command.Internal | command.MasterLink | command.Authenticated

	stream := p.Master.Engine.Feed
	cursor, err := stream.NewCursor(stream.Offset(), feed.CursorOptions{Hold: true})
	if err != nil {
		t.Fatal(err)
	}
	p.cursor = cursor
	t.Cleanup(p.cursor.Close)
	return p
}

// NewMaster returns a server that feeds its effects and records their keys, as a master with min-sync-replicas does.
func NewMaster(t testing.TB, families ...[]*command.Spec) *Server {
	t.Helper()
	s := newServer(t, systemClock(), keyspace.New(databases), families, func(*Server, *engine.Hooks) {})
	s.Engine.Exclusive(s.Engine.Feed.Enable)
	s.Engine.KeyPositions.Start()
	return s
}

// Replicate has the replica execute all changes that the master has made since the last call.
func (p *Pair) Replicate() {
	p.Master.Engine.Feed.Merge()
	for {
		page, err := p.cursor.Next()
		if err != nil {
			p.Master.t.Fatal(err)
		}
		if len(page) == 0 {
			return
		}
		p.unread = append(p.unread, page...)
		p.cursor.Advance(len(page))
		used, _, err := p.Replica.Worker.Replicate(p.link, p.unread)
		if err != nil {
			p.Master.t.Fatal(err)
		}
		p.unread = append(p.unread[:0], p.unread[used:]...)
	}
}
