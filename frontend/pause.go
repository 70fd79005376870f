package frontend

import (
	"math"
	"time"

	"kvorum/command"
)

// PauseClients implements command.ClientHost.
func (f *Frontend) PauseClients(all bool, ms int64) {
	f.eng.Settled(func() {
		now, until := f.Clock.NowMs(), int64(0)
		if ms > 0 {
			until = now + min(ms, math.MaxInt64-now)
		}
		f.eng.Pause(all, until, now)
	})
}

// UnpauseClients implements command.ClientHost.
func (f *Frontend) UnpauseClients() {
	f.eng.Unpause()
	f.ResumeAll()
}

// ResumeAll lets all clients that CLIENT PAUSE keeps waiting try again.
func (f *Frontend) ResumeAll() {
	for _, state := range f.loops {
		state.loop.Post(state.resumePostponed)
	}
}

// postpone lets a client wait whose next request is forbidden by CLIENT PAUSE. Its input is kept
// and served again when the pause is over.
func (state *loopState) postpone(cl *Client) {
	if cl.Import != nil {
		cl.Conn.Park() // the source sends keys as fast as they are read, and buffered input counts towards maxmemory
	} else {
		cl.Conn.Pause()
	}
	state.postponed = append(state.postponed, cl)
	state.f.blocked.Add(1)
}

// resumePostponed lets all postponed clients of a loop try again, in the order in which they were
// postponed.
func (state *loopState) resumePostponed() {
	list := state.postponed
	state.postponed = nil
	for _, cl := range list {
		state.f.blocked.Add(-1)
		cl.Flags &^= command.Postponed
		cl.Conn.Resume()
	}
}

// dropPostponed removes a client that has disconnected from the list of postponed clients.
func (state *loopState) dropPostponed(cl *Client) {
	for i, have := range state.postponed {
		if have == cl {
			state.postponed = append(state.postponed[:i], state.postponed[i+1:]...)
			state.f.blocked.Add(-1)
			return
		}
	}
}

// pauseTick resumes the postponed clients of a loop when the pause has ended by itself. It
// returns the time until the end of the pause, at most wait; a negative wait means no limit.
func (state *loopState) pauseTick(wait time.Duration) time.Duration {
	f := state.f
	left := f.eng.PauseLeftMs(f.Clock.NowMs())
	if left == 0 {
		if f.eng.Frozen() {
			return wait // the end of the freeze resumes the clients
		}
		state.resumePostponed()
		return 0
	}
	if d := time.Duration(left) * time.Millisecond; left < int64(time.Hour/time.Millisecond) && (wait < 0 || d < wait) {
		return d
	}
	return wait
}
