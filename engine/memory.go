package engine

import "kvorum/command"

// What maxmemory does to a request: it runs, is refused, or waits until eviction has caught up (upkeep/backpressure.go).
//
// A request that waits is postponed for one turn of the event loop only. Serve leaves it in the input and returns More, so the loop serves
// its other clients, and the next call begins with another slice of eviction. So the waiting writers do the work, and need no wakeup.
//
// COMPAT: eviction-backpressure: Redis accepts writes however far eviction is behind.

// lacksMemory has keys evicted for a request. If memory is still short, it refuses or postpones the request, and reports that it
// did. Scripts find headroom before they take locks, too: nothing is evicted while they run.
func (w *Worker) lacksMemory(s *command.Session, spec *command.Spec, flags command.Flags, args [][]byte) bool {
	if s.Flags&command.Internal != 0 && flags&command.Write != 0 || flags&command.Loads != 0 {
		w.maintainer.MakeFit(args) // an AOF, a master, a migration or an import, also without maxmemory
	}
	if !w.maintainer.Limited() {
		return false
	}
	denied := deniedOOM(s, spec, flags, w.e.Settings().AsRedis8)
	if !denied && !runsScripts(s, spec) {
		return false
	}
	if w.maintainer.OutOfMemory(s, args) && denied {
		w.admission.refuse(s, spec, errOOM)
		return true
	}
	if w.maintainer.Behind() && waitsForEviction(s, spec, flags) {
		w.postponeForEviction(s)
		return true
	}
	return false
}

// lostMemory postpones a request with scripts that has waited for the gate, if those before it have put eviction behind. It
// reports whether it did. Otherwise each event loop would add a script to the excess.
func (w *Worker) lostMemory(s *command.Session, spec *command.Spec) bool {
	if !w.maintainer.Limited() || !runsScripts(s, spec) {
		return false
	}
	if !waitsForEviction(s, spec, w.admission.scriptFlags) || !w.maintainer.BehindNow() {
		return false
	}
	w.postponeForEviction(s)
	return true
}

// runsScripts reports whether a request is a script, or the EXEC of a transaction with one.
func runsScripts(s *command.Session, spec *command.Spec) bool {
	return spec.RunsScripts || spec.Mode == command.Transaction && s.Txn != nil && s.Txn.Scripts
}

// waitsForEviction reports whether a request with these flags, which may need memory, waits while eviction is behind. Only the
// writes of clients do, and a transaction at its EXEC.
func waitsForEviction(s *command.Session, spec *command.Spec, flags command.Flags) bool {
	const mayWrite = command.Write | command.MayReplicate
	switch {
	case s.Flags&command.Internal != 0 || s.Import != nil:
		return false
	case s.Txn != nil:
		return spec.Mode == command.Transaction && s.Txn.Flags&mayWrite != 0
	}
	return flags&mayWrite != 0
}

func (w *Worker) postponeForEviction(s *command.Session) {
	s.Flags |= command.Postponed
	w.awaitsEviction = true
}

// retriesAfterEviction reports whether the last request was postponed for eviction, and lets the session try it again.
func (w *Worker) retriesAfterEviction(s *command.Session) bool {
	if !w.awaitsEviction {
		return false
	}
	w.awaitsEviction = false
	s.Flags &^= command.Postponed
	return true
}

// deniedOOM reports whether a command must not run while memory is short: one that
// needs more of it, one of a transaction, as a queue takes memory, too, and EXEC if it
// would run one that does. flags are those of the request. Redis 8 and Valkey 9 queue the others.
func deniedOOM(s *command.Session, spec *command.Spec, flags command.Flags, asRedis8 bool) bool {
	switch {
	case flags&command.DenyOOM != 0:
		return true
	case s.Txn == nil:
		return false
	case spec.Mode == command.Transaction:
		return s.Txn.Flags&command.DenyOOM != 0
	}
	return !spec.AtOnce && !asRedis8
}
