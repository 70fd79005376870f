package sock

import (
	"net"
	"syscall"
	"time"
)

// Acks is what TCP knows about the acknowledgements of a connection's output. They come from the peer's kernel, whatever its process does.
type Acks struct {
	Known     bool
	Awaited   bool          // output is not acknowledged, although the peer has space for it
	Age       time.Duration // of the last acknowledgement
	RoundTrip time.Duration // the smoothed round trip, plus four times its variation (RFC 6298)
}

// AcksOf asks the kernel about a connection. One that is no socket can tell by a method Acks.
func AcksOf(conn net.Conn) (acks Acks) {
	switch c := conn.(type) {
	case interface{ Acks() Acks }:
		return c.Acks()
	case interface{ NetConn() net.Conn }: // TLS
		return AcksOf(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { acks = ReadAcks(int32(fd)) }) // fails for a closed connection
		}
	}
	return acks
}
