package engine

import (
	"kvorum/command"
	"kvorum/data/keyspace"
)

// Requests that wait for keys which a long command has pinned. long.go says what long commands and pins are.

// wake has sessions served again whose requests have waited for pins.
func (e *Engine) wake(list []any) {
	for _, s := range list {
		e.hooks.Wake(s.(*command.Session))
	}
}

// waitsForPins lets the running request wait if one of keys, whose shards are locked,
// is pinned, and reports whether it does: then the locks are free again.
func (l *lockSet) waitsForPins(s *command.Session, keys []keyspace.Key) bool {
	t := l.e.KS.Pins.BeginWait(keys, l.e.parkable(s))
	if t == nil {
		return false
	}
	l.e.long.wakeReplies()
	l.unlock()
	s.PinWait = t
	s.Flags |= command.Postponed
	return true
}

// parkable returns who is to be woken: nobody where the caller of Do waits itself.
func (e *Engine) parkable(s *command.Session) any {
	if e.hooks.Wake == nil {
		return nil
	}
	return s
}

// drained lets the running request, which has stopped the world, wait if any of its own keys is pinned, or if any long
// command is busy. It reports whether the request does not wait.
func (e *Engine) drained(s *command.Session, keys []keyspace.Key) bool {
	pins := &e.KS.Pins
	t := pins.BeginWait(keys, e.parkable(s))
	if t == nil && pins.Busy() {
		t = pins.BeginWaitAll(e.parkable(s))
	}
	if t == nil {
		pins.WatchLoans()
		return true
	}
	e.long.wakeReplies()
	s.PinWait = t
	s.Flags |= command.Postponed
	return false
}

// endPinWait ends the wait of a session whose request has been tried again.
func (e *Engine) endPinWait(s *command.Session, t *keyspace.PinWait) {
	e.KS.Pins.EndWait(t)
	if s.PinWait == t {
		s.PinWait = nil
	}
}
