package frontend

import (
	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/engine"
	"kvorum/netloop"
)

// Serve executes the requests that have arrived, in steps that follow one another here. Where the place of a step matters,
// the reason stands beside it. What belongs to each single command happens inside of the step execute: engine/execute.go and
// engine/call.go have the order of permissions, locks, keys that clients cache, MONITOR, latency and slow log.
func (h handler) Serve(l *netloop.Loop, c *netloop.Conn, in []byte) (consumed, need int) {
	cl, ok := c.Data.(*Client)
	if !ok {
		if h.f.ownedByProxy(c) {
			return h.f.proxy.Serve(l, c, in)
		}
		return serveOutgoing(c, in)
	}
	state := cl.state
	if cl.closeOverMemory() { // first: a client over its limit must not get a large request executed
		return len(in), 0
	}
	if cl.Dialogue != nil || in[0] == tlsRecord && cl.beginsTLS(in) {
		return h.f.hearOther(cl, in), 0
	}
	var run directRun // the requests that the engine gets of a client of the plain port
	whole := len(in)
	if cl.local != nil {
		var waits bool
		if run, waits = cl.direct(in); waits {
			return 0, 0
		} else if run.requests == 0 {
			return cl.route(in)
		}
		in = in[:run.bytes]
	}
	replica := cl.Flags&command.Replica != 0
	if replica {
		h.f.replicas.Heard(cl, in)
	}
	if need = cl.putOff(len(in)); need != 0 {
		return 0, need
	}

	from, commands, logged := len(l.Out), cl.Commands, state.worker.AOFMark()
	state.beginBatch(cl, logged)
	consumed, need = state.execute(cl, in)
	held := false
	if cl.local != nil {
		held = cl.ran(run, int(cl.Commands-commands), in[:consumed], from)
		if consumed < whole {
			need = engine.More
		}
	}

	l.ReplyAfterFlush = state.worker.Broadcasts() // clients that track key prefixes are told before this client gets its reply
	if replica && (len(l.Out) > from || cl.Task != nil) {
		h.f.replicas.Answered(cl, l.Out[from:])
		l.Out = l.Out[:from] // replicas expect no replies, so no later step is for them
		return len(in), 0
	}
	state.countServed(cl, cl.Commands-commands, consumed, state.direct.sent+len(l.Out)-from)
	if len(l.Out) > replyFree {
		cl.checkOutput(c.PendingOut()) // before replies are held, as PendingOut does not count held ones
	}
	if h.f.eng.Bus.Clients() > 0 && cl.publishes() || h.f.eng.Tracking.Any() {
		cl.throttlePublish(consumed)
	}
	if cl.Misdirected != 0 {
		cl.dismissIfMisdirected()
	}
	mayHold := h.f.durable.on.Load() || cl.held.size > 0 || h.f.commits.on()
	if mayHold && !held {
		onlyBegun := cl.Task != nil && cl.Commands == commands+1
		held = cl.hold(from, consumed > 0 && !onlyBegun, logged) || cl.held.awaitsReplies()
		cl.noteStreaming(held && (len(in) >= streamingMin || consumed < len(in) && need != engine.More))
	}
	waits := held && !cl.goesOnHeld()
	if waits || cl.Task != nil || cl.Flags&(command.Suspended|command.Postponed|command.Blocked|command.CloseAfterReply) != 0 {
		if !h.halt(cl, held) { // last: the reply to the request that waits comes behind all these
			return whole, 0
		}
		return consumed, 0
	}
	if need == engine.More {
		need = netloop.Again
	}
	return consumed, need
}

// serveOutgoing serves a connection without a session. If it gets one, as after a probation, that serves the rest of the input.
func serveOutgoing(c *netloop.Conn, in []byte) (consumed, need int) {
	consumed = c.Data.(Outgoing).Heard(in)
	if _, hasSession := c.Data.(*Client); hasSession {
		need = netloop.Again
	}
	return consumed, need
}

// beginBatch resets what tells afterwards for what the replies to a client's requests must wait.
func (state *loopState) beginBatch(cl *Client, logged engine.AOFMark) {
	cl.Ran, cl.ReadKeys = 0, cl.ReadKeys[:0]
	cl.HasHeld = cl.held.size > 0 || cl.mutedWrite
	cl.Flags &^= command.TakesForMaster
	if state.f.takesForMaster(cl.ID) {
		cl.Flags |= command.TakesForMaster
	}
	state.direct = directReplies{logged: logged}
	if !cl.mutedWrite {
		cl.generation = state.f.commits.generation.Load()
	}
}

// closeOverMemory updates the memory of a client if there is a limit, and closes the client if it exceeds maxmemory-clients
// alone. It reports whether it has closed the client.
func (cl *Client) closeOverMemory() bool {
	f := cl.state.f
	if f.Memory.limit.Load() != 0 && cl.overMemory() {
		return true
	}
	if cl.local != nil && cl.queuesTooMuch() {
		return true
	}
	if cl.Conn.PendingOut() > replyFree && f.eng.Settings().Memory.Max > 0 { // maxmemory counts the memory of clients too
		cl.state.noteMemory(cl, cl.footprint())
	}
	return false
}

