//go:build !linux || portable

package netloop

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"
)

// TLS on a portable loop: the goroutines that read and write a connection use a tls.Conn in place
// of the socket.

// endMax is how long the end of a connection waits for the socket to take the message about it.
const endMax = 10 * time.Millisecond

// lastWords is the socket under a tls.Conn. It hides SetWriteDeadline, because crypto/tls would
// wait for five seconds at the end of a connection.
type lastWords struct {
	net.Conn
	turn atomic.Pointer[turn] // nil after the handshake
}

func (*lastWords) SetWriteDeadline(time.Time) error { return nil }

// Read implements net.Conn.
func (w *lastWords) Read(b []byte) (int, error) {
	if t := w.turn.Load(); t != nil {
		return t.read(w.Conn, b)
	}
	return w.Conn.Read(b)
}

// Write implements net.Conn.
func (w *lastWords) Write(b []byte) (int, error) {
	if t := w.turn.Load(); t != nil {
		return t.write(w.Conn, b)
	}
	return w.Conn.Write(b)
}

// waiting returns the socket of an accepted connection for its handshake.
func (in *incoming) waiting(t *turn) net.Conn {
	w := &lastWords{Conn: in.socket}
	w.turn.Store(t)
	return w
}

// encrypted is called after the handshake.
func (in *incoming) encrypted(conn *tls.Conn, waiting net.Conn) error {
	waiting.(*lastWords).turn.Store(nil)
	in.nc = conn
	return in.socket.SetDeadline(time.Time{})
}

// addresses returns the addresses of a connection during its handshake.
func (in *incoming) addresses(net.Conn) (remote, local string) {
	return address(in.socket.RemoteAddr()), address(in.socket.LocalAddr())
}

// Encrypted reports whether the connection uses TLS.
func (c *Conn) Encrypted() bool {
	_, ok := c.nc.(*tls.Conn)
	return ok
}

// secured returns the TLS layer of the connection, nil if it has none.
func (c *Conn) secured() *tls.Conn {
	conn, _ := c.nc.(*tls.Conn)
	return conn
}

// sysSealed returns 0: output stays in the queue until the socket has taken it.
func (c *Conn) sysSealed() int { return 0 }

// endTLS tells the peer of an encrypted connection that it ends.
func (c *Conn) endTLS() {
	if conn, ok := c.nc.(*tls.Conn); ok {
		// errors mean that the peer is gone
		_ = c.socket.SetWriteDeadline(time.Now().Add(endMax))
		_ = conn.CloseWrite()
	}
}
