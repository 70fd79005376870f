package frontend

import (
	"math"
	"slices"
	"sync/atomic"

	"kvorum/command"
	"kvorum/netloop"
)

// With an append-only log the reply to a command that changed something is held until the change is in the log: written,
// and with "appendfsync always" on the disk. At the end of its round the loop usually writes the log itself, and sends
// the replies (persist/logturn.go). If that takes long, other clients are served meanwhile.
//
//	Serve ─► reply, number of the newest effect ─► logged up to it? ─► socket
//	                                                no │
//	                        client.held, loopState.holders ◄─ release, after a write or sync
//
// COMPAT: aof-always: reads do not wait for the log, and a disk that fails does not end the
// server.
//
// H1: what a connection gets stays in order: replies, messages and invalidations that follow a held reply are held too.
// H2: after each write, every loop checks all its held replies again.

// holdState tells which replies must wait for the log.
type holdState struct {
	on     atomic.Bool                                  // replies to commands that changed something are held
	logged atomic.Uint64                                // effects up to this number are in the log
	held   atomic.Pointer[func(mayWrite, allWait bool)] // the argument of HoldReplies
}

// tell tells the owner of the log that replies are held.
func (d *holdState) tell(mayWrite, allWait bool) {
	if held := d.held.Load(); held != nil {
		(*held)(mayWrite, allWait)
	}
}

// holders are the clients of a loop with held replies. Other goroutines may only read waiting.
type holders struct {
	list    []*Client
	ended   int                  // clients in list whose connections have ended
	waiting atomic.Bool          // list is not empty
	wake    func()               // releaseHeld of the loop; this and the following functions are made once, since a new function for each round would allocate
	log     func() (work func()) // logHeld of the loop
	some    func()               // lets the log be written while other clients of the loop do not wait for it
	all     func()               // lets the log be written, and synced, while all clients of the loop wait for it
}

// initHolders makes the functions of state.holders.
func (state *loopState) initHolders() {
	h, durable := &state.holders, &state.f.durable
	h.wake, h.log = state.releaseHeld, state.logHeld
	h.some, h.all = func() { durable.tell(true, false) }, func() { durable.tell(true, true) }
}

// held are the replies of one client that wait for the log, and messages behind them.
type held struct {
	replies []byte   // the oldest replies, copied to one buffer
	long    [][]byte // the replies behind them, from the first long piece on; long pieces are not copied
	size    int      // bytes of replies and long
	number  uint64   // effect that must be in the log before the replies are sent
	listed  bool     // the client is in holders.list
}

// add adds a reply. A long reply that nobody else uses (owned) is kept without a copy.
func (h *held) add(reply []byte, owned bool) {
	h.size += len(reply)
	owned = owned && len(reply) > heldLong
	switch {
	case owned:
		h.long = append(h.long, reply)
	case len(h.long) > 0:
		h.long = append(h.long, append([]byte(nil), reply...))
	default:
		h.replies = append(h.replies, reply...)
	}
}

// heldLong is the size in bytes from which on a held reply is not copied.
const heldLong = 16 << 10

// hold holds the replies that a batch of requests has appended to the loop's output, beginning at
// byte from, if the batch changed something that is not in the log yet. before is the number of
// the worker's newest logged effect before the batch. It reports whether the replies are held. On the
// client's loop.
func (cl *Client) hold(from int, before uint64) bool {
	f := cl.state.f
	l, state := cl.state.loop, cl.state
	number := state.worker.LastLogged()
	if number == before {
		number = 0
	}
	if number <= f.durable.logged.Load() && cl.held.size == 0 || len(l.Out) == from {
		return false
	}
	state.addHeld(cl, l.Out[from:], false, number)
	l.Out = l.Out[:from]
	return true
}

// addHeld holds replies of a client until the effect with the given number is in the log. owned
// means that nobody else uses the memory of replies. On the loop.
func (state *loopState) addHeld(cl *Client, replies []byte, owned bool, number uint64) {
	f := state.f
	cl.held.add(replies, owned)
	cl.held.number = max(cl.held.number, number)
	isNew := !cl.held.listed
	if isNew {
		cl.held.listed = true
		state.holders.list = append(state.holders.list, cl)
		state.holders.waiting.Store(true)
	}
	if netloop.Blocks {
		state.loop.Blocking = state.holders.log
	} else {
		f.durable.tell(false, state.allWait())
	}
	if !isNew {
		return
	}
	if cl.held.number <= f.durable.logged.Load() || !f.durable.on.Load() {
		// The write ended before it could see that the list is not empty, so nobody else would
		// send the replies.
		cl.Conn.Loop().Post(state.holders.wake)
	}
}

// sendReply sends a reply that was not made by Serve, or holds it. wrote means that its command
// may have changed something. On the client's loop.
func (cl *Client) sendReply(reply []byte, wrote bool) {
	f := cl.state.f
	if !f.durable.on.Load() && cl.held.size == 0 {
		cl.give(reply)
		return
	}
	number := uint64(0)
	if wrote && f.durable.on.Load() {
		number = f.eng.Feed.Taken()
	}
	if number <= f.durable.logged.Load() && cl.held.size == 0 {
		cl.give(reply)
		return
	}
	cl.state.addHeld(cl, reply, true, number)
}

// holdMessage holds b, which is no reply, if the client has held replies: it may be the invalidation of a key whose old
// value is in one of them. It reports whether b is held. On the client's loop.
func (cl *Client) holdMessage(b []byte) bool {
	if cl.held.size == 0 {
		return false
	}
	cl.held.add(b, false)
	cl.checkOutput(cl.Conn.PendingOut() + cl.held.size)
	return true
}

