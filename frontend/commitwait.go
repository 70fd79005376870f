package frontend

import (
	"bytes"
	"math"
	"sync/atomic"

	"kvorum/command"
	"kvorum/pubsub"
	"kvorum/rules/quorum"
)

// With min-sync-replicas no client is shown a change before it is committed. A reply that may show data, and each message, gets a
// quorum.CommitWait and is held (heldreplies.go) until that is releasable. Package rules/quorum decides, and explains position, sequence
// number, lease and generation. This file gives the event loops its Watermark without a lock.

// Commits says what clients may be shown. Any goroutine may use it.
type Commits struct {
	// The fields of the published quorum.Watermark.
	mode        atomic.Uint32
	generation  atomic.Uint32
	committed   atomic.Uint64
	sequence    atomic.Uint64
	leaseUntil  atomic.Int64
	renewAt     atomic.Int64
	formerBelow atomic.Uint64

	lastSequence atomic.Uint64 // newest sequence number that output has got
	wanted       chan struct{}
	f            *Frontend

	lastTerm atomic.Pointer[quorum.Watermark] // the last Watermark of this server's last term as the master; nil if none has ended

	pingedAt   int64        // time of the last ping of PingLoops
	unanswered atomic.Int32 // event loops that have not answered it
}

// Commits returns the Commits of the clients of f.
func (f *Frontend) Commits() *Commits { return &f.commits }

func (s *Commits) on() bool { return s.mode.Load() != uint32(quorum.Plain) }

// predatesDemotion reports whether a client connected while this member of a group, now a replica, was the master.
func (s *Commits) predatesDemotion(clientID uint64) bool { return clientID < s.formerBelow.Load() }

// Publish puts a Watermark in force, and sends what it releases. One goroutine at a time.
func (s *Commits) Publish(m *quorum.Watermark) {
	// quorum.Watermark prescribes the order of the stores. The first three fields seldom change, and a store costs more than a load.
	if s.generation.Load() != m.Generation || s.formerBelow.Load() != m.FormerBelow || s.mode.Load() != uint32(m.Mode) {
		if s.formerBelow.Load() != m.FormerBelow {
			s.f.NoteRole(m.FormerBelow != 0) // a member that has restarted was the master only in the eyes of its clients
		}
		if s.generation.Load() != m.Generation && s.leaseUntil.Load() != math.MinInt64 { // only a master has a lease
			last := new(quorum.Watermark)
			s.load(last)
			if s.f.eng.Halted() && last.Position >= s.Position() { // as in a planned failover: no message can show a lost write
				last.Sequence = allSequences
			}
			s.lastTerm.Store(last)
		}
		s.generation.Store(m.Generation)
		s.formerBelow.Store(m.FormerBelow)
		s.mode.Store(uint32(m.Mode))
	}
	s.SetRenewAt(m.RenewAt)
	s.committed.Store(m.Position)
	s.sequence.Store(m.Sequence)
	s.leaseUntil.Store(m.LeaseUntil)
	s.f.wakeHolders()
}

// allSequences is the Sequence of a term that has ended with all its changes committed.
const allSequences = math.MaxUint64

// EndedWhole reports whether a generation was this server's last term as the master, and has ended with all its changes committed.
func (s *Commits) EndedWhole(generation uint32) bool {
	last := s.lastTerm.Load()
	return last != nil && last.Generation == generation && last.Sequence == allSequences
}

// SetRenewAt publishes only the RenewAt of a Watermark, which releases nothing. Not at the same time as Publish.
func (s *Commits) SetRenewAt(monoNs int64) {
	if s.renewAt.Load() != monoNs {
		s.renewAt.Store(monoNs)
	}
}

// load reads the published Watermark, in the order that quorum.Watermark prescribes.
func (s *Commits) load(m *quorum.Watermark) {
	m.Mode = quorum.Mode(s.mode.Load())
	m.FormerBelow = s.formerBelow.Load()
	m.RenewAt = s.renewAt.Load()
	m.Position = s.committed.Load()
	m.Sequence = s.sequence.Load()
	m.LeaseUntil = s.leaseUntil.Load()
	m.Generation = s.generation.Load() // last: what is committed in a later generation does not count
}

// Generation returns the generation of the published Watermark.
func (s *Commits) Generation() uint32 { return s.generation.Load() }

// Position returns the position of the newest change.
func (s *Commits) Position() uint64 { return s.f.eng.KeyPositions.Position() }

// PositionOf returns the position of an effect of the feed that came after the last Advance.
func (s *Commits) PositionOf(effect uint64) uint64 { return s.f.eng.KeyPositions.PositionOf(effect) }

// Advance counts a change that is no effect of the feed. It is called before clients can see the change.
func (s *Commits) Advance() { s.f.eng.KeyPositions.Advance() }

// Committed returns the position up to which changes are committed.
func (s *Commits) Committed() uint64 { return s.committed.Load() }

// LastSequence returns the newest sequence number that output has got.
func (s *Commits) LastSequence() uint64 { return s.lastSequence.Load() }

// Wanted returns a channel that tells that somebody waits for a lease, for a sequence number, or on a replica for a position.
func (s *Commits) Wanted() <-chan struct{} { return s.wanted }

