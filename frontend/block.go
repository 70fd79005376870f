package frontend

import (
	"container/heap"
	"time"

	"kvorum/command"
	"kvorum/engine"
	"kvorum/netloop"
	"kvorum/resp"
)

// Clients whose request waits for keys. The engine knows which client waits for which key. The
// loop of a waiting client pauses its connection and ends the wait at its deadline.

// errUnblocked is the reply to a client whose wait was ended by CLIENT UNBLOCK ... ERROR.
const errUnblocked = "-UNBLOCKED client unblocked via CLIENT UNBLOCK"

// deadlines is a heap of the clients of a loop that wait until a certain time, the earliest time
// first. A client leaves the heap when its wait ends.
type deadlines []*Client

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d[i].Wait.NextMs() < d[j].Wait.NextMs() }
func (d deadlines) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].deadlineIndex, d[j].deadlineIndex = int32(i), int32(j)
}
func (d *deadlines) Push(x any) {
	cl := x.(*Client)
	cl.deadlineIndex = int32(len(*d))
	*d = append(*d, cl)
}
func (d *deadlines) Pop() any {
	last := len(*d) - 1
	x := (*d)[last]
	x.deadlineIndex = -1
	(*d)[last] = nil
	*d = (*d)[:last]
	return x
}

// NoteWaiting adds n, which may be negative, to the number of waiting clients, for commands that
// wait on a goroutine of their own. Any goroutine.
func (f *Frontend) NoteWaiting(n int64) { f.blocked.Add(n) }

// beginWait pauses a client whose request has to wait. On its loop.
func (state *loopState) beginWait(cl *Client) {
	f := state.f
	cl.Conn.Pause()
	f.blocked.Add(1)
	if cl.Session.Acks != nil {
		f.replicas.AwaitAcks(cl)
	}
	if cl.Session.Wait.NextMs() > 0 {
		heap.Push(&state.deadlines, cl)
		f.timed.Add(1)
	}
}

// Deliver sends the reply to a client whose wait for a key has ended. On any goroutine, perhaps
// under locks.
func (f *Frontend) Deliver(w *command.Waiter, reply []byte) {
	c, ok := w.Sess.Peer.(*netloop.Conn)
	if !ok {
		return
	}
	cl := c.Data.(*Client)
	c.Loop().Post(func() {
		if !cl.closed && cl.Session.Wait == w {
			if cl.Flags&command.Subscribed != 0 {
				cl.state.inbox.Flush() // the event about a key comes before the reply that shows it
			}
			cl.ShowsMessages = true // the command that has served the client may still run
			cl.finishWait(reply, true)
		}
	})
}

// finishWait replies to a client whose wait is over, and serves it again. served is false after a timeout. On its loop.
func (cl *Client) finishWait(reply []byte, served bool) {
	showsWrite := wroteLast(cl.Session) || served && cl.LastCmd.Flags&command.ReadOnly != 0 // not WAIT, nor an XREAD without entries
	cl.removeWait()
	cl.LastSeen = cl.state.f.Clock.NowMs()
	pieces := [][]byte{reply}
	cl.state.worker.Finish(cl.Session, 0, pieces)
	if cl.Muted() {
		cl.omitReply(showsWrite)
	} else {
		cl.replyLate(pieces, showsWrite)
	}
	cl.Answered()
	cl.continueReading()
}

// removeWait updates the counts and lists of waiting clients when a wait is over. On the client's
// loop.
func (cl *Client) removeWait() {
	f := cl.state.f
	state := cl.state
	f.blocked.Add(-1)
	if cl.Session.Wait.NextMs() > 0 && cl.deadlineIndex >= 0 {
		heap.Remove(&state.deadlines, int(cl.deadlineIndex))
		f.timed.Add(-1)
	}
	if w := cl.Session.Wait; w.TimeoutReply != nil {
		f.replicas.ForgetAcks(w)
	}
	state.worker.Released(cl.Session)
}

