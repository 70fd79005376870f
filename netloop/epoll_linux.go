//go:build !portable

package netloop

import (
	"math"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"kvorum/netloop/sock"
	"kvorum/netloop/uring"
)

// The Linux loop: one epoll set, edge-triggered for connections.
//
// A connection is registered once, for input and hang-up, when it is opened. In steady state no
// epoll_ctl is called: interest in writability is added when a write came up short and removed
// when the queue is empty. Closing a socket removes it from the epoll set without a call.
//
// An edge-triggered event is reported once. A loop that does not read until the socket is empty
// must remember that more may be there (flagUnread). A read that returned fewer bytes than it had
// room for has emptied the socket, with three exceptions; after them the socket is read until
// nothing comes (flagReadOut):
//
//   - the end of the stream follows the data: it is reported by a read of its own;
//   - a read stops in front of a byte of urgent data, which the next read skips;
//   - on Unix sockets a read stops behind a message that came with descriptors.
//
// E1: a connection with flagUnread is on the ready list or the hungUp list; or it is parked, and
// Resume puts it on the ready list; or it is closing, and is not read any more.
//
// Level-triggered events would cost more, because the kernel checks each reported connection
// again at the next poll: measured, 0.15 of 5.8 us of CPU time per unpipelined request.
//
// While events keep coming the loop polls without blocking, by a raw system call, so that its
// goroutine keeps its processor. Only after polls without an event, and perhaps a pause
// (pause_linux.go), does it sleep, in a system call that the Go scheduler knows of. Waking a sleeping loop takes time of
// the client that sends the request: measured, 16 us on a virtual machine, a fifth of what 50
// unpipelined clients cost (docs/design/event-loop.md).
//
// A loop whose last sleep was long sleeps in the runtime's poller instead (see parker). Waking up
// there takes a little longer, but a goroutine in a system call keeps the scheduler's monitor
// awake for its first 10 ms: measured, ten timeouts a second cost 1.3 % of a core in a system
// call and 0.15 % in the runtime's poller (Redis 7.0: 0.09 %).
//
// The loop's goroutine is not locked to its thread: measured, a lock makes no difference.

const (
	eventsMin = 512
	eventsMax = 4096

	evIn   = uint32(syscall.EPOLLIN)
	evOut  = uint32(syscall.EPOLLOUT)
	evPri  = uint32(syscall.EPOLLPRI) // urgent data: a read stops in front of it
	evHup  = uint32(syscall.EPOLLHUP)
	evErr  = uint32(syscall.EPOLLERR)
	evHalf = uint32(syscall.EPOLLRDHUP) // the peer has shut down its sending side
	evEdge = uint32(1) << 31            // EPOLLET, a negative constant in syscall

	// The id of an event is the slot of a connection, or idWake for the loop's event descriptor,
	// or idListener-i for listener i.
	idWake     = -1
	idListener = -2

	// pollForNs is for how long a busy loop polls before it sleeps. It polls only once if one poll takes pollCostMax or
	// more (docs/design/event-loop.md). Loops poll like this only if there are more processors than loops (Server.spareCPU), and while it pays
	// (spin_linux.go).
	pollForNs   = 13_000
	pollCostMax = 600 * time.Nanosecond

	// yieldNs is how long the loop's goroutine runs before it yields. The scheduler's monitor
	// preempts a goroutine that runs for 10 ms, and takes its processor away if it is in a system
	// call at this moment; afterwards the monitor wakes up every 20 us for a while. Yielding
	// earlier avoids this: measured, the monitor's cost falls from 0.3 to 0.02 us per request.
	yieldNs = 4_000_000

	// After vainPollsMax polls in a row without an event, vainPollsSkipped polls are left out.
	vainPollsMax     = 8
	vainPollsSkipped = 128

	trimNs = 1_000_000_000 // time between two checks for buffers that nobody needs

	idleNs = 5_000_000 // after a sleep of at least this length the loop counts as idle

	// hangupsMax and acceptsMax are how many ended connections, and how many new ones of a
	// listener, one round handles: when thousands end and begin at once, the other connections
	// are still served. Measured, the system calls for the end of a connection cost 5 us, those
	// for a new one 2 us. Ended connections come first, so that a client that reconnects is not
	// counted twice.
	hangupsMax = 16
	acceptsMax = 16
)

