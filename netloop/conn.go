package netloop

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
)

type connFlags uint16

const (
	flagOpened     connFlags = 1 << iota // the handler's Open returned true: Closed must be called
	flagClosing                          // on the dying list: closed at the end of the round
	flagCloseAfter                       // to be closed when its output is written; input is not served any more
	flagPaused                           // input is not served, but still read to notice the end of the stream
	flagParked                           // set with flagPaused: the socket is not read either, until Resume
	flagReady                            // on the ready list: has a turn in the next round
	flagDirty                            // on the dirty list: its output is written at the end of the round
	flagServe                            // kept input is to be served at its turn
	flagUnread                           // Linux: the socket may hold input, or the end of the stream, without a further event
	flagEnded                            // the end of the stream was read; close c when its kept input has been served
	flagHungUp                           // Linux: on the hungUp list
	flagReadOut                          // Linux: a short read may leave data in the socket: read until EAGAIN
	flagDelayed                          // a reply waits for the end of the round (round.go)
	flagLater                            // kept requests wait until the client has taken its output (backpressure.go)
	flagKeepOpen                         // the end of the stream does not close c: see KeepOpen
	flagFinish                           // the end of the stream closes c only when its output is written: set by KeepOpen and ServeAll
)

// Conn is a connection. Except for Loop its methods may only be called on its loop; they do
// nothing once the connection is closed. Other goroutines may read Data if the handler does not
// change it after Open.
type Conn struct {
	Data any // the handler's state of this connection

	loop      *Loop
	in        []byte    // unconsumed input, or an empty granted buffer; nil when there is neither
	need      int       // length that in must reach before Serve can go on; 0 if unknown
	out       *outQueue // unwritten output; nil when there is none
	localAddr *string   // answer of LocalAddr; nil before the first call
	slot      int32     // index in Loop.slots
	gen       uint32    // generation: differs from earlier connections in the same slot (N7)
	sysConn
	flags   connFlags
	usedKB  uint16 // most KiB of the granted buffer that were in use since the last TrimInput
	granted int32  // size of the granted buffer, as counted in Loop.grantedBytes; 0 if the buffer is not granted
}

// Loop returns the loop of c. Any goroutine may call it.
func (c *Conn) Loop() *Loop { return c.loop }

// Send queues a copy of b for c. While c is being served, b is appended to Loop.Out, so that it
// keeps its place among the replies; otherwise b is written at the end of the loop's round,
// together with other Sends. After Close and CloseAfterWrite b is dropped.
func (c *Conn) Send(b []byte) {
	l := c.loop
	if len(b) == 0 || c.flags&(flagClosing|flagCloseAfter) != 0 {
		return
	}
	if l.serving == c {
		l.Out = append(l.Out, b...)
		return
	}
	waited := c.waits()
	c.queue().add(l, b)
	c.queued(waited)
}

// Give is Send for bytes that the caller gives away: b belongs to the connection from now on, and
// is queued without a copy if it is long.
func (c *Conn) Give(b []byte) {
	if len(b) < giveMin || c.loop.serving == c {
		c.Send(b)
		return
	}
	if c.flags&(flagClosing|flagCloseAfter) != 0 {
		return
	}
	waited := c.waits()
	c.queue().give(b)
	c.queued(waited)
}

// SendNow is Send without waiting for the end of the round. If the socket takes all of b, nothing
// is queued.
func (c *Conn) SendNow(b []byte) {
	c.catchUp()
	if len(b) == 0 || c.out != nil || c.loop.serving == c || c.flags&(flagClosing|flagCloseAfter) != 0 {
		c.Send(b)
		return
	}
	n := c.sysWrite(b)
	if n < 0 {
		c.Close()
		return
	}
	if n < len(b) {
		c.queue().add(c.loop, b[n:])
		c.sysAwaitWritable()
		c.reportPending()
	}
}

// waits reports whether output waits for the socket of c, and not for the loop to write it.
func (c *Conn) waits() bool { return c.out != nil && c.flags&flagDirty == 0 && !c.out.inPass }

// queued is called after an addition to the queue; waited means that output was waiting before
// the addition.
func (c *Conn) queued(waited bool) {
	if waited {
		c.reportPending()
		return
	}
	c.loop.markDirty(c)
}

// Close ends c without writing pending output. The socket is closed, and the handler's Closed
// called, after the current callback.
func (c *Conn) Close() {
	if c.flags&flagClosing != 0 {
		return
	}
	c.flags |= flagClosing
	c.loop.dying = append(c.loop.dying, c)
	if c.out != nil {
		c.out.retireBlocks(c.loop) // now, so that a handler that closes connections to save memory sees when to stop
	}
}

