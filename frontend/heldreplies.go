package frontend

import (
	"bytes"
	"cmp"
	"slices"
	"sync/atomic"

	"kvorum/command"
	"kvorum/engine"
	"kvorum/netloop"
	"kvorum/rules/quorum"
)

// With an AOF the reply to a write is held until its change, or what made it a no-op, is in the AOF: written,
// and with "appendfsync always" on the disk. At the end of its round the loop usually writes the AOF itself, and sends
// the replies (persist/aofturn.go). If that takes long, other clients are served meanwhile.
//
//	Serve ─► reply, number of the newest effect ─► logged up to it? ─► socket
//	                                                no │
//	                        client.held, loopState.holders ◄─ release, after a write or sync
//
// With min-sync-replicas replies and messages are held in the same way until replicas have what they show (commitwait.go).
//
// COMPAT: aof-always: reads do not wait for the AOF, and a disk that fails does not end the
// server.
//
// Held output has the form of unsent output (netloop.Held), so clients share large replies and messages. Being held counts towards no
// limit of a single client, nor towards maxmemory: footprint.go.
//
// H1: what a connection gets stays in order: replies, messages and invalidations that follow a held reply are held too.
// H2: after each write, every loop checks all its held replies again.

// holdState tells which replies must wait for the AOF.
type holdState struct {
	on     atomic.Bool                                  // replies to commands that changed something are held
	logged atomic.Uint64                                // effects up to this number are in the AOF
	held   atomic.Pointer[func(mayWrite, allWait bool)] // the argument of HoldReplies
}

// notify tells the owner of the AOF that replies are held.
func (d *holdState) notify(mayWrite, allWait bool) {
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
	aofWork func() (work func()) // aofWork of the loop
	some    func()               // lets the AOF be written while other clients of the loop do not wait for it
	all     func()               // lets the AOF be written, and synced, while all clients of the loop wait for it
}

// initHolders makes the functions of state.holders.
func (state *loopState) initHolders() {
	h, durable := &state.holders, &state.f.durable
	h.wake, h.aofWork = state.releaseHeld, state.aofWork
	h.some, h.all = func() { durable.notify(true, false) }, func() { durable.notify(true, true) }
}

// held are the replies of one client that wait for the AOF, and messages behind them.
type held struct {
	replies []byte    // the oldest replies, up to heldShort bytes
	size    int       // bytes of replies and of rare.rest
	number  uint64    // effect that must be in the AOF before the replies are sent
	listed  bool      // the client is in holders.list
	answers bool      // the output includes the replies of a batch, so the client's next requests wait, unless goesOnHeld
	streams bool      // more requests are likely to follow the newest of these batches: see noteStreaming
	rare    *heldRare // nil until it is needed
}

// heldRare is the part of held that most clients never need.
type heldRare struct {
	rest netloop.Held      // the output behind held.replies, from the first message or long reply on
	wait quorum.CommitWait // what must be committed before the replies are sent
	// next is output behind this one that has a later sequence number, or is of later batches; nil: none. If it were added to this
	// one, a subscriber that gets messages all the time would wait for ever, and so would the first replies of a long pipeline.
	next *held

	offset int64 // during a stall: end of the replication stream when the output was made (stall.go); 0: unknown
	closes bool  // SettleStall closes the connection in any case

	midReply bool // the output begins inside of a reply that is sent in parts
}

// nothingRare stands for the rare part of a held that has none. Nobody changes it.
var nothingRare heldRare

// more returns the rare part for reading.
func (h *held) more() *heldRare {
	if h.rare == nil {
		return &nothingRare
	}
	return h.rare
}

// makeMore returns the rare part for a change.
func (h *held) makeMore() *heldRare {
	if h.rare == nil {
		h.rare = new(heldRare)
	}
	return h.rare
}

// bytes returns the size of all held output.
func (h *held) bytes() int {
	if next := h.more().next; next != nil {
		return h.size + next.size
	}
	return h.size
}

// pieces appends the output up to heldRare.next to dst. The bytes are borrowed.
func (h *held) pieces(dst [][]byte) [][]byte { return h.more().rest.Pieces(append(dst, h.replies)) }

