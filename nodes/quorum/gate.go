package quorum

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/base/clock"
	"kvorum/engine"
	"kvorum/frontend"
	rules "kvorum/rules/quorum"
)

// drainMost is how long a master that is replaced lets its last replies become safe. A planned change then fails no request.
const drainMost = 200 * time.Millisecond

// gate finds out what is safe, and tells the frontend. Times are monotonic nanoseconds.
type gate struct {
	g      *Group
	safety *frontend.Safety
	gated  atomic.Bool // the mode is not Plain
	counts atomic.Bool // tally is not nil
	source atomic.Pointer[rules.Address]
	asks   chan struct{} // tells askMaster that something is not known to be safe

	// applying is held while a piece of the master's stream is executed. caughtUp says that all was safe before the piece.
	applying sync.Mutex
	caughtUp bool

	gateMu     sync.Mutex // guards the following fields
	rule       rules.Rule
	ruleSince  int64
	tally      *rules.Tally   // nil unless the mode is Master
	markedAt   int64          // time of the newest mark
	wasMaster  bool           // clients may take the server for the master
	broken     bool           // the master refuses commands with data
	opened     uint64         // in a cluster: epoch in which the master may serve its slots
	closedFor  string         // why the master may not serve its slots yet
	standby    engine.Standby // what the engine was told last
	safe       uint64         // position up to which changes are safe
	ticketSafe uint64
	placed     []placed // tickets whose position is not safe yet, the oldest first
	awaiting   []awaiting
}

// placed says that what has drawn tickets up to one is safe when a position is.
type placed struct{ ticket, position uint64 }

// awaiting is a goroutine that waits until a position is safe.
type awaiting struct {
	position uint64
	at       int64 // time that the lease must cover; NoLease: none
	era      uint32
	done     chan struct{}
}

func (t *gate) init(g *Group) {
	t.g, t.safety, t.asks = g, g.Frontend.Safety(), make(chan struct{}, 1)
}

// closeIfPlain lets a server that shows everything show nothing.
func (t *gate) closeIfPlain() {
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	if t.rule.Mode == rules.Plain {
		t.apply(rules.Rule{Mode: rules.Closed})
	}
}

// serve carries out the action Serve.
func (t *gate) serve(r rules.Rule) {
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	if t.tally != nil && r.Mode == rules.Closed && !t.broken {
		t.rule.Mode, t.ruleSince = rules.Closed, t.g.Clock.MonoNs()
		t.standBy()
		t.gateMu.Unlock()
		t.g.Engine.Exclusive(func() {})
		t.awaitSafe(drainMost)
		t.g.Frontend.AwaitLoops()
		t.gateMu.Lock()
	}
	t.apply(r)
}

// apply puts a rule in force. The mutex is held.
func (t *gate) apply(r rules.Rule) {
	s, now := t.safety, t.g.Clock.MonoNs()
	if t.tally != nil && r.Mode == rules.Master {
		t.rule.Lists = r.Lists
		t.tally.SetLists(r.Lists)
		t.publish()
		s.Want() // the keeper asks for a new lease
		return
	}
	if t.tally != nil {
		if t.tally, t.wasMaster = nil, true; r.Mode != rules.Plain {
			s.NewEra()
		}
	}
	if t.rule.Mode == rules.Plain || r.Mode == rules.Master {
		s.Advance() // the data so far are not known to be safe
	}
	t.wasMaster = t.wasMaster || t.rule.Awaited
	t.rule, t.ruleSince, t.broken, t.opened, t.closedFor = r, now, r.Lonely, 0, ""
	switch r.Mode {
	case rules.Plain:
		t.wasMaster = false
		s.SetMode(frontend.ShowAll)
	case rules.Closed:
		s.SetMode(frontend.ShowLeased)
	case rules.Replica:
		t.disown()
		s.SetMode(frontend.ShowSafe)
	case rules.Master:
		position := s.Position()
		t.tally, t.markedAt, t.wasMaster = rules.NewTally(r, now, position, t.g.Engine.Feed.Settle()), now, false
		t.tally.SetOwn(t.g.Repl.OnDisk())
		s.SetFormer(0)
		s.SetMode(frontend.ShowLeased)
	}
	t.counts.Store(t.tally != nil)
	t.gated.Store(r.Mode != rules.Plain)
	t.publish()
	t.standBy()
	s.Want()
}

// disown keeps clients that take this replica for the master from reading old data. A cluster redirects its clients itself.
func (t *gate) disown() {
	if !t.wasMaster {
		return
	}
	t.wasMaster = false
	t.safety.NewEra()
	t.safety.EndWaits("")
	if !t.g.settings.Load().Cluster {
		t.safety.SetFormer(t.g.Engine.NextSessionID())
	}
}

// publish tells the frontend what is safe now. The mutex is held.
func (t *gate) publish() {
	leaseUntil := int64(math.MinInt64)
	if t.tally != nil {
		lease := t.g.settings.Load().LeaseMs * clock.NsPerMs
		t.safe, leaseUntil = max(t.safe, t.tally.Safe), t.tally.LeaseFrom+lease
	}
	n := 0
	for ; n < len(t.placed) && t.placed[n].position <= t.safe; n++ {
		t.ticketSafe = t.placed[n].ticket
	}
	t.placed = slices.Delete(t.placed, 0, n)
	if len(t.awaiting) > 0 {
		t.awaiting = slices.DeleteFunc(t.awaiting, func(a awaiting) bool {
			over := a.position <= t.safe && (a.at == rules.NoLease || a.at <= leaseUntil) || t.rule.Mode == rules.Plain || a.era != t.safety.Era()
			if over {
				close(a.done)
			}
			return over
		})
	}
	t.safety.Release(t.safe, t.ticketSafe, leaseUntil)
}

