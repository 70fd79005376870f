package network

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"kvorum/netloop/sock"
)

var errReset = failure("read", syscall.ECONNRESET)

// conn is one end of a connection:
//
//	Write ─► unsent, ending ─► transmit ─► inFlight, on a Link ─► the peer's received, ended ─► Read
type conn struct {
	owner   *Process
	peer    *conn
	local   net.Addr
	changed sync.Cond

	unsent               []byte
	ending               error // what follows unsent: io.EOF for a FIN, or errReset
	transmitting         bool  // a call of transmit is scheduled
	losses               int   // its failures in a row
	inFlight             []packet
	bytesInFlight        int
	acksInFlight         int
	ackedAt              time.Time // arrival of the last packet, since each one has an acknowledgement
	roundTrip, variation time.Duration
	received             []byte
	ended                error // what follows received

	shut, closed                bool // for writing; altogether
	readDeadline, writeDeadline time.Time
}

// packet is a part of the stream, and what follows it.
type packet struct {
	data   []byte
	ending error
	sentAt time.Time
}

func connectLocked(from, to *Process, source, target net.Addr) (near, far *conn) {
	near = &conn{owner: from, local: source, changed: sync.Cond{L: &from.net.mu}}
	far = &conn{owner: to, local: target, changed: sync.Cond{L: &from.net.mu}, peer: near}
	near.peer = far
	for _, c := range []*conn{near, far} {
		c.ackedAt, c.roundTrip = time.Now(), from.machine.roundTripLocked(to.machine)
		c.variation = c.roundTrip / 2
	}
	from.conns[near], to.conns[far] = true, true
	return near, far
}

// awaitLocked waits until ready returns true. deadline may change meanwhile.
func (c *conn) awaitLocked(op string, deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case c.closed:
			return failure(op, net.ErrClosed)
		case !deadline.IsZero() && time.Until(*deadline) <= 0:
			return failure(op, os.ErrDeadlineExceeded)
		case ready():
			return nil
		case deadline.IsZero():
			c.changed.Wait()
		default:
			alarm := time.AfterFunc(time.Until(*deadline), func() { c.owner.net.locked(c.changed.Broadcast) })
			c.changed.Wait()
			alarm.Stop()
		}
	}
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	defer c.owner.AwaitRunning()
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if err := c.awaitLocked("read", &c.readDeadline, func() bool { return len(c.received) > 0 || c.ended != nil }); err != nil {
		return 0, err
	}
	if len(c.received) == 0 {
		return 0, c.ended
	}
	if !c.peer.hasSpaceLocked() {
		c.peer.changed.Broadcast()
	}
	n := copy(b, c.received)
	c.received = c.received[n:]
	return n, nil
}

func (c *conn) hasSpaceLocked() bool {
	return len(c.unsent)+c.bytesInFlight+len(c.peer.received) < windowBytes
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if hook := c.owner.BeforeWrite; hook != nil {
		hook(b)
	}
	c.owner.AwaitRunning()
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if err := c.awaitLocked("write", &c.writeDeadline, func() bool { return c.shut || c.hasSpaceLocked() }); err != nil {
		return 0, err
	}
	if c.shut {
		return 0, failure("write", syscall.EPIPE)
	}
	c.unsent = append(c.unsent, b...)
	c.sendLocked()
	return len(b), nil
}

func (c *conn) sendLocked() {
	if !c.transmitting {
		c.transmitting = true
		time.AfterFunc(latency, func() { c.transmit(retransmitMin) })
	}
}

// transmit delivers what is unsent, or tries again after backoff.
func (c *conn) transmit(backoff time.Duration) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	peer := c.peer
	switch w := c.owner.machine.wires[peer.owner.machine]; {
	case c.closed && peer.closed:
	case !c.owner.machine.reachesLocked(peer.owner.machine), w.loses():
		c.losses++
		time.AfterFunc(backoff+w.roundTrip(), func() { c.transmit(min(2*backoff, retransmitMax)) })
		return
	case w != nil:
		c.launchLocked(w)
		return
	default:
		peer.receiveLocked(packet{data: c.unsent, ending: c.ending})
		c.ackedAt = time.Now()
	}
	c.unsent, c.transmitting, c.losses = c.unsent[:0], false, 0
}

