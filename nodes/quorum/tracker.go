package quorum

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvorum/engine"
	"kvorum/frontend"
	rules "kvorum/rules/quorum"
)

// sharedTracker shares a rules.CommitTracker between goroutines, gives it the state of the server, and publishes what it decides to the frontend
// and the engine. It decides nothing itself.
type sharedTracker struct {
	g       *Group
	commits *frontend.Commits
	inGroup atomic.Bool // the mode is not Plain
	counts  atomic.Bool // the tracker has a Tally
	source  atomic.Pointer[rules.Address]
	asks    chan struct{} // tells askMaster that something is not known to be committed

	// applying is held while a piece of the master's stream is executed. appliedFrom is the position before the piece.
	applying    sync.Mutex
	appliedFrom uint64
	piece       atomic.Uint64 // position of that piece in a group; 0: none is executed
	pieceBegun  chan struct{} // wakes reportExecution

	trackerMu   sync.Mutex // guards the following fields; taken by lock
	tracker     rules.CommitTracker
	watermark   rules.Watermark   // what was published last
	quorumState rules.QuorumState // what the engine was told last
	awaiting    []*awaiting
}

// awaiting is a goroutine that waits as a held reply does.
type awaiting struct {
	wait rules.CommitWait
	done chan bool // gets whether the wait has ended with a commit
}

func (t *sharedTracker) init(g *Group) {
	t.g, t.commits, t.asks = g, g.Frontend.Commits(), make(chan struct{}, 1)
	t.pieceBegun = make(chan struct{}, 1)
}

// lock takes the mutex, and gives the tracker the present settings.
func (t *sharedTracker) lock() {
	t.trackerMu.Lock()
	set := t.g.settings.Load()
	t.tracker.Configure(rules.CommitSettings{Lease: time.Duration(set.LeaseMs) * time.Millisecond, Timeout: set.timeout, Cluster: set.Cluster})
}

// closeIfPlain lets a server that shows everything show nothing.
func (t *sharedTracker) closeIfPlain() {
	t.lock()
	defer t.trackerMu.Unlock()
	if t.tracker.Mode() == rules.Plain {
		t.apply(rules.Rule{Mode: rules.Closed})
	}
}

// serve carries out the action Serve.
func (t *sharedTracker) serve(r rules.Rule) {
	t.lock()
	defer t.trackerMu.Unlock()
	if t.tracker.Drain(t.g.Clock.MonoNs(), r) {
		t.publishQuorumState()
		t.trackerMu.Unlock()
		t.drain()
		t.lock()
	}
	t.apply(r)
}

// apply puts a rule in force. The mutex is held.
func (t *sharedTracker) apply(r rules.Rule) {
	now := t.g.Clock.MonoNs()
	if t.tracker.NeedsPosition(r) {
		t.commits.Advance()
	}
	t.recordKeys(r)
	t.g.Files.SetOnlyCopy(r.Fsync) // before OnDisk, and after the drain of a master that steps down
	state := rules.ServerState{Position: t.commits.Position(), NextClientID: t.g.Engine.NextSessionID()}
	if r.Mode == rules.Master {
		state.End = t.g.Engine.Feed.Settle() // after the position is read, so that the stream has all changes up to it
		state.OnDisk = t.g.Repl.OnDisk()
	}
	effects := t.tracker.SetRule(now, r, state)
	t.counts.Store(t.tracker.Tally() != nil)
	t.publish()
	t.inGroup.Store(r.Mode != rules.Plain) // not before the frontend holds replies
	t.carryOut(effects)
	t.commits.Want()
}

// recordKeys has the keys of changes recorded as a rule needs it. A replica begins with the next piece of its stream. The mutex is held.
func (t *sharedTracker) recordKeys(r rules.Rule) {
	keys, wasMaster, isMaster := &t.g.Engine.KeyPositions, t.tracker.Tally() != nil, r.Mode == rules.Master
	if t.tracker.Mode() == rules.Plain || r.Mode == rules.Plain || wasMaster != isMaster {
		keys.Stop()
	}
	if isMaster {
		keys.Start() // in a new term, all keys wait until its start is committed (Q4)
	}
}