// sysLoop is the part of a Loop that only this implementation has.
type sysLoop struct {
	epfd      int
	park      *parker
	wakeFd    int
	pollNs    int64 // how long the loop polls before it sleeps, in nanoseconds
	vainPolls int   // polls in a row that found nothing, and those that were left out (pollIsVain)
	events    []syscall.EpollEvent
	rbuf      []byte // read buffer
	iov       [batchMax]syscall.Iovec
	pieces    [][]byte
	idle      bool     // the last sleep was longer than idleNs, or the loop is crowded
	spinner   spinner  // decides whether the loop polls more than once before it sleeps
	pauser    pauser   // decides about pauses before the loop sleeps
	linger    lingerer // decides whether the loop polls for an answer before it sleeps
	yielded   int64    // Mono at which the loop yielded last
	trimmed   int64    // Mono at which buffers were trimmed last
	retryAt   int64    // Mono at which listeners that failed to accept are tried again; 0 for none
	hungUp    []*Conn  // connections whose peer has shut down sending; handled up to hungUpAt (flagHungUp)
	hungUpAt  int
	waiting   []int                // listeners with connections to accept in this round
	accepts   [acceptsMax]int      // descriptors of the connections that acceptBatch took
	peers     [acceptsMax]peerAddr // addresses of the clients of accepts
	nextLoop  int                  // ID of the loop that gets the next connection, if no other has fewer
	tls       tlsBuffers

	ring        *uring.Ring       // reads from and writes to several connections at once; nil if each has a system call of its own
	togetherMin int               // fewest connections for which the loop uses its ring
	ringBuf     []byte            // ringBytesMax bytes for each connection that the ring reads from
	received    [uring.Size]int32 // how many bytes the ring has read for each event of a batch; not positive for none

	lastBlocking uint64        // number of the newest call of Blocking
	blocking     atomic.Uint64 // number of the running call of Blocking; 0 if none is running, or after Relieve
}

// sysConn is the part of a Conn that only this implementation has.
type sysConn struct {
	fd     int32
	armed  uint32 // events registered with epoll
	peer   peerAddr
	bulky  bool    // the last input was too long for the ring (ringBytesMax), so the next one is read without it
	medium *medium // nil for a TCP connection without encryption
}

// medium is what is special about connections that are not plain TCP.
type medium struct {
	unix *Listener  // the listener, for connections through a Unix socket
	tls  *transport // the encryption of one connection; nil without TLS
}

// incoming is an accepted connection on its way to a loop.
type incoming struct {
	fd     int
	peer   peerAddr
	medium *medium
	data   any // for Conn.Data: what Adopt was given
}

// discard closes a connection that no loop takes.
func (in incoming) discard() { closeFd(in.fd) }

func (l *Loop) enter() {}
func (l *Loop) leave() {}

func (l *Loop) sysInit() (err error) {
	l.epfd, l.wakeFd = -1, -1
	if l.epfd, err = syscall.EpollCreate1(syscall.EPOLL_CLOEXEC); err != nil {
		return err
	}
	if l.wakeFd, err = eventFd(); err != nil {
		l.sysRelease()
		return err
	}
	// Edge-triggered: every write to the descriptor is an event, and nobody has to read it.
	if err = l.control(syscall.EPOLL_CTL_ADD, l.wakeFd, evIn|evEdge, idWake, 0); err != nil {
		l.sysRelease()
		return err
	}
	if l.park, err = newParker(l); err != nil {
		l.sysRelease()
		return err
	}
	l.events = make([]syscall.EpollEvent, eventsMin)
	l.rbuf = make([]byte, readSize)
	if !l.server.cfg.Relays {
		l.pollNs = pollTime(l.pollCost())
	}
	return nil
}

// pollCost returns the shortest time of several polls that find nothing.
func (l *Loop) pollCost() time.Duration {
	best := time.Duration(math.MaxInt64)
	for range 16 {
		begun := time.Now()
		epollPoll(l.epfd, l.events)
		best = min(best, time.Since(begun))
	}
	return best
}

// pollTime returns for how many nanoseconds a loop polls before it sleeps if one poll takes cost.
func pollTime(cost time.Duration) int64 {
	if cost < pollCostMax {
		return pollForNs
	}
	return 0
}

func (l *Loop) sysRelease() {
	for _, fd := range []int{l.epfd, l.wakeFd} {
		if fd >= 0 {
			closeFd(fd)
		}
	}
	if l.park != nil {
		l.park.close()
	}
	l.releaseRing()
	l.epfd, l.wakeFd, l.park = -1, -1, nil
}