// discard drops all held output.
func (h *held) discard(l *netloop.Loop) {
	for part := h; part != nil && part.rare != nil; part = part.rare.next {
		part.rare.rest.Drop(l)
	}
	*h = held{}
}

// tail returns where output is added that waits for w.
func (h *held) tail(w *quorum.CommitWait) *held {
	if more := h.more(); more.next == nil && h.size > 0 && w.Sequence > more.wait.Sequence {
		h.makeMore().next = new(held)
	}
	if next := h.more().next; next != nil {
		return next
	}
	return h
}

// awaitsReplies reports whether the replies of some batch are held.
func (h *held) awaitsReplies() bool {
	next := h.more().next
	return h.answers || next != nil && next.answers
}

// releasable says whether output that waits for an effect and for w can be sent, or never will be.
func (f *Frontend) releasable(number uint64, w *quorum.CommitWait) (send, aborted bool) {
	send, aborted = f.commits.releasable(w)
	return send && (number <= f.durable.logged.Load() || !f.durable.on.Load()), aborted
}

// add adds replies. owned means that they are kept as they are, since nobody else uses their memory.
func (h *held) add(l *netloop.Loop, replies []byte, owned bool) {
	h.size += len(replies)
	switch {
	case h.size <= heldShort && h.more().rest.Empty():
		h.replies = append(h.replies, replies...)
	case owned:
		h.makeMore().rest.Give(l, replies)
	default:
		h.makeMore().rest.Add(l, replies)
	}
}

// heldShort is how many bytes of replies are held in a plain buffer, which costs less than a queue.
const heldShort = 16 << 10

// hold holds the replies that a batch of requests has appended to the loop's output, beginning at
// byte from, if a write of the batch relies on something that is not in the AOF yet, or the batch shows something that is not committed yet.
// before is the worker's mark before the batch, and executed says that it has completed a request. It reports whether the replies are
// held. On the client's loop.
func (cl *Client) hold(from int, executed bool, before engine.AOFMark) bool {
	f := cl.state.f
	l, state := cl.state.loop, cl.state
	number := cl.unanswered()
	if mark := state.worker.AOFMark(); mark != before && f.durable.on.Load() {
		number = mark.Number
	}
	if len(l.Out) == from {
		cl.noteUnanswered(number)
		if executed && cl.Flags&command.Blocked == 0 { // otherwise the reply is still to come
			cl.noteMuted()
		}
		return false
	}
	w := cl.shows()
	if send, _ := f.releasable(number, &w); send && cl.held.size == 0 {
		return false
	}
	if cl.held.size > 0 && cl.held.more().next == nil {
		cl.held.makeMore().next = new(held)
	}
	cl.holdOut(from, number, &w)
	cl.held.last().answers = true
	return true
}

// holdOut moves the loop's output, from a byte on, to the client's held output. number and w are those of noteHeld.
func (cl *Client) holdOut(from int, number uint64, w *quorum.CommitWait) {
	l, h := cl.state.loop, cl.held.tail(w)
	replies := l.Out[from:]
	l.Out = l.Out[:from]
	h.add(l, replies, false)
	cl.noteHeld(h, number, w)
}

// last returns the newest part of the held output.
func (h *held) last() *held { return cmp.Or(h.more().next, h) }

const (
	// pipelineHeldMax is how many bytes of held replies stop a pipeline.
	pipelineHeldMax = 1 << 20
	// streamingMin is the size of a batch that may have been cut off by a read: that of a TLS record, and of the portable loop's buffer.
	streamingMin = 16 << 10
)

// noteStreaming is called after hold. more says that replies are held, and that the batch was large or has ended inside of a
// request. If the replies wait for replicas, such a client is read further: otherwise a long pipeline, or all clients of a proxy
// together, would advance by one read for each round trip. While much is held it waits, which throttlePublish relies on.
func (cl *Client) noteStreaming(more bool) {
	last := cl.held.last()
	awaitsReplicas := more && last.more().wait.Since != 0
	last.streams = awaitsReplicas && cl.local == nil && !cl.Halted() && !cl.state.f.Memory.holdsMuch()
	if last.streams {
		cl.Conn.ServeAll() // the end of the stream must not drop released replies that the socket has not taken yet
	}
}