// carryOut does all that the tracker has decided. The mutex is held.
func (t *sharedTracker) carryOut(e rules.Effects) {
	if e.Probe {
		t.g.Engine.Feed.AppendControl(probe)
		t.mark()
	}
	t.publish()
	t.publishQuorumState()
	if e.EndWaits {
		t.commits.EndWaits(e.Refusal)
	}
	if e.AskMaster {
		select {
		case t.asks <- struct{}{}:
		default:
		}
	}
}

// publish gives the Watermark to the frontend and to the goroutines that wait. The mutex is held.
func (t *sharedTracker) publish() {
	m := t.tracker.Watermark()
	if m != t.watermark {
		t.watermark = m
		t.commits.Publish(&m)
	}
	if len(t.awaiting) == 0 {
		return
	}
	t.awaiting = slices.DeleteFunc(t.awaiting, func(a *awaiting) bool {
		ok, aborted := a.wait.Releasable(&m)
		if ok || aborted {
			a.done <- ok
		}
		return ok || aborted
	})
}

// publishQuorumState tells the engine whether commands with data may run, and then the frontend whether writers wait. The mutex is held.
func (t *sharedTracker) publishQuorumState() {
	defer t.publishWriteLimit()
	s := t.tracker.QuorumState(t.g.Clock.MonoNs(), t.g.Status())
	if s == t.quorumState {
		return
	}
	waited := t.quorumState.Waits
	t.quorumState = s
	t.g.Engine.SetQuorumState(engine.QuorumState{Waits: s.Waits, Refusal: s.Refusal, QuorumLost: s.QuorumLost})
	if waited {
		t.g.Frontend.ResumeAll()
	}
}

// publishWriteLimit tells the frontend how far the stream may grow. The mutex is held.
func (t *sharedTracker) publishWriteLimit() { t.g.Frontend.LimitWrites(t.tracker.WriteLimit()) }

// mark tells the tracker how far the stream is. The mutex is held.
func (t *sharedTracker) mark() {
	number, end := t.g.Engine.Feed.Merged()
	t.tracker.Mark(t.g.Clock.MonoNs(), t.commits.PositionOf(number), end)
}

// Sending implements repl.Group.
func (t *sharedTracker) Sending(end int64) {
	if !t.counts.Load() {
		return
	}
	t.lock()
	if t.tracker.NeedsMark(end) {
		t.mark()
		t.commits.SetRenewAt(t.tracker.RenewAt())
	}
	t.trackerMu.Unlock()
}

// Have implements command.GroupHost.
func (t *sharedTracker) Have(member []byte, epoch uint64, offset int64) {
	t.lock()
	defer t.trackerMu.Unlock()
	now := t.g.Clock.MonoNs()
	if offset == rules.StillExecuting {
		t.tracker.MemberExecuting(now, string(member), epoch)
		return
	}
	if offset < rules.StillExecuting {
		t.tracker.Received(now, member, epoch, rules.ReceivedReport(offset))
		return
	}
	changed, wanted := t.tracker.Acknowledged(now, member, epoch, offset)
	if changed {
		t.publish()
	}
	t.publishWriteLimit()
	if wanted {
		t.commits.Want()
	}
}

// Synced implements repl.Group.
func (t *sharedTracker) Synced() {
	if !t.counts.Load() {
		return
	}
	t.lock()
	defer t.trackerMu.Unlock()
	if t.tracker.Alone() { // without a replica nobody calls Sending
		t.mark()
	}
	t.tracker.Synced(t.g.Clock.MonoNs(), t.g.Repl.OnDisk())
	t.publish()
	t.publishWriteLimit()
}

// Applying implements repl.Group.
func (t *sharedTracker) Applying() {
	t.applying.Lock()
	gated := t.inGroup.Load() // first, so that the position includes the change that apply has counted
	if gated {
		t.g.Engine.KeyPositions.Start()
	}
	t.appliedFrom = t.commits.Position()
	t.commits.Advance()
	if !gated {
		return
	}
	position := t.commits.Position()
	t.g.Engine.KeyPositions.BeginPiece(position)
	t.piece.Store(position)
	select {
	case t.pieceBegun <- struct{}{}:
	default:
	}
}

