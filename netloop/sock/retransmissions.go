package sock

import (
	"net"
	"syscall"
)

// BackedOff is the number of retransmissions from which the next one is over a second away, and mere packet loss is unlikely. TCP
// doubles the time between them, so such a connection stays silent after an outage for up to as long again.
const BackedOff = 3

// Retransmissions returns how often in a row TCP has repeated a segment without an answer; 0 if that is not known. A connection that is
// no socket can tell that by a method of the same name.
func Retransmissions(conn net.Conn) (count int) {
	switch c := conn.(type) {
	case interface{ Retransmissions() (count int) }:
		return c.Retransmissions()
	case interface{ NetConn() net.Conn }: // TLS
		return Retransmissions(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { count = Retransmits(int32(fd)) }) // fails for a closed connection
		}
	}
	return count
}