// CloseAfterWrite ends c when all its output is written, including what the running Serve still
// appends to Loop.Out. Input is not served any more.
func (c *Conn) CloseAfterWrite() {
	c.flags |= flagCloseAfter
	c.sysChanged()
	if c.loop.serving != c {
		c.maybeFinish()
	}
}

// KeepOpen(true) says that output is still to come for requests that were served: if the peer shuts
// down its sending side, as "printf ... | nc" does, c stays open until KeepOpen(false). Then c is
// closed when its output is written, however slowly the peer takes it.
func (c *Conn) KeepOpen(on bool) {
	if on {
		c.flags |= flagKeepOpen | flagFinish
		return
	}
	c.flags &^= flagKeepOpen
	if c.flags&(flagEnded|flagUnread|flagLater|flagPaused|flagReady) == flagEnded { // otherwise requests are still to be served
		c.CloseAfterWrite()
	}
}

// ServeAll is for a handler that takes several rounds for requests that have arrived together. If the peer closes
// without reading, c is not closed by the reset that its replies provoke: they are dropped, and the input is served to
// its end, as if the peer had only shut down its sending side. KeepOpen(true) implies ServeAll.
func (c *Conn) ServeAll() { c.flags |= flagFinish }

// outlives reports whether an error of a read or a write says that the peer has closed, and c goes on because of ServeAll.
// Such an error is final, so the peer never gets output behind a gap.
func (c *Conn) outlives(err error) bool { return c.flags&flagFinish != 0 && isReset(err) }

// isReset reports whether an error of a read or a write says that the peer has closed without reading its replies.
func isReset(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)
}

// Closing reports whether Close or CloseAfterWrite was called or the peer is gone.
func (c *Conn) Closing() bool { return c.flags&(flagClosing|flagCloseAfter) != 0 }

// Pause stops serving c, for a client that waits, as in BLPOP. Output is still written. Input is
// still read, and kept within Config.MaxInput, because the end of the stream may follow it: a
// client that has hung up must not be given an element. When the stream ends c is closed, and
// requests that it sent after the waiting one are not served, unless Config.ParkAtEnd says
// otherwise. One Resume ends any number of calls.
func (c *Conn) Pause() {
	c.flags = c.flags&^flagParked | flagPaused
	c.need = 0
	c.sysChanged()
}

// Park stops reading and serving c until Resume, for a client whose request is being worked on
// elsewhere. A client that hangs up meanwhile stays connected: it gets its reply if it only shut
// down its sending side, as "printf ... | nc" does, and earlier requests of the client are served
// after Resume. Only a broken connection without kept or unread input is closed at once, unless
// KeepOpen holds.
func (c *Conn) Park() {
	c.flags |= flagPaused | flagParked
	c.need = 0
}

// parkAtEnd is called when the stream of c has ended or is broken. It reports whether Config.ParkAtEnd has kept c open.
func (c *Conn) parkAtEnd() bool {
	hook := c.loop.server.cfg.ParkAtEnd
	if c.flags&flagParked != 0 || c.flags&(flagPaused|flagLater) == flagLater { // the end is handled again after the kept input
		return false
	}
	if hook == nil || !hook(c) {
		return false
	}
	c.Park()
	c.flags |= flagEnded
	return true
}

// Resume ends Pause and Park. Kept input is served, and the socket is read, in the loop's next
// round.
func (c *Conn) Resume() {
	if c.flags&flagPaused == 0 {
		return
	}
	c.flags &^= flagPaused | flagParked
	c.need = 0
	c.sysChanged()
	if len(c.in) > 0 || c.flags&(flagEnded|flagUnread) != 0 || c.loop.serving == c {
		c.loop.markReady(c)
	}
}

// FD returns the descriptor of the socket, -1 when there is none. The caller may inspect it and
// set socket options; only the loop reads, writes and closes it.
func (c *Conn) FD() int { return c.sysFD() }

// SetNoDelay(true), the default, sends small output at once; SetNoDelay(false) lets the system
// wait until earlier output has been acknowledged. It does nothing for Unix sockets.
func (c *Conn) SetNoDelay(on bool) {
	if !c.Unix() {
		c.sysNoDelay(on)
	}
}

// PendingOut returns the bytes of output that the socket has not taken yet. While c is being
// served Loop.Out is included. A short reply that waits for the end of the round is not.
func (c *Conn) PendingOut() int {
	n := 0
	if c.out != nil {
		n = c.waitingOut()
	}
	if c.loop.serving == c {
		n += len(c.loop.Out)
	}
	return n
}

// NextOut returns the part of PendingOut that waits for the next write. Unlike PendingOut, it never counts bytes that the
// peer has received: the portable implementation learns only later that a write has ended.
func (c *Conn) NextOut() int { return c.PendingOut() - c.sysInWrite() }

