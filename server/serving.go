package server

import (
	"sync"
	"sync/atomic"

	"kvorum/base/serving"
	"kvorum/rules/repl"
)

// servingWatch is what the server needs to tell its serving.State.
type servingWatch struct {
	finalSave atomic.Bool
	restoring atomic.Bool // the files of the start have been replaced or edited

	mu      sync.Mutex
	reason  serving.Reason // the last result of servingPhase
	sinceMs int64
}

// Serving returns whether the server can serve. It waits neither for the disk nor for commands. Any goroutine.
func (s *Server) Serving() serving.State {
	w, reason, now := &s.serving, s.servingPhase(), s.repl.NowMs()
	w.mu.Lock()
	if reason != w.reason {
		w.reason, w.sinceMs = reason, now
	}
	state := serving.State{Reason: reason, ForMs: max(now-w.sinceMs, 0)}
	w.mu.Unlock()

	if reason.Impaired() {
		return state
	}
	return s.files.DiskState(s.eng.IsReplica() || s.front.HoldsReplies())
}

// servingPhase returns the reasons that do not come from the disk.
func (s *Server) servingPhase() serving.Reason {
	resyncs := false
	s.repl.Ask(func(m *repl.Machine) { _, resyncs = m.RecoveryResync() })
	switch {
	case s.serving.finalSave.Load():
		return serving.FinalSave
	case resyncs:
		return serving.Recovering
	case !s.files.Loaded() && s.serving.restoring.Load():
		return serving.Restoring
	case s.eng.Loading():
		return serving.Loading
	}
	return serving.OK
}

// servingField is a row of INFO that only a data server has.
func servingField(name string, value func(s *Server) any) field {
	return field{name, func(r *report) any {
		if r.s.watches() {
			return nil
		}
		return value(r.s)
	}}
}
