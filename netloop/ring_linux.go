//go:build !portable

package netloop

import (
	"syscall"

	"kvorum/netloop/sock"
	"kvorum/netloop/uring"
)

// A round that serves several connections reads from all of them with one system call, and writes
// to all of them with one system call, if the loop has a ring:
//
//	epoll ─► events ─► receive from all ─► Serve, Serve, Serve ─► send to all
//
// This saves a twentieth of the processor time, and a quarter where entering the kernel is dear (docs/design/event-loop.md).
//
// The ring does only what usually succeeds. Where it received nothing, or sent less than all, an
// ordinary system call tries again and handles what is wrong: the end of a stream, a broken
// connection, a full socket. So connections behave the same with and without a ring.
//
// With TLS the ring carries the encrypted bytes: see ring_tls_linux.go.

const (
	togetherMin  = 2        // fewest connections for which a loop uses its ring
	ringBytesMax = 16 << 10 // most bytes that the ring receives from one connection, or sends from its output queue
)

// startRings gives each loop a ring, if Config.IOUring asks for it and the system allows it.
func (s *Server) startRings() {
	if s.cfg.IOUring == IOUringNo {
		return
	}
	for _, l := range s.loops {
		r, err := uring.New()
		if err == nil {
			l.ring, l.togetherMin = r, togetherMin
			l.ringBuf, err = syscall.Mmap(-1, 0, uring.Size*ringBytesMax, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
		}
		if err != nil {
			l.releaseRing()
			s.ringFailed(err)
			return
		}
		s.rings.Add(1)
	}
}

// releaseRing gives back what the ring of the loop has from the system.
func (l *Loop) releaseRing() {
	if l.ring != nil {
		l.ring.Close()
	}
	if l.ringBuf != nil {
		_ = syscall.Munmap(l.ringBuf) // fails for memory that is not mapped, and this memory is
	}
	l.ring, l.ringBuf = nil, nil
}

// perform performs the calls that were added to the ring and returns their number. Too few of them
// are dropped, unless some have been encrypted for it. If the ring fails, the loop goes on without one.
func (l *Loop) perform() (count uint64) {
	r := l.ring
	if r.Count() < l.togetherMin && len(l.tls.sends) == 0 {
		return 0
	}
	count = uint64(r.Count())
	if err := r.Perform(); err != nil {
		r.Close()
		l.ring = nil
		l.server.rings.Add(-1)
		l.server.ringFailed(err)
	}
	return count
}

// dispatchAll handles the events of a round.
func (l *Loop) dispatchAll(events []syscall.EpollEvent) {
	for l.ring != nil && len(events) >= l.togetherMin {
		batch := events[:min(len(events), uring.Size)]
		l.receiveAll(batch)
		for i := range batch {
			if n := int(l.received[i]); n > 0 {
				l.serveReceived(l.slots[batch[i].Fd], l.ringBuf[i*ringBytesMax:][:n])
			} else {
				l.dispatch(&batch[i])
			}
		}
		events = events[len(batch):]
	}
	for i := range events {
		l.dispatch(&events[i])
	}
}

// receiveAll reads once from each connection that has new input and nothing else to handle.
// l.received has the number of bytes that came; they are in l.ringBuf.
func (l *Loop) receiveAll(events []syscall.EpollEvent) {
	const special = flagClosing | flagCloseAfter | flagPaused | flagLater | flagReady | flagUnread | flagReadOut
	r := l.ring
	r.Begin()
	for i := range events {
		c := l.connOf(&events[i])
		if c == nil {
			continue
		}
		onlyInput := events[i].Events == evIn && c.flags&special == 0
		usesSharedBuffer := len(c.in) == 0 && !c.bulky
		if onlyInput && usesSharedBuffer && (c.medium == nil || c.encrypted()) {
			r.Receive(i, c.fd, l.ringBuf[i*ringBytesMax:][:ringBytesMax])
		}
	}
	l.Reads += l.perform()
	l.received = r.Results // replies that are written meanwhile need the ring's own results
}

// serveReceived serves input that was read together with that of other connections.
func (l *Loop) serveReceived(c *Conn, input []byte) {
	if c.flags&(flagClosing|flagCloseAfter) != 0 {
		return
	}
	l.pauser.clients |= 1 << (c.slot & 63)
	if c.encrypted() {
		l.serveEncrypted(c, input)
		return
	}
	full := len(input) == ringBytesMax // the socket may hold more
	if c.flags&flagPaused != 0 {       // a request of another connection has paused this one since its input was read
		if full {
			c.readAgain()
		}
		c.extend(input)
		c.inputGrew()
		return
	}
	if full { // read as much as without the ring
		n := copy(l.rbuf, input)
		more := sock.Recv(c.fd, l.rbuf[n:])
		n += max(more, 0)
		if more <= 0 || n == len(l.rbuf) {
			c.readAgain()
		}
		input = l.rbuf[:n]
	}
	l.serveFresh(c, input)
}

// sendDelayed writes the delayed replies and notes in each how much the socket took.
func (l *Loop) sendDelayed() {
	begin := 0
	for all := l.delayed; l.ring != nil && len(all) >= l.togetherMin && !l.server.silent.Load(); {
		batch := all[:min(len(all), uring.Size)]
		all = all[len(batch):]
		r := l.ring
		r.Begin()
		for i := range batch {
			l.addSend(i, batch[i].c, l.delayedBytes[begin:batch[i].end])
			begin = batch[i].end
		}
		l.performSends()
		for i := range batch {
			batch[i].sent = max(int(r.Results[i]), 0)
		}
	}
}

// sendDirty writes the short output queues that wait for the end of the round.
func (l *Loop) sendDirty() {
	if l.ring == nil || len(l.dirty) < l.togetherMin || l.server.silent.Load() {
		return
	}
	r, batch := l.ring, l.dirty[:min(len(l.dirty), uring.Size)]
	r.Begin()
	for i, c := range batch {
		if c.flags&flagClosing == 0 && c.out != nil {
			if b := c.out.only(); len(b) > 0 && len(b) <= ringBytesMax {
				l.addSend(i, c, b)
			}
		}
	}
	l.performSends()
	for i, c := range batch {
		if n := int(r.Results[i]); n > 0 {
			c.wrote(n)
		}
	}
}

// addSend has the next performSends write b to c. The ring's result i then says how much of b counts as written.
func (l *Loop) addSend(i int, c *Conn, b []byte) {
	if c.encrypted() {
		l.encryptForRing(i, c, b)
	} else {
		l.ring.Send(i, c.fd, b)
	}
}

// performSends writes what addSend was given.
func (l *Loop) performSends() {
	r := l.ring // perform may give it up
	l.tls.addSends(r)
	l.Writes += l.perform()
	l.tls.endSends(r)
}

// only returns the unwritten bytes if they are in one piece, else nil. They are borrowed.
func (q *outQueue) only() []byte {
	if len(q.chunks)-q.head != 1 {
		return nil
	}
	return q.chunks[q.head].b[q.offset:]
}
