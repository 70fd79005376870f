//go:build !portable

package netloop

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"kvorum/netloop/sock"
)

// TLS on a Linux loop.
//
//	socket ─one read─► loop's buffer ─Read─► tls.Conn ─► input of the connection
//	output ─► tls.Conn ─Write─► loop's buffer ─one write─► socket
//	                                            └ rest: transport.out
//
// crypto/tls decrypts and encrypts, and never touches the socket itself: the transport below it
// answers at once. A read without data gives a temporary error, which crypto/tls does not keep: it
// keeps the part of a record that has come, and goes on there at the next read. A write always
// succeeds.
//
// A connection whose transport has a rest in out has an output queue, perhaps an empty one, so that
// the rest is written when the socket takes more (T3).

const (
	sealMax    = 64 << 10  // most bytes of output that are encrypted before the socket takes them
	unsentMax  = 256 << 10 // most encrypted bytes that wait for the socket: sealMax, and answers to a peer that keeps asking for new keys
	minReceive = 4 << 10   // smallest buffer for encrypted input, however little the reader has

	joinedPieceMax = 4 << 10 // longest piece of output that is copied to share a record with others
)

// tlsBuffers are the buffers that the encrypted connections of a loop share. They are empty between
// two calls.
type tlsBuffers struct {
	in    []byte          // encrypted input of the connection that is being read
	out   []byte          // encrypted output of the connections that are being written
	sends []encryptedSend // whose output is in out, if the ring writes it

	joined []byte // scratch of transport.encrypt
}

// transport lies between the socket of a connection and crypto/tls, as the net.Conn of a tls.Conn.
// During the handshake reads and writes wait; later they never do.
type transport struct {
	conn     *tls.Conn
	file     *os.File // the socket during the handshake
	turn     *turn    // nil after the handshake
	loop     *Loop    // nil during the handshake
	fd       int32
	nextRead int    // size of the next read of the socket; 0 if the socket was already read in this turn
	got      int    // result of the last read of the socket, as of recv
	full     bool   // the last read of the socket filled its buffer
	in       []byte // encrypted input that conn has not taken yet
	out      []byte // encrypted output that the socket has not taken yet
	plain    int    // bytes of output in out, before encryption
}

// errNothingYet is the error of a read without data.
var errNothingYet net.Error = nothingYet{}

type nothingYet struct{}

func (nothingYet) Error() string   { return "no data yet" }
func (nothingYet) Timeout() bool   { return true }
func (nothingYet) Temporary() bool { return true }

var (
	errBroken = errors.New("connection is broken")
	errUnsent = errors.New("the peer does not read")
)

// waiting returns the transport of an accepted connection for its handshake. It owns the socket.
func (in *incoming) waiting(t *turn) net.Conn {
	return &transport{file: os.NewFile(uintptr(in.fd), "tls"), turn: t}
}

// encrypted is called after the handshake: it takes the socket from the transport, so that the
// runtime does not watch the socket any more.
func (in *incoming) encrypted(conn *tls.Conn, waiting net.Conn) error {
	t := waiting.(*transport)
	fd, err := t.control(func(fd uintptr) (int, error) {
		n, _, e := syscall.RawSyscall(syscall.SYS_FCNTL, fd, syscall.F_DUPFD_CLOEXEC, 0)
		if e != 0 {
			return -1, os.NewSyscallError("fcntl", e)
		}
		return int(n), nil
	})
	if err != nil {
		return err
	}
	_ = t.file.Close() // the other descriptor stays
	t.conn = conn
	in.fd, in.medium = fd, &medium{tls: t}
	return nil
}

// addresses returns the addresses of a connection during its handshake.
func (in *incoming) addresses(waiting net.Conn) (remote, local string) {
	// an error means that the socket is closed: the address stays empty
	_, _ = waiting.(*transport).control(func(fd uintptr) (int, error) {
		local = socketName(int(fd))
		return 0, nil
	})
	return hostPort(in.peer.addr(), int(in.peer.port)), local
}

// control calls fn with the descriptor of the socket, which cannot be closed meanwhile.
func (t *transport) control(fn func(fd uintptr) (int, error)) (n int, err error) {
	raw, err := t.file.SyscallConn()
	if err == nil {
		var failed error
		err = raw.Control(func(fd uintptr) { n, failed = fn(fd) })
		err = errors.Join(err, failed)
	}
	return n, err
}