// goesOnHeld reports whether the rest of a sliced or streaming pipeline runs while earlier replies are held, so that its batches do not
// wait for a commit or an fsync each. It stops before the replies could reach an output limit. The LocalClient of a client of the plain port
// needs all replies of a run before the next one: see Client.direct.
func (cl *Client) goesOnHeld() bool {
	if !cl.sliced && !cl.held.last().streams || cl.local != nil {
		return false
	}
	heldMax := uint64(pipelineHeldMax)
	limit := &cl.state.f.outLimits.Load()[cl.class()]
	for _, bytes := range [...]uint64{limit.HardBytes, limit.SoftBytes} {
		if bytes != 0 {
			heldMax = min(heldMax, bytes/2)
		}
	}
	return uint64(cl.Conn.PendingOut()+cl.held.bytes()) < heldMax
}

// noteUnanswered has the client's next reply wait for an effect: after CLIENT REPLY OFF or SKIP, that reply acknowledges the writes.
func (cl *Client) noteUnanswered(number uint64) {
	last := cl.held.last()
	last.number = max(last.number, number)
}

// unanswered returns the number of the newest effect of the client's writes that have had no reply, or 0.
func (cl *Client) unanswered() uint64 {
	if cl.held.size > 0 { // the next reply comes after the held ones anyway
		return 0
	}
	return cl.held.number
}

// noteHeld is called when h, a part of the client's held output, has grown. It is then held until the effect with the given number is
// in the AOF, and until w is releasable. On the client's loop.
func (cl *Client) noteHeld(h *held, number uint64, w *quorum.CommitWait) {
	state, f := cl.state, cl.state.f
	if h.size > heldShort {
		cl.boundHeld()
	}
	h.number = max(h.number, number)
	if w.Since != 0 {
		h.makeMore().wait.Join(w)
	}
	switch {
	case number == 0 && w.Since == 0: // the replies rely on no data
	case f.stall.get() != NoStall:
		f.noteOffset(h)
	case h.rare != nil:
		h.rare.offset = 0 // of an earlier stall
	}
	isNew := !cl.held.listed
	if isNew {
		cl.held.listed = true
		state.holders.list = append(state.holders.list, cl)
		state.holders.waiting.Store(true)
	}
	switch {
	case h.number == 0:
		// The output waits for no effect, so the AOF need not hear of it.
	case netloop.Blocks:
		state.loop.Blocking = state.holders.aofWork
	default:
		f.durable.notify(false, state.allWait())
	}
	if !isNew {
		return
	}
	if send, aborted := f.releasable(h.number, &h.more().wait); send || aborted {
		// The write ended before it could see that the list is not empty, so nobody else would
		// send the replies.
		cl.Conn.Loop().Post(state.holders.wake)
	}
}

// sendReply sends the pieces of a reply that was not made by Serve, or of a part of one, or holds them. They have size bytes, and belong
// to the connection from now on. wrote means that the command may have changed something. On the client's loop.
func (cl *Client) sendReply(pieces [][]byte, size int, wrote bool) {
	f, number, w := cl.state.f, cl.lateNumber(wrote), cl.shows()
	if size == 0 {
		cl.noteUnanswered(number)
		return
	}
	deduplicate := f.Memory.deduplicates(size)
	if send, _ := f.releasable(number, &w); send && cl.held.size == 0 {
		for _, piece := range pieces {
			if deduplicate && !cl.recovers() {
				cl.Conn.SendDeduplicated(piece)
			} else {
				cl.give(piece)
			}
		}
		return
	}
	h := cl.held.tail(&w)
	if cl.midReply && h.size == 0 {
		h.makeMore().midReply = true
	}
	for _, piece := range pieces {
		h.add(cl.state.loop, piece, !deduplicate)
	}
	cl.noteHeld(h, number, &w)
}

// omitReply is called in place of sendReply for a muted client.
func (cl *Client) omitReply(wrote bool) {
	cl.noteUnanswered(cl.lateNumber(wrote))
	cl.noteMuted()
}

// lateNumber returns the effect that a reply waits for which was not made by Serve.
func (cl *Client) lateNumber(wrote bool) uint64 {
	if f := cl.state.f; wrote && f.durable.on.Load() {
		return f.eng.Feed.Taken()
	}
	return cl.unanswered()
}

