package sock

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pollEnded is the event by which poll reports the end of the peer's stream.
const pollEnded = unix.POLLRDHUP

// Recv reads into b, which must not be empty. It returns the bytes read, 0 at the end of the
// stream, or -errno.
func Recv(fd int32, b []byte) int {
	n, _, e := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd),
		uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), 0, 0, 0)
	if e != 0 {
		return -int(e)
	}
	return int(n)
}

// Send writes b, which must not be empty, without raising SIGPIPE. It returns the bytes written
// or -errno.
func Send(fd int32, b []byte) int {
	n, _, e := syscall.RawSyscall6(syscall.SYS_SENDTO, uintptr(fd),
		uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), syscall.MSG_NOSIGNAL, 0, 0)
	if e != 0 {
		return -int(e)
	}
	return int(n)
}

// Retransmits is Retransmissions for a descriptor.
func Retransmits(fd int32) int {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return int(info.Retransmits)
}