// continueReading serves the client's next requests, now or when its held replies have been sent.
// On its loop.
func (cl *Client) continueReading() {
	if cl.held.size > 0 {
		cl.Conn.Park()
		return
	}
	cl.Conn.Resume()
}

// wroteLast reports whether the last command of a session may have changed something.
func wroteLast(sess *command.Session) bool {
	return sess.LastCmd != nil && (sess.LastCmd.Flags&command.Write != 0 || sess.LastCmd.Mode == command.Transaction)
}

// heldKept is the largest buffer of held replies that the client keeps for the next ones. Measured with 256 clients: a
// queue and new memory for each reply cost a twentieth of the throughput.
const heldKept = 256

// releaseHeld sends the replies of the loop's clients that need not be held any more. On the
// loop.
func (state *loopState) releaseHeld() {
	f := state.f
	if state.worker.Broadcasts() {
		state.worker.Broadcast() // clients that track keys are told before the replies are sent
	}
	logged := f.durable.logged.Load()
	if !f.durable.on.Load() {
		logged = math.MaxUint64
	}
	state.holders.list = slices.DeleteFunc(state.holders.list, func(cl *Client) bool {
		if !cl.closed && cl.held.number > logged {
			return false
		}
		waited := cl.held
		replies := waited.replies
		cl.held = held{}
		if !cl.closed {
			cl.sendHeld(&waited)
		}
		if cap(replies) <= heldKept && cl.held.replies == nil {
			cl.held.replies = replies[:0]
		}
		return true
	})
	state.holders.ended = 0
	state.holders.waiting.Store(len(state.holders.list) > 0)
	if len(state.holders.list) > 0 && f.durable.logged.Load() > logged {
		state.holders.wake() // a write that ended meanwhile may not have seen waiting
	}
}

// sendHeld sends the replies that a client has waited for. On its loop.
func (cl *Client) sendHeld(waited *held) {
	cl.checkOutput(cl.Conn.PendingOut() + waited.size)
	if cap(waited.replies) <= heldKept && !cl.recovers() {
		cl.Conn.Reply(waited.replies)
	} else {
		cl.give(waited.replies)
	}
	for _, piece := range waited.long {
		cl.give(piece)
	}
	switch {
	case cl.Task != nil || cl.Flags&(command.Blocked|command.Postponed|command.Suspended) != 0:
		// The client still waits for something else.
	case cl.Flags&command.CloseAfterReply != 0:
		cl.Conn.CloseAfterWrite()
	default:
		cl.Conn.Resume()
	}
}

// dropHeld drops the held replies of a client whose connection has ended. On its loop.
func (cl *Client) dropHeld() {
	if cl.held.listed {
		cl.held = held{listed: true} // releaseHeld takes the client from the list
		cl.state.holders.ended++
	}
}

// allWait reports whether all clients of the loop wait for the log. On the loop.
func (state *loopState) allWait() bool {
	h := &state.holders
	return len(h.list)-h.ended == state.loop.Len()
}

// logHeld returns a function that lets the log be written on the loop's goroutine. It is called at the
// end of a round (Loop.Blocking).
func (state *loopState) logHeld() (work func()) {
	if state.allWait() {
		return state.holders.all
	}
	return state.holders.some
}

// HoldReplies holds replies to commands that change something until the change is in the log. It
// calls held when a loop has held replies: mayWrite says that held may write the log on the loop's goroutine; allWait,
// that it may also wait for the disk, because all clients of the loop do. If held is nil all replies are sent at once.
// Any goroutine.
func (f *Frontend) HoldReplies(held func(mayWrite, allWait bool)) {
	on := held != nil
	if on {
		f.durable.held.Store(&held)
	} else {
		f.durable.held.Store(nil)
	}
	if f.durable.on.Swap(on) && !on {
		f.wakeHolders()
	}
}

// RelieveLoops lets other goroutines run the event loops that are writing the log, so that other
// clients are served. Any goroutine.
func (f *Frontend) RelieveLoops() {
	for _, l := range f.net.Loops() {
		l.Relieve()
	}
}

// LoopCount returns the number of event loops.
func (f *Frontend) LoopCount() int { return len(f.net.Loops()) }

// ReleaseReplies sends the held replies whose effects have numbers up to the given one: these
// effects are in the log. One goroutine at a time.
func (f *Frontend) ReleaseReplies(number uint64) {
	if number > f.durable.logged.Load() {
		f.durable.logged.Store(number)
		f.wakeHolders()
	}
}

// DropReplies ends the connections of the clients with held replies, and sends none of these replies: the changes are
// in memory, and nobody knows whether the log will ever have them. An error would say that nothing was changed. Any
// goroutine.
func (f *Frontend) DropReplies() {
	for _, state := range f.loops {
		if !state.holders.waiting.Load() {
			continue
		}
		state.loop.Post(func() {
			state.releaseHeld() // sends the replies whose changes the log has got meanwhile
			list := state.holders.list
			if len(list) == 0 {
				return
			}
			f.Log.Warningf("The append-only log does not take the changes of %d clients. Their connections end without a reply.", len(list))
			for _, cl := range list {
				cl.held, cl.closedByServer = held{}, true
				cl.Conn.CloseAfterWrite()
			}
			state.holders.list = nil
			state.holders.waiting.Store(false)
		})
	}
}

// wakeHolders lets all loops check their held replies. Any goroutine.
func (f *Frontend) wakeHolders() {
	for _, state := range f.loops {
		if state.holders.waiting.Load() {
			state.loop.Post(state.holders.wake)
		}
	}
}