// holdMessage holds b, which is no reply, if the client has held replies: it may be the invalidation of a key whose old
// value is in one of them. It also holds b until what it shows is committed. owners is that of netloop.Conn.Share, or
// borrowed. It reports whether b is held. On the client's loop.
func (cl *Client) holdMessage(b []byte, owners int) bool {
	w := cl.state.showsMessage(b)
	if cl.held.size == 0 && w.Since == 0 || len(b) == 0 {
		return false
	}
	if d := &cl.state.delivery; d.putOff && cl.state.delivering {
		w.Generation = min(w.Generation, d.putOffIn) // what the message shows may have been lost while it was in the inbox
	}
	l, h := cl.state.loop, cl.held.tail(&w)
	if owners == borrowed {
		h.add(l, b, false)
	} else {
		h.size += len(b)
		h.makeMore().rest.Share(l, b, owners)
	}
	cl.noteHeld(h, 0, &w)
	return true
}

// borrowed stands for the number of owners of a message whose memory is used again.
const borrowed = 0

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
func (state *loopState) releaseHeld() { state.releaseHeldOr(noLimit) }

// releaseHeldOr is releaseHeld. It also gives up the output that has waited for replicas since before a monotonic time.
func (state *loopState) releaseHeldOr(before int64) {
	if state.worker.Broadcasts() {
		state.worker.Broadcast() // clients that track keys are told before the replies are sent
	}
	h := &state.holders
	h.list = slices.DeleteFunc(h.list, func(cl *Client) bool { return cl.release(before) })
	h.ended = 0
	h.waiting.Store(len(h.list) > 0)
}

// release sends a client what need not be held any more, and reports whether nothing is held afterwards. On its loop.
func (cl *Client) release(before int64) bool {
	for cl.held.size > 0 && !cl.closed {
		w := &cl.held.more().wait
		send, aborted := cl.state.f.releasable(cl.held.number, w)
		if cl.awaitsSuccessor(aborted) {
			return false
		}
		timedOut := !send && w.TimedOut(before) && !cl.awaitsYield()
		if aborted || timedOut {
			if !cl.retryHeld() {
				cl.refuseHeld()
			}
			return true
		}
		if !send {
			return false
		}
		cl.sendOldestHeld()
	}
	cl.held.listed = false
	if cl.closed {
		cl.held.discard(cl.state.loop)
	}
	return true
}

// sendOldestHeld sends the held output of a client up to heldRare.next. On its loop.
func (cl *Client) sendOldestHeld() {
	waited := cl.held
	cl.held = held{}
	if waited.more().next != nil {
		cl.held = *waited.rare.next
		cl.held.listed = true
	}
	cl.sendHeld(&waited)
	if cap(waited.replies) <= heldKept && cl.held.replies == nil {
		cl.held.replies = waited.replies[:0]
	}
	if waited.rare != nil && cl.held.rare == nil && cl.state.f.commits.on() {
		cl.held.rare, *waited.rare = waited.rare, heldRare{}
	}
}

// sendHeld sends the replies that a client has waited for. On its loop.
func (cl *Client) sendHeld(waited *held) {
	if cap(waited.replies) <= heldKept && waited.more().rest.Empty() && !cl.recovers() {
		cl.Conn.Reply(waited.replies)
	} else {
		cl.give(waited.replies)
	}
	if !waited.more().rest.Empty() {
		cl.sendRest(&waited.rare.rest, waited.size+cl.held.bytes())
	}
	switch {
	case cl.held.size == 0 && cl.Flags&command.CloseAfterReply != 0 && cl.Flags&command.Postponed != 0:
		cl.Conn.CloseAfterWrite() // parkAtEnd has given up the postponed request
	case cl.held.size > 0 && cl.Flags&command.CloseAfterReply != 0, cl.Task != nil || cl.Flags&(command.Blocked|command.Postponed|command.Suspended) != 0:
		// The client still waits for something else.
	case cl.held.awaitsReplies() && !cl.goesOnHeld():
		// The client's next requests wait for these replies too.
	case cl.Flags&command.CloseAfterReply != 0:
		cl.Conn.CloseAfterWrite()
	default:
		cl.Conn.Resume()
	}
}

