package netloop

import (
	"bytes"
	"sync"
	"sync/atomic"

	"kvorum/internal/invariants"
)

const (
	readSize        = 64 << 10 // size of the loop's read buffer
	outMin          = 64 << 10 // initial and resting capacity of Loop.Out
	outKeep         = 1 << 20  // a larger Out is given up after smallRepliesMax smaller replies
	smallRepliesMax = 128      // replies in a row that would have fitted into outKeep
	flushMax        = 1 << 20  // most bytes written to one connection before others have their turn; measured: 0.14 ms
	dirtyMax        = 64       // connections with output from Send that wait for the end of the round; at this number all are written
)

// Loop is one event loop. During a callback its exported fields belong to the handler.
type Loop struct {
	ID              int    // index in Server.Loops
	Out             []byte // replies to the connection that is being opened or served; empty when the callback begins
	User            any    // the handler's state of this loop
	ReplyAfterFlush bool   // set by the handler in Serve: Out is written after the next call of Config.Flush
	AwaitsAnswer    bool   // set by the handler in Tick: another program is about to answer, so the loop may poll a little longer before it sleeps
	Crowded         bool   // set by the handler in Tick: other goroutines have more urgent work for all processors, so the loop sleeps as an idle one
	Now             int64  // Server.Mono at the beginning of the current batch, nanoseconds

	// Blocking is set by the handler and called once, on Linux only, after the replies of the
	// round have been written. The work that it returns is done next. The work may take long, and must
	// not touch the loop: see Relieve.
	Blocking func() (work func())

	// Reads and Writes count the attempts to read from and to write to connections. They may be
	// read on the loop only.
	Reads, Writes uint64

	server  *Server
	handler Handler

	serving    *Conn // the connection whose Open or Serve runs
	servingLen int   // bytes of input that Serve was given

	slots   []*Conn // open connections by slot; nil where a slot is free
	free    []int32 // free slots
	lastGen uint32  // generation of the newest connection

	delayReplies bool           // several connections are served in this round: short replies wait for its end
	delayed      []delayedReply // short replies that wait for the end of the round
	delayedBytes []byte         // the bytes of all delayed replies, one after the other
	delayedSince int64          // Mono when the oldest delayed reply began to wait

	ready    []*Conn // connections that have a turn in the next round (flagReady)
	readyNow []*Conn // the ready connections of the current round
	dirty    []*Conn // connections with output from Send that is not written yet (flagDirty)
	dying    []*Conn // connections to be closed at the end of the round (flagClosing)

	broadcast broadcast

	buffers      bufferCache
	grantedBytes int              // size of all input buffers that connections may keep (see Grants in input.go)
	warm         *Conn            // the connection that has emptied a large granted buffer last, or nil
	lent         map[*Conn][]byte // input that handlers still use: see LendInput
	lends        bool             // the running call of Serve has lent its input
	chunks       [][]byte         // free output chunks of chunkSize
	spares       spares
	blocks       blockStore
	queuedDirect bool        // the running call of Serve has queued output with WriteDirect
	queues       []*outQueue // empty output queues for reuse
	smallReplies int         // replies in a row that did not need an Out larger than outKeep
	stopping     bool
	localAddr    *string    // the newest answer of Conn.LocalAddr; connections with an equal address share it
	posts        []func()   // functions of the last emptied mailbox; the memory is reused
	arrived      []incoming // connections from other loops that are not open yet

	sysLoop

	_     [64]byte     // padding: other goroutines write count and box, which must not share a cache line with the rest
	count atomic.Int32 // connections of the loop, and accepted ones that are on their way to it
	box   mailbox
	_     [64]byte
}

// mailbox carries work from other goroutines to the loop.
type mailbox struct {
	waiting  atomic.Bool // the loop sleeps or is about to sleep: a post must wake it
	nonEmpty atomic.Bool // posts or conns is not empty
	mu       sync.Mutex
	closed   bool
	posts    []func()
	conns    []incoming
}