// mark tells the tally how far the stream is. The mutex is held.
func (t *gate) mark() {
	number, end := t.g.Engine.Feed.Merged()
	if end > t.tally.Marked() {
		t.markedAt = t.g.Clock.MonoNs()
		t.safety.RenewFrom(t.markedAt + t.g.settings.Load().LeaseMs*clock.NsPerMs/2)
	}
	t.tally.Mark(t.markedAt, t.safety.PositionOf(number), end)
}

// Sending implements repl.Group.
func (t *gate) Sending(end int64) {
	if !t.counts.Load() {
		return
	}
	t.gateMu.Lock()
	if t.tally != nil && end > t.tally.Marked() {
		t.mark()
	}
	t.gateMu.Unlock()
}

// Have implements command.GroupHost.
func (t *gate) Have(member []byte, epoch uint64, offset int64) {
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	if t.tally == nil || t.tally.Epoch() != epoch {
		return
	}
	safe, leaseFrom := t.tally.Safe, t.tally.LeaseFrom
	if t.tally.Have(member, offset); t.tally.Safe != safe || t.tally.LeaseFrom != leaseFrom {
		t.publish()
		if t.broken {
			t.safety.Want()
		}
	}
}

// Synced implements repl.Group.
func (t *gate) Synced() {
	if !t.counts.Load() {
		return
	}
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	if t.tally != nil {
		t.tally.SetOwn(t.g.Repl.OnDisk())
		t.publish()
	}
}

// Applying implements repl.Group.
func (t *gate) Applying() {
	t.applying.Lock()
	t.caughtUp = t.safety.Safe() == t.safety.Position()
	t.safety.Advance()
}

// Applied implements repl.Group.
func (t *gate) Applied(changes bool) {
	if !changes && t.caughtUp {
		t.confirm(t.safety.Position(), t.safety.Era())
	}
	t.applying.Unlock()
}

// Replacing implements repl.Group.
func (t *gate) Replacing() {
	t.safety.Advance()
	t.safety.NewEra()
}

// confirm notes on a replica that a position of an era is safe.
func (t *gate) confirm(position uint64, era uint32) {
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	if t.rule.Mode == rules.Replica && era == t.safety.Era() && position > t.safe {
		t.safe = position
		t.publish()
	}
}

// awaitSafe reports whether all changes so far are safe within some time.
func (t *gate) awaitSafe(most time.Duration) bool { return t.awaitLeased(most, rules.NoLease) }

// AwaitShown implements command.GroupHost.
func (t *gate) AwaitShown() bool {
	return (t.counts.Load() || !t.gated.Load()) && t.awaitLeased(t.g.settings.Load().timeout, t.g.Clock.MonoNs())
}

// awaitLeased is awaitSafe, and also waits for a lease that covers a time, unless that time is NoLease.
func (t *gate) awaitLeased(most time.Duration, at int64) bool {
	a := awaiting{era: t.safety.Era(), position: t.safety.Position(), at: at, done: make(chan struct{})}
	t.gateMu.Lock()
	t.awaiting = append(t.awaiting, a)
	t.publish()
	t.gateMu.Unlock()
	t.safety.Want()
	timer := time.NewTimer(most)
	defer timer.Stop()
	select {
	case <-a.done:
		return a.era == t.safety.Era()
	case <-timer.C:
	case <-t.g.Stop:
	}
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	t.awaiting = slices.DeleteFunc(t.awaiting, func(other awaiting) bool { return other == a })
	return false
}

// AwaitSafe reports whether the changes of all commands that have begun are safe within min-sync-timeout. Not to be called by a command.
func (t *gate) AwaitSafe() bool {
	t.g.Engine.Exclusive(func() {})
	return t.awaitSafe(t.g.settings.Load().timeout)
}

// Open lets a master of a cluster serve its slots in an epoch, or with epoch 0 says why it may not yet.
func (t *gate) Open(epoch uint64, reason string) {
	t.gateMu.Lock()
	defer t.gateMu.Unlock()
	t.opened, t.closedFor = epoch, reason
	t.standBy()
}

// isClosed reports whether this master of a cluster may not serve its slots yet. The mutex is held.
func (t *gate) isClosed() bool {
	return t.g.settings.Load().Cluster && t.opened != t.rule.Term.Epoch.Number
}

// IsSafe implements command.GroupHost.
func (t *gate) IsSafe(history string, offset int64) bool {
	era := t.safety.Era()
	if t.g.Repl.History() != history || t.g.Engine.Feed.Offset() < offset {
		return false
	}
	t.gateMu.Lock()
	known := t.rule.Mode == rules.Plain || t.tally != nil && t.tally.SafeEnd >= offset
	t.gateMu.Unlock()
	return (known || t.awaitSafe(askTimeout/2)) && era == t.safety.Era()
}
