package child

import (
	"errors"
	"os"
	"syscall"
)

// ReservePort returns a TCP port that no other program gets until release is called. A
// socket is bound to the port and never listens, so that a server with SO_REUSEADDR can listen
// there, also after a restart. The socket has all addresses: a server that listens on all of them
// does not start while another test has that port at 127.0.0.2.
func ReservePort() (port int, release func() error, err error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return 0, nil, os.NewSyscallError("socket", err)
	}
	syscall.CloseOnExec(fd)
	release = func() error { return syscall.Close(fd) }
	if err := syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
		return 0, nil, errors.Join(os.NewSyscallError("setsockopt", err), release())
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{}); err != nil {
		return 0, nil, errors.Join(os.NewSyscallError("bind", err), release())
	}
	addr, err := syscall.Getsockname(fd)
	if err != nil {
		return 0, nil, errors.Join(os.NewSyscallError("getsockname", err), release())
	}
	return addr.(*syscall.SockaddrInet4).Port, release, nil
}