// adopted is called when the loop takes the connection over, after the handshake.
func (t *transport) adopted(c *Conn) { t.loop, t.fd, t.file, t.turn = c.loop, c.fd, nil, nil }

// Read gives encrypted input to crypto/tls.
func (t *transport) Read(b []byte) (int, error) {
	if t.loop == nil {
		return t.turn.read(t.file, b)
	}
	if len(t.in) == 0 {
		if t.nextRead == 0 {
			return 0, errNothingYet
		}
		shared := &t.loop.tls
		if shared.in == nil {
			shared.in = make([]byte, readSize)
		}
		space := shared.in[:min(t.nextRead, readSize)]
		t.nextRead = 0
		t.got = sock.Recv(t.fd, space)
		switch e := syscall.Errno(-t.got); {
		case t.got > 0:
			t.in, t.full = space[:t.got], t.got == len(space)
		case t.got == 0:
			return 0, io.EOF
		case e == syscall.EAGAIN || e == syscall.EINTR:
			return 0, errNothingYet
		default:
			return 0, e
		}
	}
	n := copy(b, t.in)
	t.in = t.in[n:]
	return n, nil
}

// Write takes encrypted output from crypto/tls.
func (t *transport) Write(b []byte) (int, error) {
	switch {
	case t.loop == nil:
		return t.turn.write(t.file, b)
	case len(t.out) > unsentMax:
		return 0, errUnsent
	case len(t.out) > 0:
		t.out = append(t.out, b...)
	default:
		t.loop.tls.out = append(t.loop.tls.out, b...)
	}
	return len(b), nil
}

// push writes encrypted output once, and keeps what the socket does not take. If the connection is
// broken it drops the output, and returns the error.
func (t *transport) push() error {
	shared := &t.loop.tls
	b, own := t.out, len(t.out) > 0
	if !own {
		b = shared.out
	}
	if len(b) == 0 {
		return nil
	}
	shared.out = shared.out[:0]
	t.loop.Writes++
	n := sock.Send(t.fd, b)
	if e := syscall.Errno(-n); n < 0 && e != syscall.EAGAIN && e != syscall.EINTR {
		t.out, t.plain = nil, 0
		return e
	}
	switch rest := b[max(n, 0):]; {
	case len(rest) == 0:
		t.out, t.plain = nil, 0
	case own:
		t.out = rest
	default:
		t.out = bytes.Clone(rest)
	}
	return nil
}

// end tells the peer that the connection ends, if the socket takes it at once.
func (t *transport) end() {
	// the socket is closed now, whatever happens
	_ = t.conn.CloseWrite()
	_ = t.push()
}

// Close closes the socket during the handshake.
func (t *transport) Close() error { return t.file.Close() }

// SetDeadline limits the time of the handshake.
func (t *transport) SetDeadline(at time.Time) error { return t.file.SetDeadline(at) }

// SetReadDeadline does nothing: crypto/tls does not call it.
func (t *transport) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline does nothing: no write waits after the handshake.
func (t *transport) SetWriteDeadline(time.Time) error { return nil }

// LocalAddr returns no address; Conn.LocalAddr does.
func (t *transport) LocalAddr() net.Addr { return &net.TCPAddr{} }

// RemoteAddr returns no address; Conn.RemoteAddr does.
func (t *transport) RemoteAddr() net.Addr { return &net.TCPAddr{} }

// encrypted reports whether c has TLS.
func (c *Conn) encrypted() bool { return c.medium != nil && c.medium.tls != nil }

// Encrypted reports whether the connection uses TLS.
func (c *Conn) Encrypted() bool { return c.encrypted() }

// secured returns the TLS layer of the connection, nil if it has none.
func (c *Conn) secured() *tls.Conn {
	if !c.encrypted() {
		return nil
	}
	return c.medium.tls.conn
}

// sysSealed returns the bytes of output that are encrypted but not written yet.
func (c *Conn) sysSealed() int {
	if c.encrypted() {
		return c.medium.tls.plain
	}
	return 0
}

// receiveTLS is receive for a connection with TLS: it reads once from the socket and decrypts as
// much as fits into b. Input may wait inside crypto/tls, of which epoll knows nothing (T2): if b is
// full, c is read again in the next round.
func (c *Conn) receiveTLS(b []byte) int {
	t := c.medium.tls
	t.nextRead, t.got, t.full = max(len(b), minReceive), 0, false
	return c.decrypt(b)
}