// sysWake ends the loop's sleep.
func (l *Loop) sysWake() {
	one := uint64(1)
	// The only possible error is a full counter, and then the loop is awake.
	syscall.RawSyscall(syscall.SYS_WRITE, uintptr(l.wakeFd), uintptr(unsafe.Pointer(&one)), 8)
}

// run is the loop's goroutine.
func (l *Loop) run() {
	timeoutMs, now := 0, l.server.Mono()
	for !l.stopping {
		n := l.poll(timeoutMs)
		l.Now = l.server.Mono()
		l.idle = l.Now-now > idleNs
		yields := l.Now-l.yielded > yieldNs
		if yields {
			l.endSlice(n)
		}
		l.delayReplies = n > 1
		l.dispatchAll(l.events[:n])
		if n == len(l.events) && n < eventsMax {
			l.events = make([]syscall.EpollEvent, 2*n)
		}
		if l.box.nonEmpty.Load() {
			l.drain()
		}
		if len(l.arrived) > 0 {
			l.openArrivals()
		}
		if len(l.ready) > 0 {
			l.serveReady()
		}
		l.settle() // replies must not wait for the background work in Tick
		if l.broadcast.busy() {
			l.writeMessages()
		}
		if l.Blocking != nil {
			if !l.block() {
				return // another goroutine runs the loop
			}
			if l.box.nonEmpty.Load() {
				l.drain()
				l.settle()
			}
		}
		if l.hungUpAt < len(l.hungUp) {
			l.readHungUp()
			l.settle()
		}
		if len(l.waiting) > 0 {
			for _, id := range l.waiting {
				l.accept(id)
			}
			l.waiting = l.waiting[:0]
			l.settle()
		}
		if yields { // the replies of the round are written, so that none waits for the scheduler
			runtime.Gosched()
		}
		now = l.server.Mono()
		delay := l.handler.Tick(l, now)
		l.settle()
		timeoutMs = l.timeout(delay, now)
		l.idle = l.idle || l.Crowded // a goroutine in epoll_wait keeps its processor from others for up to 10 ms
	}
	l.teardown()
}

// endSlice does what is due each time the loop yields. events is the number of the events that are about to be handled.
func (l *Loop) endSlice(events int) {
	l.yielded = l.Now
	if !l.server.cfg.Relays {
		l.pauser.endSlice(l.Now, l.Reads+uint64(events))
	}
	l.park.busy()
	if l.Now-l.trimmed > trimNs {
		l.trimmed = l.Now
		l.buffers.trim()
	}
}

// timeout returns how long the next poll may sleep, in milliseconds; -1 means for ever.
func (l *Loop) timeout(delay time.Duration, now int64) int {
	if l.retryAt != 0 {
		if now >= l.retryAt {
			l.retryListeners()
		} else if left := time.Duration(l.retryAt - now); delay < 0 || left < delay {
			delay = left
		}
	}
	if delay == 0 || l.hasWork() || len(l.hungUp) > 0 || l.Blocking != nil {
		return 0
	}
	if delay < 0 {
		return -1
	}
	return int((delay + time.Millisecond - 1) / time.Millisecond)
}

// poll fills l.events and returns their number. Without events it sleeps up to timeoutMs.
func (l *Loop) poll(timeoutMs int) int {
	if l.server.cfg.Rest != nil && timeoutMs != 0 {
		if rest := l.server.cfg.Rest(); rest > 0 {
			time.Sleep(rest)
			l.yielded = l.server.Mono()
			if timeoutMs > 0 {
				timeoutMs = max(timeoutMs-int(rest/time.Millisecond), 0)
			}
			if n := epollPoll(l.epfd, l.events); n > 0 || timeoutMs == 0 {
				return n
			}
		}
	}
	if timeoutMs == 0 || !l.idle && l.server.spareCPU && !l.pollIsVain() {
		if n := epollPoll(l.epfd, l.events); n > 0 {
			l.vainPolls = 0
			return n
		}
		l.vainPolls++
		if timeoutMs == 0 {
			return 0
		}
		if l.pollNs > 0 && !l.pauser.on && l.spinner.tries() {
			if n := l.spin(); n > 0 {
				l.vainPolls = 0
				return n
			}
		}
		if l.pauser.on {
			pause()
			if n := epollPoll(l.epfd, l.events); n > 0 {
				return n
			}
		}
	}
	if l.AwaitsAnswer && !l.idle && l.server.spareCPU && l.linger.tries(l.Now) {
		if n := l.pollForAnswer(); n > 0 {
			return n
		}
	}
	l.box.waiting.Store(true)
	if l.box.nonEmpty.Load() {
		l.box.waiting.Store(false)
		return 0
	}
	n := 0
	if l.idle {
		n = l.park.sleep(timeoutMs)
	} else {
		n = epollSleep(l.epfd, l.events, timeoutMs)
	}
	l.box.waiting.Store(false)
	return n
}