// Post makes fn run on the loop soon. Any goroutine may call Post, also the loop itself: fn then
// runs in the next round, never at once. Functions posted by one goroutine run in the order of
// the posts. Post returns false, and fn never runs, when the loop has ended. Only a sleeping loop
// has to be woken: a burst of posts costs one system call.
func (l *Loop) Post(fn func()) bool {
	b := &l.box
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.posts = append(b.posts, fn)
	l.notifyLocked()
	b.mu.Unlock()
	return true
}

// deliver hands an accepted connection to the loop; false if the loop has ended. The caller has
// already added the connection to l.count.
func (l *Loop) deliver(in incoming) bool {
	b := &l.box
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.conns = append(b.conns, in)
	l.notifyLocked()
	return true
}

// notifyLocked wakes the loop if it sleeps. The caller holds the mailbox's lock, so the loop
// cannot have ended and released the descriptor that sysWake writes to.
//
// The order of the two flags is what makes a lost wakeup impossible: here
// nonEmpty is set before waiting is read; the loop sets waiting before it reads
// nonEmpty for the last time.
func (l *Loop) notifyLocked() {
	l.box.nonEmpty.Store(true)
	if l.box.waiting.CompareAndSwap(true, false) {
		l.sysWake()
	}
}

// Len returns the number of connections of the loop, accepted ones that are on their way to it
// included. Any goroutine may call Len.
func (l *Loop) Len() int { return int(l.count.Load()) }

// Server returns the server of the loop.
func (l *Loop) Server() *Server { return l.server }

// Each calls fn for every open connection of the loop until fn returns false. Each must be called
// on the loop. fn may close connections.
func (l *Loop) Each(fn func(c *Conn) bool) {
	for _, c := range l.slots {
		if c != nil && c.flags&(flagOpened|flagClosing) == flagOpened && !fn(c) {
			return
		}
	}
}

// drain runs the functions and takes in the connections that are in the mailbox now. What the
// functions post themselves waits for the next round.
func (l *Loop) drain() {
	b := &l.box
	b.mu.Lock()
	posts, conns := b.posts, b.conns
	b.posts, b.conns = l.posts[:0], nil
	b.nonEmpty.Store(false)
	b.mu.Unlock()
	l.arrived = append(l.arrived, conns...)
	for i, fn := range posts {
		fn()
		posts[i] = nil
	}
	l.posts = posts[:0]
	if cap(posts) > postsKeep {
		l.posts = nil
	}
}

// arrivalsMax is how many connections from other loops are opened in one round.
const arrivalsMax = 16

// openArrivals opens the oldest connections that other loops handed over, at most arrivalsMax.
func (l *Loop) openArrivals() {
	n := min(len(l.arrived), arrivalsMax)
	for _, in := range l.arrived[:n] {
		l.adopt(in)
	}
	rest := copy(l.arrived, l.arrived[n:])
	clear(l.arrived[rest:])
	l.arrived = l.arrived[:rest]
}

// postsKeep is the largest drained mailbox that is kept for reuse.
const postsKeep = 4096

// add gives c a slot and a generation.
func (l *Loop) add(c *Conn) {
	l.lastGen++
	c.gen = l.lastGen
	if n := len(l.free); n > 0 {
		c.slot = l.free[n-1]
		l.free = l.free[:n-1]
		l.slots[c.slot] = c
		return
	}
	c.slot = int32(len(l.slots))
	l.slots = append(l.slots, c)
}

// begin prepares the loop for a call of the handler's Open or Serve.
func (l *Loop) begin(c *Conn, size int) {
	l.serving, l.servingLen, l.Out, l.lends = c, size, l.Out[:0], false
}

// open calls the handler's Open for c, which has a slot and is registered with the system.
func (l *Loop) open(c *Conn) {
	l.begin(c, 0)
	ok := l.handler.Open(l, c)
	l.serving = nil
	if ok {
		c.flags |= flagOpened
	} else {
		c.flags |= flagCloseAfter
	}
	if len(l.Out) > 0 {
		l.sendReply(c)
	}
	c.maybeFinish()
}

