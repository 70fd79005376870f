package frontend

import (
	"time"

	"kvorum/base/logx"
	"kvorum/base/quote"
	"kvorum/command"
	"kvorum/netloop"
)

// handler implements netloop.Handler: it connects the event loops with the engine.
type handler struct{ f *Frontend }

// Open gives a new connection a session, or refuses it.
func (h handler) Open(l *netloop.Loop, c *netloop.Conn) bool {
	f := h.f
	if out, ok := c.Data.(Outgoing); ok {
		out.Opened(c)
		return true
	}
	if prepare, ok := c.Data.(relayedClient); ok {
		f.clients.Add(1)
		prepare(l.User.(*loopState).openSession(c).Session)
		return true
	}
	if f.ownedByProxy(c) {
		return f.proxy.Open(l, c)
	}
	if f.Log.Enabled(logx.LevelVerbose) {
		f.logAccepted(c)
	}
	if refusal := f.proxyRefusal(c); refusal != "" {
		l.Out = append(l.Out, refusal...)
		return false
	}
	state := l.User.(*loopState)
	refusal := f.admit(c)
	switch {
	case refusal == "":
		state.openSession(c)
	case refusal == errMaxClients && f.mayBeServer(c):
		state.beginProbation(c)
	default:
		l.Out = append(l.Out, refusal...)
		f.stats.rejected.Add(1)
		return false
	}
	return true
}

// openSession makes the Client of a connection that is counted already. On the loop.
func (state *loopState) openSession(c *netloop.Conn) *Client {
	f := state.f
	f.stats.accepted.Add(1)
	cl := &Client{Session: f.eng.NewSession(c), Conn: c, state: state, waitUsec: -1}
	_, plain := c.Data.(plainPort)
	c.Data = cl
	if plain {
		cl.local = f.proxy.Welcome(c)
	}
	cl.ReplyCapacity, cl.peakSince = replyCapacityMax, cl.Created
	cl.Inbox = state.inbox
	if c.Encrypted() {
		cl.Flags |= command.OverTLS
		cl.authenticateByCertificate()
	}
	state.sessions[cl.ID] = cl
	state.roster.add(cl)
	state.noteMemory(cl, cl.footprint())
	return cl
}

// Closed releases what the Frontend knows of a connection that has ended.
func (h handler) Closed(l *netloop.Loop, c *netloop.Conn) {
	cl, ok := c.Data.(*Client)
	switch {
	case !ok && h.f.ownedByProxy(c):
		h.f.proxy.Closed(l, c)
		return
	case !ok:
		c.Data.(Outgoing).Ended()
		return
	case cl.local != nil:
		cl.local.Closed()
	}
	cl.closed = true
	cl.gone.Store(true)
	if !cl.closedByServer && cl.Flags&command.CloseAfterReply == 0 && h.f.Log.Enabled(logx.LevelVerbose) {
		cl.logLeft()
	}
	state := l.User.(*loopState)
	delete(state.sessions, cl.ID)
	state.roster.remove(cl)
	state.noteMemory(cl, footprint{})
	if cl.Flags&command.Postponed != 0 && cl.PinWait == nil {
		state.dropPostponed(cl)
	}
	if cl.Flags&command.Blocked != 0 {
		cl.abandonWait()
	}
	if cl.Flags&command.Monitor != 0 {
		h.f.StopMonitor(cl.Session)
	}
	if cl.Flags&command.Replica != 0 {
		h.f.replicas.Gone(cl)
	}
	cl.dropHeld()
	h.f.clients.Add(-1)
	if cl.reservedFor != callerUnknown {
		h.f.Reserve.release(cl.reservedFor)
	}
	if cl != state.suspended { // the end of its script ends the session
		state.worker.EndSession(cl.Session)
	}
}

// parkAtEnd implements netloop.Config.ParkAtEnd. A client that has ended its stream may only have shut down its sending side, so it still
// gets the held replies to its earlier requests. But if it is blocked it must not be given an element, and a postponed request is dropped.
func parkAtEnd(c *netloop.Conn) bool {
	cl, ok := c.Data.(*Client)
	if !ok {
		return false
	}
	if cl.Flags&command.Blocked != 0 && cl.held.awaitsReplies() {
		cl.abandonWait()
		cl.Flags |= command.CloseAfterReply
		return true
	}
	if cl.keepsPacedWrite() {
		return true
	}
	if cl.local != nil || !cl.held.awaitsReplies() {
		return false
	}
	if cl.Flags&command.Postponed != 0 {
		cl.Flags |= command.CloseAfterReply
	}
	return true // sendHeld resumes or closes the connection
}

// Tick does a slice of background work.
func (h handler) Tick(l *netloop.Loop, nowMono int64) time.Duration {
	state := l.User.(*loopState)
	var wait time.Duration
	if state.suspended != nil {
		h.resumeScript(state)
	} else {
		wait = time.Duration(state.worker.Tick(nowMono))
	}
	state.cycle(l, nowMono)
	l.Crowded = h.f.eng.Loading() // or clients that poll until the data are loaded would halve the loader's speed
	if state.worker.Broadcasts() {
		state.worker.Broadcast()
	}
	if state.hasMessages() {
		state.deliverSlice()
	}
	if state.delivery.putOff {
		wait = 0
	}
	if nowMono >= state.roster.nextAt {
		state.sweep(nowMono)
	}
	wait = state.untilSweep(nowMono, wait)
	if len(state.postponed) > 0 {
		wait = state.pauseTick(wait)
	}
	if state.pacing.waiting > 0 {
		wait = state.paceTick(nowMono, wait)
	}
	if len(state.deadlines) > 0 {
		wait = state.expireWaits(wait)
	}
	if len(state.probations) > 0 {
		wait = state.expireProbations(nowMono, wait)
	}
	if h.f.proxy != nil {
		wait = h.f.tickLinks(l, nowMono, wait)
	}
	return wait
}

// overflow logs a client that sent more input than client-query-buffer-limit or the memory allows.
func (f *Frontend) overflow(_ *netloop.Loop, c *netloop.Conn, input []byte) {
	cl, ok := c.Data.(*Client)
	if !ok {
		f.Log.Warningf("Closing the connection to %s, which has sent more than client-query-buffer-limit at once", c.RemoteAddr())
		return
	}
	cl.closedByServer = true
	f.stats.greedy.Add(1)
	if int64(len(input)) <= f.maxInput.Load() {
		f.Log.Warningf("Closing client whose request does not fit into the memory that the server has left: %s", cl.Describe())
		return
	}
	start := quote.Append(nil, input[:min(len(input), overflowShown)])
	f.Log.Warningf("Closing client that reached max query buffer length: %s (qbuf initial bytes: %s)", cl.Describe(), start)
}

// logLeft logs that a client has closed its connection, except while the server is shutting down.
func (cl *Client) logLeft() {
	f := cl.state.f
	select {
	case <-f.Stopped:
	default:
		f.Log.Verbosef("Client closed connection %s", cl.Describe())
	}
}

// overflowShown is how many bytes of the input the log line shows.
const overflowShown = 64