// pollIsVain reports whether the loop is to sleep without a poll for events before: where polling is dear, and the last
// looks found nothing, as with a client that sends the next request when it has the reply. Now and then the loop looks
// all the same.
func (l *Loop) pollIsVain() bool {
	if l.pollNs > 0 || l.pauser.on || l.vainPolls < vainPollsMax {
		return false
	}
	l.vainPolls++
	if l.vainPolls > vainPollsMax+vainPollsSkipped {
		l.vainPolls = 0
	}
	return true
}

// connOf returns the connection that an event belongs to, nil if there is none or it has ended since
// (N7).
func (l *Loop) connOf(ev *syscall.EpollEvent) *Conn {
	if ev.Fd < 0 || int(ev.Fd) >= len(l.slots) {
		return nil
	}
	if c := l.slots[ev.Fd]; c != nil && c.gen == uint32(ev.Pad) {
		return c
	}
	return nil
}

// dispatch handles one event.
func (l *Loop) dispatch(ev *syscall.EpollEvent) {
	if ev.Fd < 0 {
		if ev.Fd <= idListener {
			l.waiting = append(l.waiting, int(idListener-ev.Fd))
		}
		return
	}
	c := l.connOf(ev)
	if c == nil || c.flags&flagClosing != 0 {
		return
	}
	l.pauser.clients |= 1 << (c.slot & 63)
	events := ev.Events
	if events&evOut != 0 {
		c.sysFlush()
		c.maybeFinish()
		if c.flags&flagClosing != 0 {
			return
		}
	}
	if events&^evOut == 0 {
		return
	}
	ended := events&(evHalf|evHup|evErr) != 0
	if ended || events&evPri != 0 {
		c.flags |= flagReadOut
	}
	switch {
	case c.flags&flagCloseAfter != 0:
		if events&(evHup|evErr) != 0 {
			c.Close() // the peer is gone: nobody would read the rest of the output
		}
	case c.flags&flagParked != 0:
		c.flags |= flagUnread
		if events&evErr != 0 && c.flags&flagKeepOpen == 0 && len(c.in) == 0 && !inputWaits(c.fd) {
			c.Close()
		}
	case c.flags&flagReady != 0:
		c.flags |= flagUnread // the socket is read when the kept input has been served
	case ended:
		c.hangUp()
	default:
		l.readable(c)
	}
}

// hangUp puts c, whose peer has shut down sending, on the list of connections to read to their
// end.
func (c *Conn) hangUp() {
	c.flags |= flagUnread
	if c.flags&flagHungUp == 0 {
		c.flags |= flagHungUp
		c.loop.hungUp = append(c.loop.hungUp, c)
	}
}

// readHungUp reads once from the oldest connections whose peer has shut down sending, at most
// hangupsMax. Requests may stand before the end of the stream. In this case the end is read in
// the next round, after the replies have been written.
func (l *Loop) readHungUp() {
	end := min(l.hungUpAt+hangupsMax, len(l.hungUp))
	for i := l.hungUpAt; i < end; i++ {
		c := l.hungUp[i]
		l.hungUp[i] = nil
		c.flags &^= flagHungUp
		if c.flags&(flagClosing|flagCloseAfter|flagParked|flagReady) == 0 {
			l.readable(c)
		}
	}
	l.hungUpAt = end
	if end == len(l.hungUp) {
		l.hungUp, l.hungUpAt = l.hungUp[:0], 0
	}
}

// readAgain has c read once more in the next round.
func (c *Conn) readAgain() {
	c.flags |= flagUnread
	c.loop.queueTurn(c)
}