// serve gives the input to the handler and sends the replies. It returns the input that the
// handler left unconsumed, or nil if c is to be closed.
func (l *Loop) serve(c *Conn, in []byte) []byte {
	l.begin(c, len(in))
	consumed, need := l.handler.Serve(l, c, in[:len(in):len(in)])
	l.serving = nil
	if uint(consumed) > uint(len(in)) {
		invariants.Fail("netloop: Serve consumed %d of %d bytes", consumed, len(in))
	}
	if len(l.Out) > 0 {
		l.sendReply(c)
	}
	if l.queuedDirect {
		l.queuedDirect = false
		c.reportPending()
	}
	c.need = 0
	if c.flags&(flagClosing|flagCloseAfter) != 0 {
		c.maybeFinish()
		return nil
	}
	rest := in[consumed:]
	if len(rest) == 0 {
		return nil
	}
	if c.flags&flagPaused == 0 {
		switch {
		case need > len(rest):
			c.need = need
		case need == Later && c.out != nil:
			c.flags |= flagLater
		case need < 0:
			l.markReady(c)
		}
	}
	if !l.enforceMaxInput(c, rest) {
		return nil
	}
	if l.lends {
		return bytes.Clone(rest)
	}
	return rest
}

// enforceMaxInput closes c and returns false if its unconsumed input exceeds Config.MaxInput.
func (l *Loop) enforceMaxInput(c *Conn, input []byte) bool {
	cfg := &l.server.cfg
	if cfg.MaxInput == nil {
		return true
	}
	limit := cfg.MaxInput(c)
	if limit <= 0 || int64(len(input)) <= limit {
		return true
	}
	l.overflow(c, input)
	return false
}

// overflow closes c, which has sent more input than can be kept.
func (l *Loop) overflow(c *Conn, input []byte) {
	if hook := l.server.cfg.Overflow; hook != nil {
		hook(l, c, input)
	}
	c.Close()
}

// markReady has the kept input of c served in the next round.
func (l *Loop) markReady(c *Conn) {
	c.flags |= flagServe
	l.queueTurn(c)
}

// queueTurn gives c a turn in the next round.
func (l *Loop) queueTurn(c *Conn) {
	if c.flags&flagReady == 0 {
		c.flags |= flagReady
		l.ready = append(l.ready, c)
	}
}

// serveReady gives the ready connections their turn. Connections that become ready meanwhile wait
// for the next round.
func (l *Loop) serveReady() {
	l.ready, l.readyNow = l.readyNow[:0], l.ready
	for i, c := range l.readyNow {
		l.readyNow[i] = nil
		c.flags &^= flagReady
		if c.flags&(flagClosing|flagCloseAfter) != 0 {
			continue
		}
		served := c.flags&(flagServe|flagPaused) == flagServe && len(c.in) > 0
		c.flags &^= flagServe
		if served {
			c.keep(l.serve(c, c.in))
		}
		c.sysServed(served)
	}
}

// sendReply writes Out to c, or keeps it until the end of the round.
func (l *Loop) sendReply(c *Conn) {
	if c.flags&flagClosing != 0 {
		return
	}
	c.catchUp()
	switch {
	case l.ReplyAfterFlush:
		l.ReplyAfterFlush = false
		c.sendAfterFlush()
	case l.delayReplies && c.out == nil && len(l.Out) <= roundMax:
		l.delayReply(c, l.Out)
	case l.write(c, l.Out):
		l.Out = l.spares.take(outMin, 2*len(l.Out))
	case cap(l.Out) > outKeep:
		l.shrinkOut()
	}
}