// SendFile writes up to n bytes, at least one, of a file from an offset on to the socket without
// copying them through the process. The bytes must exist and must not change any more. sent is
// how many the socket has taken: fewer than n when it is full, none while queued output waits. ok
// is false if the system cannot send this file this way, and for connections with TLS: the caller
// then has to read the file and use Send.
func (c *Conn) SendFile(f *os.File, from int64, n int) (sent int, ok bool) {
	c.catchUp()
	if c.out != nil || c.loop.serving == c || c.Closing() {
		return 0, true
	}
	return c.sysSendFile(f, from, n)
}

// Writable calls fn once, on the loop, when the socket takes output again after a SendFile that
// sent less than asked for, or when no output waits any more, also because c was closed.
func (c *Conn) Writable(fn func()) {
	c.catchUp()
	if c.out == nil && !c.Closing() {
		c.out = c.loop.takeQueue() // an empty queue, which is given back, and fn called, as soon as the socket is writable
		c.sysAwaitWritable()
	}
	c.Drained(fn)
}

// Drained calls fn once, on the loop, when no output waits any more, also because c was closed.
func (c *Conn) Drained(fn func()) {
	c.catchUp()
	if c.out == nil {
		c.loop.Post(fn)
		return
	}
	c.out.drained = fn
}

// InputBuffered returns the bytes of kept input; during Serve the bytes that Serve was given.
func (c *Conn) InputBuffered() int {
	if c.loop.serving == c {
		return c.loop.servingLen
	}
	return len(c.in)
}

// InputFree returns the free bytes in the buffer that c has for kept input.
func (c *Conn) InputFree() int {
	if c.loop.serving == c && len(c.in) > 0 {
		return 0 // the input is in the loop's buffer, or c is about to give its buffer back
	}
	return cap(c.in) - len(c.in)
}

// PendingChunks returns the number of separate pieces of memory in which output waits.
func (c *Conn) PendingChunks() int {
	if c.out == nil {
		return 0
	}
	return len(c.out.chunks) - c.out.head
}

// BufferBytes returns the memory of the buffers that c holds, input and output.
func (c *Conn) BufferBytes() int {
	n := cap(c.in)
	if n > bufferLarge {
		n = len(c.in) // a region has more capacity than the client has sent, and most of that capacity takes no memory
	}
	own, blocks := c.OutputBytes()
	return n + len(c.loop.lent[c]) + own + blocks
}

// waitingOut returns the bytes of output, before encryption, that wait for the socket. c must have
// a queue.
func (c *Conn) waitingOut() int { return c.out.size + c.sysSealed() }

// Owner returns Data.
func (c *Conn) Owner() any { return c.Data }

// RemoteAddr returns the peer's address as Redis prints it: "ip:port",
// "[ip6]:port", or "path:0" for a Unix socket. Any goroutine may call it.
func (c *Conn) RemoteAddr() string { return c.sysRemoteAddr() }

// LocalAddr returns the address of the server's side of c in the same format as RemoteAddr. The
// system is asked at the first call only; connections of a loop with equal addresses share the
// string.
func (c *Conn) LocalAddr() string {
	if c.localAddr == nil {
		l := c.loop
		if name := c.sysLocalAddr(); l.localAddr == nil || *l.localAddr != name {
			l.localAddr = &name
		}
		c.localAddr = l.localAddr
	}
	return *c.localAddr
}

// RemoteIP returns the peer's address; the zero Addr for a Unix socket.
func (c *Conn) RemoteIP() netip.Addr { return c.sysRemoteIP() }

// Unix reports whether c came through a Unix socket.
func (c *Conn) Unix() bool { return c.sysUnix() }

// maybeFinish closes c if CloseAfterWrite was called and no output is left to write.
func (c *Conn) maybeFinish() {
	if c.flags&(flagCloseAfter|flagDelayed) == flagCloseAfter && c.out == nil {
		c.Close()
	}
}

// queue returns the output queue of c, a new one if it has none.
func (c *Conn) queue() *outQueue {
	c.catchUp()
	if c.out == nil {
		c.out = c.loop.takeQueue()
	}
	return c.out
}

// reportPending calls Config.Pending with the bytes of output that wait.
func (c *Conn) reportPending() {
	if hook := c.loop.server.cfg.Pending; hook != nil && c.out != nil && c.flags&flagClosing == 0 {
		hook(c.loop, c, c.waitingOut())
	}
}

// release gives the buffers of c back to the loop.
func (c *Conn) release() {
	if c.loop.warm == c {
		c.loop.warm = nil
	}
	c.dropInput(0)
	if c.out != nil {
		if !c.sysWriting() {
			c.loop.putQueue(c.out)
		} else if fn := c.out.drained; fn != nil { // writeLoop still uses the chunks and will not call fn
			c.loop.Post(fn)
		}
		c.out = nil
	}
}