// decrypt is receiveTLS after the transport has been told what it has received, and how much it may still read.
func (c *Conn) decrypt(b []byte) (n int) {
	t := c.medium.tls
	var err error
	for n < len(b) && err == nil {
		var more int
		more, err = t.conn.Read(b[n:])
		n += more
	}
	if len(t.in) == 0 {
		t.in = nil
	} else if t.got > 0 {
		t.in = bytes.Clone(t.in) // b is full, and the loop needs its buffer for other connections
	}
	if !c.pushTLS() && err == errNothingYet {
		err = errBroken
	}
	switch {
	case err == errNothingYet:
		if t.got == -int(syscall.EAGAIN) {
			c.flags &^= flagReadOut
		} else if t.full || t.got < 0 || c.flags&flagReadOut != 0 {
			c.readAgain()
		}
	case err == nil || n > 0:
		c.readAgain() // crypto/tls repeats its error
	case err == io.EOF:
		c.readFailed(0)
	case isReset(err):
		c.readFailed(-int(syscall.ECONNRESET))
	default:
		c.Close()
	}
	return n
}

// pushTLS writes the encrypted output of c once. A rest is written when the socket takes more. It
// returns false if the connection is broken.
func (c *Conn) pushTLS() bool {
	t := c.medium.tls
	if err := t.push(); err != nil {
		return c.outlives(err)
	}
	if len(t.out) > 0 {
		c.awaitUnsent()
	}
	return true
}

// awaitUnsent has the rest in the transport written when the socket takes more (T3).
func (c *Conn) awaitUnsent() {
	if c.out == nil {
		c.out = c.loop.takeQueue()
	}
	c.sysAwaitWritable()
}

// writeTLS is sysWrite for a connection with TLS. What it returns counts as written, although some
// of it may wait in the transport.
func (c *Conn) writeTLS(b []byte) (taken int) {
	t := c.medium.tls
	for taken < len(b) && taken < flushMax && len(t.out) == 0 {
		part := b[taken:min(len(b), taken+sealMax)]
		if _, err := t.conn.Write(part); err != nil {
			return -1
		}
		t.plain = len(part)
		taken += len(part)
		if !c.pushTLS() {
			return -1
		}
	}
	if taken == len(b) && len(t.out) > 0 {
		c.reportPending() // the caller does so only if it has to queue something
	}
	return taken
}

// flushTLS is sysFlush for a connection with TLS.
func (c *Conn) flushTLS() {
	l, t := c.loop, c.medium.tls
	for written := 0; c.out != nil; {
		if !c.pushTLS() {
			c.Close()
			return
		}
		switch {
		case len(t.out) > 0:
			c.reportPending()
			return
		case c.out.size == 0:
			c.emptied()
			return
		case written >= flushMax:
			c.armed &^= evOut // as in sysFlush
			c.sysAwaitWritable()
			c.reportPending()
			return
		}
		l.pieces = c.out.collect(l.pieces[:0])
		total, err := t.encrypt(l.pieces)
		clear(l.pieces)
		if err != nil {
			c.Close()
			return
		}
		c.wrote(total)
		t.plain = total
		written += total
	}
}

// encrypt encrypts up to sealMax bytes of some pieces, and returns their number. Short pieces, such as messages, share a record: a
// record costs both sides more than the copy.
func (t *transport) encrypt(pieces [][]byte) (total int, err error) {
	shared := &t.loop.tls
	for len(pieces) > 0 && total < sealMax && err == nil {
		count := 1
		for count < len(pieces) && len(pieces[count-1]) <= joinedPieceMax && len(pieces[count]) <= joinedPieceMax {
			count++
		}
		plain := pieces[0]
		if count > 1 {
			shared.joined = shared.joined[:0]
			for i := 0; i < count && total+len(shared.joined) < sealMax; i++ {
				shared.joined = append(shared.joined, pieces[i]...)
			}
			plain = shared.joined
		}
		plain, pieces = plain[:min(len(plain), sealMax-total)], pieces[count:]
		_, err = t.conn.Write(plain)
		total += len(plain)
	}
	return total, err
}