// launchLocked puts the next packet on a wire. The one after it follows when that has left.
func (c *conn) launchLocked(w *wire) {
	size, wait := w.enqueue(len(c.unsent))
	p := packet{data: bytes.Clone(c.unsent[:size]), sentAt: time.Now()}
	c.unsent, c.losses = c.unsent[size:], 0
	if len(c.unsent) == 0 {
		p.ending = c.ending
	}
	c.inFlight = append(c.inFlight, p)
	c.bytesInFlight += size

	time.AfterFunc(wait+w.delay(), func() { c.owner.net.locked(c.landLocked) })
	time.AfterFunc(wait, func() {
		c.changed.L.Lock()
		c.transmitting = len(c.unsent) > 0 || c.ending != p.ending
		more := c.transmitting
		c.changed.L.Unlock()
		if more {
			c.transmit(retransmitMin)
		}
	})
}

// landLocked delivers the oldest packet in flight, so the order holds whichever timer fires first.
func (c *conn) landLocked() {
	p := c.inFlight[0]
	c.inFlight = c.inFlight[1:]
	c.bytesInFlight -= len(p.data)
	c.peer.receiveLocked(p)

	back := c.peer.owner.machine.wires[c.owner.machine]
	delay := back.delay()
	c.noteRoundTripLocked(time.Since(p.sentAt) + delay)
	if back.loses() { // the packet is repeated, and acknowledged again
		delay += retransmitMin + back.roundTrip()
	}
	c.acksInFlight++
	time.AfterFunc(delay, func() {
		c.owner.net.locked(func() {
			c.acksInFlight--
			c.ackedAt = time.Now()
		})
	})
}

func (c *conn) receiveLocked(p packet) {
	if c.closed {
		c.ending = errReset
		c.sendLocked()
		return
	}
	c.received, c.ackedAt = append(c.received, p.data...), time.Now()
	c.ended = cmp.Or(c.ended, p.ending)
	c.shut = c.shut || p.ending == errReset
	c.changed.Broadcast()
}

// Acks returns what TCP_INFO tells about acknowledgements.
func (c *conn) Acks() (acks sock.Acks) {
	c.owner.net.locked(func() {
		acks = sock.Acks{
			Known: true, Awaited: len(c.unsent)+c.bytesInFlight+c.acksInFlight > 0, Age: time.Since(c.ackedAt),
			RoundTrip: c.roundTrip + 4*c.variation,
		}
	})
	return acks
}

// noteRoundTripLocked smooths the round trips as RFC 6298 does.
func (c *conn) noteRoundTripLocked(sample time.Duration) {
	c.variation += ((c.roundTrip - sample).Abs() - c.variation) / 4
	c.roundTrip += (sample - c.roundTrip) / 8
}

// Retransmissions returns how often the unacknowledged bytes have been sent again, as TCP_INFO does.
func (c *conn) Retransmissions() (count int) {
	c.owner.net.locked(func() { count = max(c.losses-1, 0) })
	return count
}

// CloseWrite is that of a net.TCPConn.
func (c *conn) CloseWrite() error {
	c.owner.net.locked(func() { c.endLocked(io.EOF) })
	return nil
}

func (c *conn) endLocked(how error) {
	c.shut, c.ending = true, how
	c.sendLocked()
	c.changed.Broadcast()
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.owner.AwaitRunning()
	c.owner.net.locked(c.closeLocked)
	return nil
}

func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	delete(c.owner.conns, c)
	if len(c.received) > 0 {
		c.endLocked(errReset)
	} else {
		c.endLocked(io.EOF)
	}
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.peer.local }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.set(t, &c.readDeadline, &c.writeDeadline) }

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.set(t, &c.readDeadline) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.set(t, &c.writeDeadline) }

func (c *conn) set(t time.Time, deadlines ...*time.Time) error {
	c.owner.net.locked(func() {
		for _, deadline := range deadlines {
			*deadline = t
		}
		c.changed.Broadcast()
	})
	return nil
}