// sendRest sends the long replies and the messages that a client has waited for. heldBytes is that of netloop.Conn.Release.
func (cl *Client) sendRest(rest *netloop.Held, heldBytes int) {
	if cl.recovers() {
		for _, piece := range rest.Pieces(nil) {
			cl.give(bytes.Clone(piece))
		}
		rest.Drop(cl.state.loop)
	} else {
		cl.Conn.Release(rest, heldBytes)
	}
	if cl.counted.held > 0 {
		cl.state.noteMemory(cl, cl.footprint())
	}
}

// endWithoutHeld drops a client's held output, and ends its connection. On its loop.
func (cl *Client) endWithoutHeld() {
	cl.held.discard(cl.state.loop)
	cl.closedByServer = true
	cl.Conn.CloseAfterWrite()
}

// dropHeld drops the held replies of a client whose connection has ended. On its loop.
func (cl *Client) dropHeld() {
	if cl.held.listed {
		cl.held.discard(cl.state.loop)
		cl.held.listed = true // releaseHeld takes the client from the list
		cl.state.holders.ended++
	}
}

// allWait reports whether all clients of the loop wait for the AOF. On the loop.
func (state *loopState) allWait() bool {
	h := &state.holders
	return len(h.list)-h.ended == state.loop.Len() && !slices.ContainsFunc(h.list, (*Client).goesOnHeld)
}

// aofWork returns a function that lets the AOF be written on the loop's goroutine. It is called at the
// end of a round (Loop.Blocking).
func (state *loopState) aofWork() (work func()) {
	if state.allWait() {
		return state.holders.all
	}
	return state.holders.some
}

// HoldReplies holds replies to commands that change something until the change is in the AOF. It
// calls held when a loop has held replies: mayWrite says that held may write the AOF on the loop's goroutine; allWait,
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

// RelieveLoops lets other goroutines run the event loops that are writing the AOF, so that other
// clients are served. Any goroutine.
func (f *Frontend) RelieveLoops() {
	for _, l := range f.net.Loops() {
		l.Relieve()
	}
}

// LoopCount returns the number of event loops.
func (f *Frontend) LoopCount() int { return len(f.net.Loops()) }

// ReleaseReplies sends the held replies whose effects have numbers up to the given one: these
// effects are in the AOF. One goroutine at a time.
func (f *Frontend) ReleaseReplies(number uint64) {
	if number > f.durable.logged.Load() {
		f.durable.logged.Store(number)
		f.wakeHolders()
	}
}

// DropReplies ends the connections of the clients with held replies, and sends none of these replies: the changes are
// in memory, and nobody knows whether the AOF will ever have them. An error would say that nothing was changed. Replies
// that await a successor stay. Any goroutine.
func (f *Frontend) DropReplies() {
	for _, state := range f.loops {
		if !state.holders.waiting.Load() {
			continue
		}
		state.loop.Post(func() {
			state.releaseHeld() // sends the replies whose changes the AOF has got meanwhile
			h, logged := &state.holders, f.durable.logged.Load()
			before := len(h.list)
			h.list = slices.DeleteFunc(h.list, func(cl *Client) bool {
				if next := cl.held.more().next; cl.held.number <= logged && (next == nil || next.number <= logged) && f.commits.on() {
					return false // the client waits for replicas only
				}
				w := &cl.held.more().wait
				if _, aborted := f.commits.releasable(w); cl.awaitsSuccessor(aborted) {
					return false
				}
				if w.Since != 0 && cl.awaitsYield() { // in vain, so it gets the error of min-sync-timeout after all
					cl.refuseHeld()
					return true
				}
				cl.endWithoutHeld()
				return true
			})
			h.waiting.Store(len(h.list) > 0)
			if len(h.list) < before {
				f.Log.Warningf("The writes of %d clients cannot be written to the AOF. Closing their connections without a reply.", before-len(h.list))
			}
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

// HoldsReplies reports whether any client waits for a held reply. Any goroutine.
func (f *Frontend) HoldsReplies() bool {
	return slices.ContainsFunc(f.loops, func(state *loopState) bool { return state.holders.waiting.Load() })
}