// receive reads once into b, which has room, and returns how many bytes came. If it returns 0 it
// has handled the end of the stream or the error. If the socket may hold more, c is read again in
// the next round.
func (c *Conn) receive(b []byte) int {
	c.loop.Reads++
	c.flags &^= flagUnread
	n, more := 0, false
	switch {
	case c.medium == nil:
		n = sock.Recv(c.fd, b)
	case c.medium.tls != nil:
		return c.receiveTLS(b)
	default:
		n, more = recvUnix(c.fd, b)
	}
	if n <= 0 {
		c.readFailed(n)
		return 0
	}
	if n == len(b) || more || c.flags&flagReadOut != 0 {
		c.readAgain()
	}
	return n
}

// readable reads from c and serves its input. Input of a paused connection is only kept.
func (l *Loop) readable(c *Conn) {
	switch {
	case c.flags&(flagPaused|flagLater) != 0:
		if n := c.receive(l.rbuf); n > 0 {
			c.extend(l.rbuf[:n])
			c.inputGrew()
			c.noLonger()
		}
	case len(c.in) == 0:
		if n := c.receive(l.rbuf); n > 0 {
			l.serveFresh(c, l.rbuf[:n])
		}
	case c.direct():
		l.readDirect(c)
	default:
		prefix := copy(l.rbuf, c.in)
		n := c.receive(l.rbuf[prefix:])
		if n == 0 {
			return
		}
		if prefix+n < c.need {
			c.extend(l.rbuf[prefix : prefix+n])
			c.inputGrew()
			return
		}
		c.keep(l.serve(c, l.rbuf[:prefix+n]))
	}
}

// readFailed handles a read that gave no bytes: n is 0 at the end of the stream, else -errno.
func (c *Conn) readFailed(n int) {
	if (n == 0 || isReset(syscall.Errno(-n))) && c.parkAtEnd() {
		c.flags |= flagUnread // the end is read again after Resume
		return
	}
	if c.outlives(syscall.Errno(-n)) {
		n = 0
	}
	if n == 0 && c.flags&flagLater != 0 {
		c.flags |= flagEnded | flagUnread // the end is read again when the kept requests have been served
		c.noLonger()
		return
	}
	if n == 0 && c.flags&flagKeepOpen != 0 {
		c.flags |= flagEnded
		return
	}
	if n == 0 && c.flags&flagFinish != 0 {
		c.CloseAfterWrite()
		return
	}
	switch syscall.Errno(-n) {
	case syscall.EAGAIN:
		c.flags &^= flagReadOut
	case syscall.EINTR:
		c.readAgain()
	default:
		c.Close()
	}
}

// adopt makes a Conn for an accepted connection and opens it on this loop.
func (l *Loop) adopt(in incoming) {
	if l.stopping {
		in.discard()
		l.count.Add(-1)
		return
	}
	c := &Conn{loop: l, Data: in.data}
	c.fd, c.peer, c.medium = int32(in.fd), in.peer, in.medium
	if c.encrypted() {
		c.medium.tls.adopted(c)
	}
	l.add(c)
	c.armed = evIn | evPri | evHalf | evEdge
	if err := l.control(syscall.EPOLL_CTL_ADD, in.fd, c.armed, c.slot, c.gen); err != nil {
		if hook := l.server.cfg.AcceptError; hook != nil {
			hook(err)
		}
		c.Close()
		return
	}
	l.open(c)
	if c.encrypted() {
		c.readAgain() // requests may have come with the end of the handshake
	}
}

// arm changes the events that are registered for c.
func (c *Conn) arm(events uint32) {
	if c.armed == events {
		return
	}
	c.armed = events
	if err := c.loop.control(syscall.EPOLL_CTL_MOD, int(c.fd), events, c.slot, c.gen); err != nil {
		c.Close()
	}
}

func (l *Loop) control(op, fd int, events uint32, id int32, gen uint32) error {
	ev := syscall.EpollEvent{Events: events, Fd: id, Pad: int32(gen)}
	return syscall.EpollCtl(l.epfd, op, fd, &ev)
}

// sysChanged is called when a flag of c has changed. A connection that was parked, and is now only
// paused, must be read again (E1).
func (c *Conn) sysChanged() {
	if c.flags&(flagUnread|flagParked|flagHungUp|flagClosing|flagCloseAfter) == flagUnread {
		c.loop.queueTurn(c)
	}
}

// sysServed is called at the turn of c, after its kept input was served if there was any. What
// waits in the socket is read now, or in the next round if replies have to be written first: the
// end of the stream may wait there, and c is closed when it is read.
func (c *Conn) sysServed(served bool) {
	if c.flags&(flagUnread|flagEnded) == 0 || c.flags&(flagClosing|flagCloseAfter|flagParked|flagReady) != 0 {
		return
	}
	if served || c.flags&flagDirty != 0 {
		c.loop.queueTurn(c)
		return
	}
	c.loop.readable(c)
}