// Want sends on the channel of Wanted, unless a value is waiting there.
func (s *Commits) Want() {
	select {
	case s.wanted <- struct{}{}:
	default:
	}
}

// releasable reports whether output can be sent, or never will be.
func (s *Commits) releasable(w *quorum.CommitWait) (ok, aborted bool) {
	if w.Since == 0 {
		return true, false // spares a server without the setting the loads
	}
	var m quorum.Watermark
	s.load(&m)
	ok, aborted = w.Releasable(&m)
	if aborted && s.EndedWhole(w.Generation) {
		ok, _ = w.Releasable(s.lastTerm.Load())
		return ok, !ok
	}
	return ok, aborted
}

// shows returns what the replies wait for that a client has just got. Those to commands that concern no data wait for nothing, so
// that Sentinels and operators are answered. Nor do those to the source of an atomic slot migration, which would take the wait for lag:
// they promise nothing, because slotmove.Reconciler.Take commits the keys before it takes the slots. On the client's loop.
func (cl *Client) shows() (w quorum.CommitWait) {
	f := cl.state.f
	s, ran, messages := &f.commits, cl.Ran, cl.ShowsMessages
	if cl.mutedWrite {
		ran |= command.Write | command.Acted
	}
	cl.ShowsMessages, cl.mutedWrite = false, false
	if !s.on() || cl.Import != nil {
		return w
	}
	if messages {
		w = s.nextSequence(cl.generation)
		w.Wrote = ran&command.Acted != 0
	}
	onlyReadKeys := ran&(command.Write|command.ReadOnly|command.Shows) == 0
	if onlyReadKeys && len(cl.ReadKeys) == 0 {
		return w
	}
	w.Since, w.Position, w.Generation = f.Clock.MonoNs(), s.Position(), cl.generation
	w.Wrote = ran&command.Acted != 0
	var m quorum.Watermark
	s.load(&m)
	if onlyReadKeys && w.Position > m.Position {
		w.Position = min(w.Position, f.eng.KeyPositions.Newest(cl.ReadKeys))
	}
	if w.Begin(&m, cl.ID) {
		s.Want()
	}
	return w
}

// noteMuted is called in place of shows for requests without replies, as after CLIENT REPLY OFF or SKIP. If one was a write, the
// client's next reply waits as that of a write does, whatever its command.
func (cl *Client) noteMuted() {
	if cl.Ran&command.Write != 0 && cl.state.f.commits.on() {
		cl.mutedWrite = true
	}
}

// nextSequence returns what output waits for whose position is not known.
func (s *Commits) nextSequence(generation uint32) quorum.CommitWait {
	w := quorum.CommitWait{Since: s.f.Clock.MonoNs(), Sequence: s.lastSequence.Add(1), Generation: generation}
	s.Want()
	return w
}

// helloHead is how many bytes at the beginning of a message have the name of the channel of Sentinels.
const helloHead = 48

// showsMessage returns what a message waits for. The messages by which Sentinels find each other never wait, nor do the notices
// for origin subscribers. On the loop.
func (state *loopState) showsMessage(b []byte) quorum.CommitWait {
	s := &state.f.commits
	if !s.on() || state.delivery.committed || pubsub.IsNotice(b) {
		return quorum.CommitWait{}
	}
	if bytes.Contains(b[:min(len(b), helloHead)], []byte("\n__sentinel__:hello\r")) {
		return quorum.CommitWait{}
	}
	if state.batchWait.Since != 0 {
		return state.batchWait
	}
	w := s.nextSequence(s.generation.Load())
	if state.delivering {
		state.batchWait = w
	}
	return w
}

// GiveUp ends the connections whose output has waited since before a monotonic time in nanoseconds.
func (s *Commits) GiveUp(before int64) {
	for _, state := range s.f.loops {
		if state.holders.waiting.Load() {
			state.loop.Post(func() { state.releaseHeldOr(before) })
		}
	}
}

// PingLoops returns the time of the ping that some event loop has not answered yet. If all have, it sends a new one. One goroutine at a time.
func (s *Commits) PingLoops(now int64) (since int64) {
	if s.unanswered.CompareAndSwap(0, int32(len(s.f.loops))) {
		s.pingedAt = now
		for _, state := range s.f.loops {
			state.loop.Post(func() { s.unanswered.Add(-1) })
		}
	}
	return s.pingedAt
}

// EndWaits ends the waits for keys with an error, and the connections of clients that cache keys: nobody would tell them when
// another master changes these keys.
func (s *Commits) EndWaits(text string) {
	for _, state := range s.f.loops {
		state.loop.Post(func() {
			for _, cl := range state.sessions {
				if text != "" {
					cl.unblockWith(text)
				}
				if cl.Flags&command.Tracking != 0 {
					cl.closeWhenSettled()
				}
			}
		})
	}
}

// AwaitLoops returns when all loops have done what was posted to them before, and delivered their messages. Not to be called on a loop.
func (f *Frontend) AwaitLoops() {
	for _, state := range f.loops {
		state.run(state.inbox.Flush)
	}
}

// noLimit is a time before which no output has waited.
const noLimit = math.MinInt64
