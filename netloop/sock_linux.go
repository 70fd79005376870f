//go:build !portable

package netloop

import (
	"syscall"
	"unsafe"
)

// System calls of the Linux loop. The calls that every request needs are raw: the sockets do not
// block, so the Go scheduler need not know of the call.

// recvUnix is recv for a Unix socket. more means that the read stopped behind a message that came
// with descriptors, and that more data may follow. The system closes the descriptors, because
// recvUnix has no room for them.
func recvUnix(fd int32, b []byte) (n int, more bool) {
	iov := syscall.Iovec{Base: &b[0], Len: uint64(len(b))}
	msg := syscall.Msghdr{Iov: &iov, Iovlen: 1}
	got, _, e := syscall.RawSyscall(syscall.SYS_RECVMSG, uintptr(fd), uintptr(unsafe.Pointer(&msg)), 0)
	if e != 0 {
		return -int(e), false
	}
	return int(got), msg.Flags&syscall.MSG_CTRUNC != 0
}

// inputWaits reports whether the socket holds data to read.
func inputWaits(fd int32) bool {
	var b [1]byte
	n, _, e := syscall.RawSyscall6(syscall.SYS_RECVFROM, uintptr(fd),
		uintptr(unsafe.Pointer(&b[0])), 1, syscall.MSG_PEEK, 0, 0)
	return e == 0 && n > 0
}

// sendAll is send for several pieces of memory in one system call.
func sendAll(fd int32, pieces []syscall.Iovec) int {
	msg := syscall.Msghdr{Iov: &pieces[0], Iovlen: uint64(len(pieces))}
	n, _, e := syscall.RawSyscall(syscall.SYS_SENDMSG, uintptr(fd),
		uintptr(unsafe.Pointer(&msg)), syscall.MSG_NOSIGNAL)
	if e != 0 {
		return -int(e)
	}
	return int(n)
}

// epollPoll gets events without sleeping. An error counts as no events: the only possible one is
// an interruption.
func epollPoll(epfd int, events []syscall.EpollEvent) int {
	n, _, e := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epfd),
		uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0)
	if e != 0 {
		return 0
	}
	return int(n)
}

// epollSleep gets events. Without events it sleeps up to timeoutMs (-1: for ever).
func epollSleep(epfd int, events []syscall.EpollEvent, timeoutMs int) int {
	n, _, e := syscall.Syscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epfd),
		uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), uintptr(timeoutMs), 0, 0)
	if e != 0 {
		return 0
	}
	return int(n)
}

func eventFd() (int, error) {
	fd, _, e := syscall.RawSyscall(syscall.SYS_EVENTFD2, 0, syscall.O_CLOEXEC|syscall.O_NONBLOCK, 0)
	if e != 0 {
		return -1, e
	}
	return int(fd), nil
}

// closeFd closes a descriptor. An error is ignored: the descriptor is closed all the same.
func closeFd(fd int) {
	syscall.RawSyscall(syscall.SYS_CLOSE, uintptr(fd), 0, 0)
}
