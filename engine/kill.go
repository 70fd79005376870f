package engine

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/command"
)

// Only the loop of a client can close its connection, so CLIENT KILL does that in a Task, after its transaction. The victims must not
// use the data in between. So the transaction runs exclusively and leaves a Kill, and each client is matched against it before it
// next uses the data:
//
//	EXEC ── BeginKill ── earlier Tasks, such as REPLICAOF ── Seal ── the Task closes the victims ── End
//	            └──────── a victim's request is postponed, and never runs; its blocked request is not served ────┘
//
// A client that connects before Seal can be a victim, too: it must not write to a master that the transaction is about to demote.

// Kill is a CLIENT KILL whose victims may still be connected. Any goroutine may use it.
type Kill struct {
	e       *Engine
	killer  uint64 // ID of the session whose transaction has the command
	matches func(*command.Session) bool

	mu       sync.Mutex
	verdicts map[uint64]bool // by session ID. The first one stands: a client that has been let through is not closed.
	below    uint64          // only sessions with a smaller ID can be victims
}

// kills are the Kills that have not ended. Bound: those of one transaction for each client.
type kills struct {
	mu   sync.Mutex // orders the changes of list and of the state killing
	list atomic.Pointer[[]*Kill]
}

// BeginKill keeps the sessions that match away from the data until End. The world stands still.
func (e *Engine) BeginKill(killer *command.Session, matches func(*command.Session) bool) *Kill {
	k := &Kill{e: e, killer: killer.ID, matches: matches, verdicts: map[uint64]bool{}, below: math.MaxUint64}
	e.changeKills(func(list []*Kill) []*Kill { return append(list, k) })
	return k
}

// Seal spares the sessions that begin from now on.
func (k *Kill) Seal() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.below = k.e.NextSessionID()
}

// IsVictim reports whether a session has to be closed. s is the caller's to read.
func (k *Kill) IsVictim(s *command.Session) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	victim, decided := k.verdicts[s.ID]
	if !decided {
		victim = s.ID < k.below && k.matches(s)
		k.verdicts[s.ID] = victim
	}
	return victim
}

// End is called when the victims are closed.
func (k *Kill) End() {
	k.e.changeKills(func(list []*Kill) []*Kill {
		return slices.DeleteFunc(list, func(other *Kill) bool { return other == k })
	})
	k.e.KS.Pins.Recheck() // a victim's long command may wait for its admission
}

// changeKills replaces the list with what change makes of a copy.
func (e *Engine) changeKills(change func([]*Kill) []*Kill) {
	e.kills.mu.Lock()
	defer e.kills.mu.Unlock()
	var list []*Kill
	if old := e.kills.list.Load(); old != nil {
		list = slices.Clone(*old)
	}
	list = change(list)
	if len(list) == 0 {
		e.unusual.And(^killing)
		e.kills.list.Store(nil)
		return
	}
	e.kills.list.Store(&list)
	e.unusual.Or(killing)
}

// AwaitsKill reports whether another client's CLIENT KILL is about to close a session. s is the caller's to read.
func (e *Engine) AwaitsKill(s *command.Session) bool {
	list := e.kills.list.Load()
	if list == nil {
		return false
	}
	for _, k := range *list {
		if k.killer != s.ID && k.IsVictim(s) {
			return true
		}
	}
	return false
}

// copyForOthers returns a copy of a session that other goroutines can match against a Kill. On the session's loop.
func copyForOthers(s *command.Session) command.Session {
	if s.Peer != nil {
		s.Peer.LocalAddr() // only the first call needs the loop
	}
	return *s
}
