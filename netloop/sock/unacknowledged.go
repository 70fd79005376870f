package sock

import (
	"net"
	"syscall"
)

// Unacknowledged returns how many of the bytes that were written to a connection the peer's kernel has not acknowledged. A connection
// that is no socket can tell that by a method of the same name.
func Unacknowledged(conn net.Conn) (bytes int, known bool) {
	switch c := conn.(type) {
	case interface{ Unacknowledged() (bytes int) }:
		return c.Unacknowledged(), true
	case interface{ NetConn() net.Conn }: // TLS
		return Unacknowledged(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { bytes, known = SendQueue(int32(fd)) }) // fails for a closed connection
		}
	}
	return bytes, known
}
