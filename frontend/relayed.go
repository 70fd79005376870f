package frontend

import (
	"errors"
	"net"
	"os"
	"syscall"

	"kvorum/command"
)

// relayedClient is the Conn.Data of a connection of OpenRelayed until it has its session.
type relayedClient func(*command.Session)

// OpenRelayed returns a client connection to this server that comes through no listening socket, for a peer that the server itself has
// connected to. Protected mode and maxclients do not apply. prepare is called on the loop before the first request. Any goroutine.
func (f *Frontend) OpenRelayed(prepare func(*command.Session)) (net.Conn, error) {
	near, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	if err := f.net.Adopt(far, relayedClient(prepare)); err != nil {
		return nil, errors.Join(err, near.Close())
	}
	return near, nil
}

// socketPair returns two Unix sockets that are connected to each other.
func socketPair() (a, b net.Conn, err error) {
	syscall.ForkLock.RLock() // no child process must inherit the descriptors
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}

	fileA, fileB := os.NewFile(uintptr(fds[0]), "relay"), os.NewFile(uintptr(fds[1]), "relay")
	defer fileA.Close()
	defer fileB.Close()
	a, err = net.FileConn(fileA)
	if err != nil {
		return nil, nil, err
	}
	b, err = net.FileConn(fileB)
	if err != nil {
		return nil, nil, errors.Join(err, a.Close())
	}
	return a, b, nil
}
