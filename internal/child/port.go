package child

import (
	"errors"
	"os"
	"syscall"
)

// Port is a TCP port that the kernel gives to nobody who asks for a free one, until Release. A socket is bound to the port and never
// listens, so that a server with SO_REUSEADDR can listen there, also after a restart. The socket has all addresses: a server that
// listens on all of them does not start while another test has that port at 127.0.0.2.
type Port struct {
	Number int
	fd     int
}

// Reserve returns a Port that the kernel has chosen.
func Reserve() (Port, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		return Port{}, os.NewSyscallError("socket", err)
	}
	syscall.CloseOnExec(fd)
	p := Port{fd: fd}
	if err := p.Lend(true); err != nil {
		return Port{}, errors.Join(err, p.Release())
	}
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{}); err != nil {
		return Port{}, errors.Join(os.NewSyscallError("bind", err), p.Release())
	}
	addr, err := syscall.Getsockname(fd)
	if err != nil {
		return Port{}, errors.Join(os.NewSyscallError("getsockname", err), p.Release())
	}
	p.Number = addr.(*syscall.SockaddrInet4).Port
	return p, nil
}

// Lend says whether a server that names the port can begin to listen there, as it can after Reserve. Only Linux keeps it from doing so.
func (p Port) Lend(yes bool) error {
	reuse := 0
	if yes {
		reuse = 1
	}
	return os.NewSyscallError("setsockopt", syscall.SetsockoptInt(p.fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, reuse))
}

// Release gives the port back.
func (p Port) Release() error { return syscall.Close(p.fd) }

// ReservePort is Reserve for callers that only need the number and Release.
func ReservePort() (port int, release func() error, err error) {
	p, err := Reserve()
	if err != nil {
		return 0, nil, err
	}
	return p.Number, p.Release, nil
}