// abandonWait ends the wait of a client that has disconnected. On its loop.
func (cl *Client) abandonWait() {
	cl.Session.Wait.GiveUp() // an element that the client was given at this moment is lost, as in Redis
	cl.removeWait()
}

// sleepMaxMs keeps the time until a deadline within the range of a Duration.
const sleepMaxMs = 1 << 40

// expireWaits replies to the clients of a loop whose deadline has passed. It returns the time
// until the next deadline, at most wait; a negative wait means no limit.
func (state *loopState) expireWaits(wait time.Duration) time.Duration {
	now := state.f.Clock.NowMs()
	for len(state.deadlines) > 0 {
		cl := state.deadlines[0]
		if left := cl.Wait.NextMs() - now; left > 0 {
			if next := time.Duration(min(left, sleepMaxMs)) * time.Millisecond; wait < 0 || next < wait {
				return next
			}
			return wait
		}
		if until := cl.Wait.UntilMs; until == 0 || until > now {
			state.serveAgain(cl, now)
			continue
		}
		heap.Pop(&state.deadlines)
		state.f.timed.Add(-1)
		cl.unblock(false) // no effect if the client was served at this moment: its reply is on the way
	}
	return wait
}

// serveAgain tries to serve a client whose Wait.AgainMs has come. A reply is delivered as any other.
func (state *loopState) serveAgain(cl *Client, nowMs int64) {
	if state.suspended == nil {
		state.worker.ServeAgain(cl.Wait)
	} else {
		engine.PutOff(cl.Wait, nowMs)
	}
	cl.Wait.AgainMs = max(cl.Wait.AgainMs, nowMs+1)
	heap.Fix(&state.deadlines, int(cl.deadlineIndex))
}

// unblock ends a client's wait with the reply for a timeout, or with an error. It reports whether
// the client was waiting. On its loop.
func (cl *Client) unblock(asError bool) bool {
	if asError {
		return cl.unblockWith(errUnblocked)
	}
	return cl.unblockWith("")
}

// unblockWith ends a client's wait with an error of the given text, or with the reply for a
// timeout if text is empty. It reports whether the client was waiting. On its loop.
func (cl *Client) unblockWith(text string) bool {
	w := cl.Session.Wait
	if w == nil || !w.GiveUp() {
		return false
	}
	out := resp.Writer{Proto: cl.Proto}
	switch {
	case text != "":
		cl.Ran, cl.ReadKeys = 0, nil // the error shows no data
		out.Err(text)
	case w.TimeoutReply != nil:
		w.TimeoutReply(&out)
	default:
		out.NullArray()
	}
	cl.finishWait(out.B, false)
	return true
}

// errDemoted is the reply to waiting clients when the server becomes a replica.
const errDemoted = "-UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"

// UnblockAll ends the waits and the connections of all waiting clients: a replica will not have
// the data that they wait for. Not to be called on a loop.
func (f *Frontend) UnblockAll() {
	for _, state := range f.loops {
		state.run(func() {
			for _, cl := range state.sessions {
				if cl.unblockWith(errDemoted) {
					cl.closeWhenSettled()
				}
			}
		})
	}
}

// UnblockSome ends the wait of the clients for which errorFor returns an error. It calls errorFor on the
// client's loop.
func (f *Frontend) UnblockSome(errorFor func(s *command.Session, w *command.Waiter) (text string)) {
	for _, state := range f.loops {
		state.run(func() {
			for _, cl := range state.sessions {
				if cl.Flags&command.Blocked == 0 || cl.Wait == nil {
					continue
				}
				if text := errorFor(cl.Session, cl.Wait); text != "" {
					cl.unblockWith(text)
				}
			}
		})
	}
}

// Unblock implements command.ClientHost.
func (f *Frontend) Unblock(sess *command.Session, asError bool) bool {
	c, ok := sess.Peer.(*netloop.Conn)
	return ok && c.Data.(*Client).unblock(asError)
}
