package repl

import (
	"net"

	"golang.org/x/sys/unix"
)

func socketRetransmissions(conn *net.TCPConn) (count int) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection is not stalled
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			count = int(info.Retransmits)
		}
	})
	return count
}
