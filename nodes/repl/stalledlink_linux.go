package repl

import (
	"crypto/tls"
	"net"

	"golang.org/x/sys/unix"
)

// isRetransmitting reports whether TCP has repeated a segment several times without an answer.
func isRetransmitting(conn net.Conn) (stalled bool) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection is not stalled
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		stalled = err == nil && info.Retransmits > 1
	})
	return stalled
}
