//go:build !portable

package netloop

import (
	"bytes"

	"kvorum/netloop/uring"
)

// TLS connections use the ring like others. Their input is decrypted when its connection is served. Their output is
// encrypted into one buffer, and cannot be taken back then: it counts as written, and what the socket has not taken waits in
// the transport, as after any short write (T3).

// encryptedSend is the output of one connection in tlsBuffers.out.
type encryptedSend struct {
	c      *Conn
	result int // index of its result in the ring
	end    int // it begins where the one before ends
	plain  int // bytes before encryption
}

// serveEncrypted is serveReceived for a connection with TLS.
func (l *Loop) serveEncrypted(c *Conn, input []byte) {
	t := c.medium.tls
	if c.flags&flagPaused != 0 { // a request of another connection has paused this one since its input was read
		t.in = bytes.Clone(input)
		c.readAgain()
		return
	}
	t.in, t.got, t.full, t.nextRead = input, len(input), false, 0
	if len(input) == ringBytesMax { // the socket may hold more: read as much as without the ring
		t.nextRead = readSize - ringBytesMax
	}
	if n := c.decrypt(l.rbuf); n > 0 {
		l.serveFresh(c, l.rbuf[:n])
	}
}

// encryptForRing is addSend for a connection with TLS. It leaves b to an ordinary write if earlier output still waits, if the
// buffer is full, or if the connection is broken.
func (l *Loop) encryptForRing(result int, c *Conn, b []byte) {
	t, shared := c.medium.tls, &l.tls
	begin := len(shared.out)
	if len(t.out) > 0 || begin >= sealMax {
		return
	}
	if _, err := t.conn.Write(b); err != nil {
		shared.out = shared.out[:begin]
		return
	}
	shared.sends = append(shared.sends, encryptedSend{c: c, result: result, end: len(shared.out), plain: len(b)})
}

// addSends gives the encrypted output to the ring. That must wait until all is encrypted, because the buffer moves as it grows.
func (shared *tlsBuffers) addSends(r *uring.Ring) {
	begin := 0
	for _, s := range shared.sends {
		r.Send(s.result, s.c.fd, shared.out[begin:s.end])
		begin = s.end
	}
}

// endSends keeps what the sockets have not taken, and changes the ring's results to bytes before encryption. An error is found
// again when the rest is written.
func (shared *tlsBuffers) endSends(r *uring.Ring) {
	begin := 0
	for _, s := range shared.sends {
		sent := max(int(r.Results[s.result]), 0)
		if rest := shared.out[begin+sent : s.end]; len(rest) > 0 {
			t := s.c.medium.tls
			t.out, t.plain = bytes.Clone(rest), s.plain
			s.c.awaitUnsent()
		}
		r.Results[s.result] = int32(s.plain)
		begin = s.end
	}
	clear(shared.sends)
	shared.sends, shared.out = shared.sends[:0], shared.out[:0]
}
