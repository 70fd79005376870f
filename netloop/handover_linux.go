//go:build !portable

package netloop

import (
	"bytes"
	"net"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Sockets can go to another process, which serves them from then on:
//
//	old process                                   new process
//	Server.ListeningSockets ── descriptors ─────► Server.Inherit, ListenWith, CloseInherited
//	Server.ReleaseListeners
//	Conn.Detach ───────────── descriptor, input ► Server.Attach, Conn.Unread
//
// Closing a descriptor does not take its socket out of an epoll set while another process has the socket, too. So a socket
// that goes away is taken out by a call of its own.

// Carries says that sockets can be given to another process.
const Carries = true

// ListeningSockets returns the descriptors of all listeners. They are borrowed until their listeners are closed.
func (s *Server) ListeningSockets() (fds []int) {
	for _, ln := range s.openListeners() {
		ln.mu.Lock()
		if ln.fd >= 0 {
			fds = append(fds, ln.fd)
		}
		ln.mu.Unlock()
	}
	return fds
}

// ReleaseListeners closes all listeners after another process has got their sockets. The files of Unix sockets stay, and
// connections that have not been accepted yet wait for the other process.
func (s *Server) ReleaseListeners() {
	for _, ln := range s.openListeners() {
		s.removeListener(ln)
		ln.mu.Lock()
		if ln.fd >= 0 {
			ln.unregister()
			closeFd(ln.fd)
			ln.fd = -1
		}
		ln.mu.Unlock()
	}
}

// unregister takes the socket out of the epoll set of loop 0. ln.mu is held.
func (ln *Listener) unregister() {
	_ = ln.server.loops[0].control(syscall.EPOLL_CTL_DEL, ln.fd, 0, 0, 0) // fails if the socket was never registered
}

// Inherit gives the server the listening sockets of another process. ListenWith uses such a socket instead of making one, if
// the socket has the address that is asked for. The descriptors belong to the server.
func (s *Server) Inherit(fds []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inherited = append(s.inherited, fds...)
}

// CloseInherited closes the inherited sockets that ListenWith has not used, and removes the files of those that are Unix sockets.
func (s *Server) CloseInherited() {
	s.mu.Lock()
	unused := s.inherited
	s.inherited = nil
	s.mu.Unlock()
	for _, fd := range unused {
		if path, isUnix := socketPath(fd); isUnix && !s.listensAt(path) {
			_ = (&socketFile{path: path}).clear() // a file that stays refuses connections, too
		}
		closeFd(fd)
	}
}

// listensAt reports whether the file at a path is the socket of one of the server's listeners.
func (s *Server) listensAt(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && slices.ContainsFunc(s.openListeners(), func(ln *Listener) bool {
		return ln.file.made != nil && os.SameFile(info, ln.file.made)
	})
}

// socketPath returns the path that a Unix socket, or the listener that has accepted it, is bound to.
func socketPath(fd int) (path string, isUnix bool) {
	sa, _ := syscall.Getsockname(fd) // after an error sa is nil
	if a, ok := sa.(*syscall.SockaddrUnix); ok {
		return a.Name, true
	}
	return "", false
}

// inherit gives the listener the inherited socket that is bound to an address, "ip:port" or a path, and reports whether there is
// such a socket.
func (ln *Listener) inherit(address string, o *ListenOptions) bool {
	s := ln.server
	s.mu.Lock()
	at := slices.IndexFunc(s.inherited, func(fd int) bool {
		path, isUnix := socketPath(fd)
		return isUnix && path == address || !isUnix && socketName(fd) == address
	})
	if at >= 0 {
		ln.fd = s.inherited[at]
		s.inherited = slices.Delete(s.inherited, at, at+1)
	}
	s.mu.Unlock()
	if at < 0 {
		return false
	}
	// The socket works with its former options if it does not take the new ones.
	_ = syscall.Listen(ln.fd, o.Backlog)
	if o.Network == "unix" {
		ln.file.note(o.Mode)
		return true
	}
	setKeepAlive(ln.fd, max(s.keepAliveSec(), o.KeepAlive))
	reuse := 0
	if o.ReusePort {
		reuse = 1
	}
	_ = syscall.SetsockoptInt(ln.fd, syscall.SOL_SOCKET, unix.SO_REUSEPORT, reuse)
	return true
}

// Detach ends c for its loop and returns the socket, which stays connected and belongs to the caller, with a copy of the input
// that was not consumed. The handler's Closed is called as after Close. Detach does nothing, and ok is false, if c is encrypted,
// is closing, is being served, or has output that waits.
func (c *Conn) Detach() (fd int, input []byte, ok bool) {
	c.catchUp()
	if c.encrypted() || c.Closing() || c.loop.serving == c || c.out != nil {
		return -1, nil, false
	}
	fd = int(c.fd)
	if c.loop.control(syscall.EPOLL_CTL_DEL, fd, 0, 0, 0) != nil {
		return -1, nil, false
	}
	c.fd = -1
	c.Close()
	return fd, bytes.Clone(c.in), true
}

// Attach does what Adopt does, for a socket that Detach has returned in this process or another one. The descriptor belongs to the
// server, also after an error.
func (s *Server) Attach(fd int, data any) error {
	in := incoming{fd: fd}
	sa, _ := syscall.Getpeername(fd) // fails if the connection is broken, which its loop will notice
	switch a := sa.(type) {
	case *syscall.SockaddrInet4:
		in.peer = peerOf(&net.TCPAddr{IP: a.Addr[:], Port: a.Port})
	case *syscall.SockaddrInet6:
		in.peer = peerOf(&net.TCPAddr{IP: a.Addr[:], Port: a.Port})
	}
	if path, isUnix := socketPath(fd); isUnix {
		in.medium = &medium{unix: &Listener{addr: path, fd: -1}}
	}
	return s.assign(0).admit(in, data)
}