// Applied implements repl.Group.
func (t *sharedTracker) Applied(changes bool) {
	t.piece.Store(0)
	t.g.Engine.KeyPositions.EndPiece()
	if !changes && t.appliedFrom <= t.commits.Committed() { // the second test only spares the mutex
		t.lock()
		t.tracker.Skipped(t.appliedFrom, t.commits.Position())
		t.publish()
		t.trackerMu.Unlock()
	}
	t.applying.Unlock()
}

// Replacing implements repl.Group.
func (t *sharedTracker) Replacing() {
	t.lock()
	defer t.trackerMu.Unlock()
	t.commits.Advance()
	t.g.Engine.KeyPositions.Stop()
	t.tracker.Replaced()
	t.publish()
}

// await reports whether all changes so far are committed in time, and with leased whether a lease covers the present, too. After each
// interval it asks goesOn, with the mutex held, whether to wait any longer.
func (t *sharedTracker) await(interval time.Duration, leased bool, goesOn func(since, now int64) bool) bool {
	a := &awaiting{done: make(chan bool, 1)}
	t.lock()
	a.wait = rules.CommitWait{Since: t.g.Clock.MonoNs(), Position: t.commits.Position(), Generation: t.commits.Generation()}
	if leased {
		a.wait.LeaseAt = a.wait.Since
	}
	t.awaiting = append(t.awaiting, a)
	t.publish()
	t.trackerMu.Unlock()
	t.commits.Want()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for waits := true; waits; {
		select {
		case committed := <-a.done:
			return committed && a.wait.Generation == t.commits.Generation()
		case <-ticker.C:
		case <-t.g.Stop:
			waits = false
		}
		t.lock()
		waits = waits && (len(a.done) > 0 || goesOn(a.wait.Since, t.g.Clock.MonoNs()))
		if !waits {
			t.awaiting = slices.DeleteFunc(t.awaiting, func(other *awaiting) bool { return other == a })
		}
		t.trackerMu.Unlock()
	}
	return false
}

// AwaitShown implements command.GroupHost.
func (t *sharedTracker) AwaitShown() bool {
	return (t.counts.Load() || !t.inGroup.Load()) && t.awaitUnlessTimedOut(true)
}

// AwaitCommitted reports whether the changes of all commands that have begun are committed before a held reply would be given up.
// Not to be called by a command.
func (t *sharedTracker) AwaitCommitted() bool {
	t.g.Engine.Exclusive(func() {})
	return t.awaitUnlessTimedOut(false)
}

// awaitUnlessTimedOut is await for as long as a held reply would wait.
func (t *sharedTracker) awaitUnlessTimedOut(leased bool) bool {
	return t.await(tickInterval, leased, func(since, now int64) bool { return since >= t.tracker.ExpiredBefore(now) })
}

// Open lets a master of a cluster serve its slots in an epoch, or with epoch 0 says why it may not yet.
func (t *sharedTracker) Open(epoch uint64, reason string) {
	t.lock()
	defer t.trackerMu.Unlock()
	t.tracker.Open(epoch, reason)
	t.publishQuorumState()
}

// IsCommitted implements command.GroupHost.
func (t *sharedTracker) IsCommitted(replID string, offset int64) (committed, busy bool) {
	generation := t.commits.Generation()
	if t.g.Repl.ReplID() != replID || t.g.Engine.Feed.Offset() < offset {
		return false, false
	}
	t.lock()
	known := t.tracker.HasCommitted(offset)
	t.trackerMu.Unlock()
	wait := min(askTimeout, t.g.settings.Load().timeout) / 2 // the replica must hear of a slow commit before it gives up
	committed = known || t.await(wait, false, func(_, now int64) bool {
		known = t.tracker.HasCommitted(offset) // in a burst, that comes long before the commit of all changes so far
		busy = t.tracker.Busy(now) || t.tracker.AdvancedSince(now, now-int64(wait)/2)
		return false
	})
	return (committed || known) && generation == t.commits.Generation(), busy
}
