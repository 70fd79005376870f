package frontend

import (
	"kvorum/command"
	"kvorum/engine"
)

// directReplies is a loop's state for the direct replies (engine/direct.go) of the running call of Serve.
type directReplies struct {
	logged engine.AOFMark // the worker's mark before the first request
	sent   int            // bytes that the connection has taken; they are not in the loop's output
}

// MayWriteDirect implements engine.DirectWriter. It refuses each reply that a later step of Serve might hold or drop.
func (state *loopState) MayWriteDirect(s *command.Session, size int) bool {
	f, cl := state.f, state.serving
	if cl == nil || cl.Session != s || !cl.Conn.CanWriteDirect() {
		return false
	}
	if cl.local != nil || state.worker.Broadcasts() { // the proxy's replies and invalidations come first
		return false
	}
	if cl.held.size > 0 || f.commits.on() || cl.awaitsAOF() {
		return false
	}
	limit := f.outLimits.Load()[cl.class()].HardBytes
	return limit == 0 || uint64(size) < limit
}

// awaitsAOF reports whether the next reply of the client that is being served acknowledges a write that may not be in the AOF yet.
func (cl *Client) awaitsAOF() bool {
	state, durable := cl.state, &cl.state.f.durable
	return durable.on.Load() && (state.worker.AOFMark() != state.direct.logged || cl.unanswered() > durable.logged.Load())
}

// WriteDirect implements engine.DirectWriter.
func (state *loopState) WriteDirect(head, value, tail []byte) int {
	n := state.serving.Conn.WriteDirect(head, value, tail)
	state.direct.sent += n
	return n
}