// putOff returns until when size bytes of a client's requests have to wait: netloop.Later or netloop.Again. If they need not, it delivers
// the messages that come before their replies, and returns 0.
func (cl *Client) putOff(size int) (need int) {
	if cl.Flags&command.CloseAfterReply != 0 && cl.held.size > 0 { // parkAtEnd has given up a postponed request
		cl.Conn.Park() // sendHeld closes the connection
		return netloop.Again
	}
	if cl.readsSlowly() {
		return netloop.Later
	}
	if cl.state.hasMessages() && !cl.deliverBefore(size) {
		return netloop.Again
	}
	return 0
}

// readsSlowly reports whether a client's requests have to wait, because much output still waits for the client.
//
// COMPAT: slow-readers: requests wait while their client does not take the replies to earlier ones.
func (cl *Client) readsSlowly() bool {
	return cl.Conn.Full() && cl.Flags&(command.Replica|command.GetsPushes|command.Monitor) == 0
}

// execute has the engine execute requests of a client, and appends the replies to the loop's output. A Task that takes only a
// moment runs at once, so that its reply goes the way of all others.
func (state *loopState) execute(cl *Client, in []byte) (consumed, need int) {
	l := state.loop
	state.serving = cl
	cl.beginSlice()
	cl.throttle()
	consumed, need, l.Out = state.worker.Serve(cl.Session, in, l.Out)
	cl.endBatch()
	if need == engine.More && state.worker.OutOfTime() {
		cl.endSlice()
	}
	if cl.Task != nil && cl.taskIsBrief() {
		state.publish(l) // INFO shows what this loop has done so far
		cl.Unfinished.Brief = true
		l.Out = state.worker.RunTask(cl.Session, l.Out)
		if cl.Task == nil {
			cl.Answered()
			if consumed < len(in) {
				need = engine.More
			}
		}
	}
	state.serving = nil
	return consumed, need
}

// endSlice leaves the rest of an expensive pipeline to a later round. It runs even if the client closes without reading.
func (cl *Client) endSlice() {
	cl.Conn.ServeAll()
	cl.sliced = true
	cl.slicedUsec -= uint32(cl.state.loop.Now / clock.NsPerUs) // wraps around until beginSlice
}

// beginSlice updates how long the requests have waited in earlier rounds, for the slow log.
func (cl *Client) beginSlice() {
	if !cl.sliced {
		cl.slicedUsec = 0
		return
	}
	cl.sliced = false
	cl.slicedUsec += uint32(cl.state.loop.Now / clock.NsPerUs)
}

// countServed counts executed commands, the bytes of their requests and those of their replies.
func (state *loopState) countServed(cl *Client, commands uint64, in, out int) {
	cl.NetOut += uint64(out)
	cl.noteReplies(out)
	state.counts.add(commands, uint64(in), uint64(out))
}

// halt stops serving a client whose last request has not got its reply, or which is about to be closed. held tells that
// replies wait for the AOF. halt returns false if the connection ends, so that the client's further input does not count.
func (h handler) halt(cl *Client, held bool) (goesOn bool) {
	switch state := cl.state; {
	case cl.Task != nil:
		h.start(state.loop, cl)
	case cl.Flags&command.Suspended != 0:
		state.suspend(cl)
	case cl.Flags&command.Postponed != 0 && cl.PinWait != nil:
		cl.Conn.Park() // wake resumes it; the request is served even if the client has disconnected by then
	case cl.Flags&command.Paced != 0:
		state.enqueuePaced(cl)
	case cl.Flags&command.Postponed != 0 && h.f.eng.AwaitsKill(cl.Session):
		cl.Conn.Park() // the Task of CLIENT KILL closes it
	case cl.Flags&command.Postponed != 0:
		state.postpone(cl)
	case cl.Flags&command.Blocked != 0:
		state.beginWait(cl)
	case held:
		cl.Conn.Park() // sendHeld resumes or closes the connection
	default:
		cl.Conn.CloseAfterWrite()
		return false
	}
	return true
}

// replyLate sends a reply, in pieces, to a client that has waited for it. The reply takes the same steps as one in Serve. wrote
// means that its command may have changed something. On the client's loop.
func (cl *Client) replyLate(pieces [][]byte, wrote bool) {
	size := sizeOf(pieces)
	cl.state.countServed(cl, 0, 0, size)
	cl.checkOutput(cl.Conn.PendingOut() + size)
	cl.sendReply(pieces, size, wrote)
}

// sizeOf returns the bytes of all pieces.
func sizeOf(pieces [][]byte) (size int) {
	for _, piece := range pieces {
		size += len(piece)
	}
	return size
}
