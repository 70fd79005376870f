package frontend

import (
	"math"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/netloop"
	"kvorum/resp"
)

// wake is a hook of the engine: the request of a session waited for keys that a long command was
// using, and can be served now. On any goroutine.
func (f *Frontend) wake(sess *command.Session) {
	c, ok := sess.Peer.(*netloop.Conn)
	if !ok {
		return
	}
	cl := c.Data.(*Client)
	c.Loop().Post(func() {
		if !cl.closed && cl.PinWait != nil && cl.Flags&command.Postponed != 0 {
			cl.Flags &^= command.Postponed
			c.Resume()
		}
	})
}

// hasten is a hook of the engine: the workers of all loops have background work that should not
// wait for its usual time. On any goroutine.
func (f *Frontend) hasten() {
	for _, state := range f.loops {
		state.loop.Post(state.worker.Hasten)
	}
}

// lendInput is a hook of the loop's worker: the running request of a client goes on elsewhere, and uses its
// input until it ends.
func (state *loopState) lendInput() bool {
	return state.serving != nil && state.serving.Conn.LendInput()
}

// taskIsBrief reports whether the loop may run the client's Task at once. If the client also gets
// messages, or no replies, the Task takes the usual way, which takes care of both.
func (cl *Client) taskIsBrief() bool {
	u := cl.Unfinished
	return u != nil && u.BriefTask && cl.Flags&(command.GetsPushes|command.Monitor|command.ReplyOff|command.ReplySkip) == 0
}

// start runs the rest of a long command on a goroutine of its own, or has a connection of the loop carry it. The
// client waits; its loop serves other clients.
func (h handler) start(l *netloop.Loop, cl *Client) {
	task, proto, class := cl.Task, cl.Proto, cl.class()
	if u := cl.Unfinished; u != nil {
		cl.waitUsec = int32(min(waitUsec(cl.Conn, h.f.Clock.TicksToNs(u.Ticks)/clock.NsPerUs), math.MaxInt32))
	}
	if cl.Dialogue == nil {
		cl.Conn.Park()
	}
	if u := cl.Unfinished; u != nil && u.Near != nil {
		h.carry(l, cl)
		return
	}
	ahead := cl.sendsAhead()
	h.f.tasks.Add(1)
	go h.f.Guard(nil, func() {
		defer h.f.tasks.Done()
		w := resp.Writer{Proto: proto, InPieces: true, Grown: func(size int) bool { return cl.replyGrown(class, size) }}
		if ahead {
			w.Ahead = func(whole int) func([][]byte) <-chan bool { return cl.sender(class, whole) }
		}
		begin := h.f.Clock.MonoNs()
		task(&w)
		took := max(h.f.Clock.MonoNs()-begin-w.WaitedNs, 0)
		unwanted, pieces := w.Unwanted(), w.Take()
		l.Post(func() {
			cl.replyDone()
			if unwanted && !cl.closed && !cl.Conn.Closing() {
				cl.CloseOverLimit()
			}
			h.finish(l, cl, pieces, took)
		})
	})
}

// carry runs the rest of a command that only waits for a connection of the loop.
func (h handler) carry(l *netloop.Loop, cl *Client) {
	task, u, begin := cl.Task, cl.Unfinished, h.f.Clock.MonoNs()
	u.Near.Carry(func() {
		w := resp.Writer{Proto: cl.Proto, InPieces: true}
		task(&w)
		if u.Repeat {
			u.Repeat = false
			h.start(l, cl)
			return
		}
		h.finish(l, cl, w.Take(), h.f.Clock.MonoNs()-begin)
	})
}

// finish sends the reply of a long command and serves its client again.
func (h handler) finish(l *netloop.Loop, cl *Client, pieces [][]byte, tookNs int64) {
	cl.Task, cl.Abandon = nil, nil
	wrote := wroteLast(cl.Session)
	if u := cl.Unfinished; u != nil && u.ShowsNoData {
		cl.Ran, cl.ReadKeys = 0, nil
	}
	if cl.local != nil {
		cl.recoverLate(pieces)
	}
	l.User.(*loopState).worker.Finish(cl.Session, tookNs, pieces)
	cl.Conn.ReturnInput()
	cl.waitUsec = -1
	if cl.closed {
		return
	}
	if cl.Muted() {
		cl.omitReply(wrote)
	} else {
		cl.replyLate(pieces, wrote)
	}
	cl.midReply = false
	if len(cl.Pushes) > 0 {
		l.User.(*loopState).sendPushes(cl)
	}
	cl.Answered()
	if cl.Flags&command.Monitor != 0 {
		h.f.monitors.deliverLate(cl)
	}
	if cl.Flags&command.CloseAfterReply != 0 && cl.held.size == 0 {
		cl.Conn.CloseAfterWrite()
		return
	}
	cl.continueReading()
}
