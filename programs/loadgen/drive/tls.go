package drive

import (
	"fmt"
	"net"

	"golang.org/x/sys/unix"

	"kvorum/programs/cmdline/link"
)

// After the handshake crypto/tls works on buffers, and the worker reads and writes the socket as it does without TLS.

// sealMax is how many bytes are encrypted before the socket has to take them.
const sealMax = 64 << 10

// encryption is the TLS layer of a conn.
type encryption struct {
	session net.Conn // reads from and writes to records
	records records
	sealed  int // bytes at the front of conn.rest that are in records.out
	sent    int // bytes of records.out that the socket has taken
}

// records takes the place of the socket below crypto/tls. It never waits.
type records struct {
	net.Conn // the former socket, which is closed
	in, out  []byte
}

// Read implements net.Conn. EAGAIN is a temporary error, after which crypto/tls continues within a record.
func (r *records) Read(b []byte) (int, error) {
	if len(r.in) == 0 {
		return 0, unix.EAGAIN
	}
	n := copy(b, r.in)
	r.in = r.in[n:]
	return n, nil
}

// Write implements net.Conn.
func (r *records) Write(b []byte) (int, error) {
	r.out = append(r.out, b...)
	return len(b), nil
}

// writeEncrypted writes to the socket once. Bytes of b count as written only when the socket has taken all their records; until
// then, the next call must begin with the same bytes.
func (c *conn) writeEncrypted(b []byte) (n int, err error) {
	e := c.tls
	if e.sealed == 0 {
		e.sealed, err = e.session.Write(b[:min(len(b), sealMax)])
		if err != nil {
			return 0, err
		}
	}
	n, err = c.write(e.records.out[e.sent:])
	if err != nil {
		return 0, err
	}
	e.sent += n
	if e.sent < len(e.records.out) {
		return 0, nil
	}
	n = e.sealed
	e.records.out, e.sealed, e.sent = e.records.out[:0], 0, 0
	return n, nil
}

// decrypt returns how many replies some encrypted input completes. It leaves no whole record in crypto/tls, where the poller would
// not see it.
func (c *conn) decrypt(in, scratch []byte) (done int, err error) {
	c.tls.records.in = in
	for {
		n, readErr := c.tls.session.Read(scratch)
		count, err := c.replies.Feed(scratch[:n])
		done += count
		switch {
		case err != nil:
			return done, err
		case readErr == nil:
		case readErr == unix.EAGAIN, done > 0: // the last reply may say why the server closes the connection
			return done, nil
		default:
			return 0, fmt.Errorf("Error: %s", link.Reason(readErr))
		}
	}
}

// endEncryption sends close_notify, so that the server does not log a broken connection.
func (c *conn) endEncryption() {
	_ = c.tls.session.Close()                      // reports that the former socket is closed already
	_, _ = c.write(c.tls.records.out[c.tls.sent:]) // the socket is closed next, whatever happens
}