// sysWriting reports whether another goroutine uses the output queue: never on Linux.
func (c *Conn) sysWriting() bool { return false }

// sysInWrite returns 0: a write ends before the loop does anything else.
func (c *Conn) sysInWrite() int { return 0 }

func (c *Conn) sysAcks() sock.Acks { return sock.ReadAcks(c.fd) }

func (c *Conn) sysRetransmissions() int { return sock.Retransmits(c.fd) }

// sysAwaitWritable has the output queue written when the socket takes more.
func (c *Conn) sysAwaitWritable() { c.arm(c.armed | evOut) }

// sysWrite writes b and returns the bytes written: 0 if the socket is full, -1 if the connection
// is broken.
func (c *Conn) sysWrite(b []byte) int {
	if c.silenced() {
		return -1
	}
	if c.encrypted() {
		return c.writeTLS(b)
	}
	c.loop.Writes++
	n := sock.Send(c.fd, b)
	if n >= 0 {
		return n
	}
	if e := syscall.Errno(-n); e == syscall.EAGAIN || e == syscall.EINTR {
		return 0
	}
	if c.outlives(syscall.Errno(-n)) {
		return len(b)
	}
	return -1
}

// sysFlush writes queued output until all is written, the socket is full, or flushMax bytes are
// written.
func (c *Conn) sysFlush() {
	if c.silenced() {
		return
	}
	if c.encrypted() {
		c.flushTLS()
		return
	}
	l := c.loop
	for written := 0; c.out != nil; {
		if c.out.size == 0 {
			c.emptied()
			return
		}
		l.pieces = c.out.collect(l.pieces[:0])
		total, pieces := 0, 0
		for i, chunk := range l.pieces {
			chunk = chunk[:min(len(chunk), flushMax-written-total)]
			if len(chunk) == 0 {
				break
			}
			l.iov[i].Base = &chunk[0]
			l.iov[i].SetLen(len(chunk))
			total += len(chunk)
			pieces++
		}
		l.Writes++
		n := sendAll(c.fd, l.iov[:pieces])
		clear(l.iov[:pieces])
		clear(l.pieces)
		if n < 0 {
			switch e := syscall.Errno(-n); {
			case e == syscall.EAGAIN || e == syscall.EINTR:
				n = 0
			case c.outlives(e):
				n = total
			default:
				c.Close()
				return
			}
		}
		c.wrote(n)
		if c.out.size == 0 {
			c.emptied()
			return
		}
		written += n
		if n < total || written >= flushMax {
			if n == total {
				c.armed &^= evOut // the socket would take more, and epoll reports this only if evOut is registered anew
			}
			c.sysAwaitWritable()
			c.reportPending()
			return
		}
	}
}

// emptied gives back the output queue of c, which has been written.
func (c *Conn) emptied() {
	c.loop.putQueue(c.out)
	c.out = nil
	c.arm(c.armed &^ evOut)
}

// sysSendFile is SendFile for a connection without queued output.
func (c *Conn) sysSendFile(f *os.File, from int64, n int) (sent int, ok bool) {
	if c.silenced() {
		return 0, true
	}
	if c.encrypted() {
		return 0, false
	}
	for sent < n {
		at := from + int64(sent)
		c.loop.Writes++
		took, err := syscall.Sendfile(int(c.fd), int(f.Fd()), &at, n-sent)
		switch {
		case took > 0:
			sent += took
		case err == syscall.EINTR:
		case err == syscall.EAGAIN:
			return sent, true
		case err == syscall.EPIPE || err == syscall.ECONNRESET:
			c.Close()
			return sent, true
		default: // sendfile does not work for this file or socket, or the file is shorter than the caller said
			return sent, sent > 0
		}
	}
	return sent, true
}

// sysLastFlush writes what the sockets take at once, before the loop ends.
func (l *Loop) sysLastFlush() {
	for _, c := range l.slots {
		if c != nil && c.flags&flagClosing == 0 && c.out != nil {
			c.sysFlush()
		}
	}
}

func (c *Conn) sysClose() {
	if c.encrypted() {
		c.medium.tls.end()
	}
	if c.loop.server.silent.Load() {
		shutDown(int(c.fd))
	}
	closeFd(int(c.fd))
	c.fd = -1
}