// write writes b to c, behind output that is queued already, and queues what the socket does not
// take. A huge rest is queued without a copy: taken means that b belongs to the queue now.
func (l *Loop) write(c *Conn, b []byte) (taken bool) {
	n := 0
	if c.out == nil {
		if n = c.sysWrite(b); n == len(b) {
			return false
		}
		if n < 0 {
			c.Close()
			return false
		}
	}
	rest := b[n:]
	taken = len(rest) > blocksMax && cap(rest) <= 2*len(rest)
	if taken {
		c.queue().giveOut(b, n)
	} else {
		c.queue().addReply(l, rest)
	}
	if c.out.inPass {
		l.markDirty(c)
		return taken
	}
	c.sysAwaitWritable()
	c.reportPending()
	return taken
}

// sendAfterFlush queues Out for the end of the round. Config.Flush runs before it is written, so
// that other parties learn of the changes before this client knows that its requests are done.
func (c *Conn) sendAfterFlush() {
	l := c.loop
	waited := c.waits()
	c.queue().addReply(l, l.Out)
	c.queued(waited)
}

// shrinkOut replaces a large Out by a small one when smallRepliesMax replies have not needed it.
func (l *Loop) shrinkOut() {
	l.smallReplies++
	if len(l.Out) > outKeep {
		l.smallReplies = 0
	}
	if l.smallReplies > smallRepliesMax {
		l.Out = make([]byte, 0, outMin)
		l.smallReplies = 0
	}
}

// hasWork reports whether the next round has something to do without an event.
func (l *Loop) hasWork() bool {
	return len(l.ready)+len(l.arrived) > 0 || l.broadcast.busy() || l.stopping
}

// markDirty has the queue of c written at the end of the round. When dirtyMax connections wait,
// all are written at once: output for many connections must not fill memory with chunks.
func (l *Loop) markDirty(c *Conn) {
	if c.flags&flagDirty != 0 {
		return
	}
	c.flags |= flagDirty
	c.out.inPass = false
	l.dirty = append(l.dirty, c)
	if len(l.dirty) >= dirtyMax {
		l.flushDirty()
	}
}

// flushDirty writes the output of the connections that Send added to in this round.
func (l *Loop) flushDirty() {
	if l.server.cfg.Flush != nil {
		l.server.cfg.Flush(l)
	}
	l.sendDirty()
	for _, c := range l.dirty {
		c.flags &^= flagDirty
		if c.flags&flagClosing == 0 && c.out != nil {
			c.sysFlush()
			c.maybeFinish()
		}
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
}

// settle writes and closes until no output waits for the end of the round and no connection waits
// to be closed. It ends every round.
func (l *Loop) settle() {
	for len(l.delayed)+len(l.dirty)+len(l.dying) > 0 {
		l.writeDelayed()
		l.flushDirty()
		l.reap()
	}
}

// reap closes the connections on the dying list. The handler's Closed may add others to the list.
func (l *Loop) reap() {
	for i := 0; i < len(l.dying); i++ {
		c := l.dying[i]
		if c.flags&flagOpened != 0 {
			l.handler.Closed(l, c)
			c.flags &^= flagOpened
		}
		c.release()
		c.sysClose()
		l.slots[c.slot] = nil
		l.free = append(l.free, c.slot)
		l.count.Add(-1)
	}
	clear(l.dying)
	l.dying = l.dying[:0]
}

// teardown ends the loop: it runs the last posts, writes what the sockets take and calls Closed
// for all connections. Afterwards Post returns false and the system's resources are released.
func (l *Loop) teardown() {
	l.drain()
	l.settle()
	for l.broadcast.busy() {
		l.writeMessages()
	}
	l.sysLastFlush()
	for _, c := range l.slots {
		if c != nil {
			c.Close()
		}
	}
	l.settle()
	b := &l.box
	b.mu.Lock()
	b.closed = true
	posts, conns := b.posts, b.conns
	b.posts, b.conns = nil, nil
	b.mu.Unlock()
	conns = append(l.arrived, conns...)
	l.arrived = nil
	for i := range conns {
		conns[i].discard()
		l.count.Add(-1)
	}
	for _, fn := range posts {
		fn() // Post returned true for fn, so it must run; all connections are closed by now
	}
	l.settle()
	l.buffers.regions.Close()
	l.sysRelease()
}
