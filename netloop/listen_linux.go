//go:build !portable

package netloop

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"kvorum/base/clock"
	"kvorum/internal/invariants"
)

// Listener is a listening socket. Its methods may be called from any goroutine.
type Listener struct {
	server  *Server
	id      int
	addr    string // bound address, "ip:port"; the path of a Unix socket
	file    socketFile
	medium  *medium // for connections of a Unix socket; else nil
	tls     *TLS    // nil if connections are not encrypted
	data    any     // for Conn.Data of accepted connections
	refusal []byte  // see ListenOptions.Refusal

	mu      sync.Mutex // held while accepting, so that fd cannot be reused by another file
	fd      int        // -1 when closed
	resting bool       // no events until retryAt of loop 0, after an accept that failed
}

// peerAddr is the address of a TCP peer, without a pointer.
type peerAddr struct {
	ip   [16]byte // an IPv4 address uses the first four bytes
	port uint16
	kind uint8 // 4 for IPv4, 6 for IPv6, 0 for a Unix socket
}

// listen makes, registers and returns a listener.
func (s *Server) listen(o *ListenOptions) (*Listener, error) {
	ln := &Listener{server: s, fd: -1, tls: o.TLS, data: o.Data, refusal: o.refusal()}
	if err := ln.bind(o); err != nil {
		return nil, err
	}
	if err := s.addListener(ln); err != nil {
		// the caller needs err; an error of closing adds nothing
		_ = ln.closeSocket()
		return nil, err
	}
	if err := ln.register(); err != nil {
		_ = ln.Close() // as above
		return nil, err
	}
	return ln, nil
}

// register adds the socket to the epoll set of loop 0. Shutdown closes the listeners before it
// releases the epoll set, so the set exists while ln.mu is held and fd is open.
func (ln *Listener) register() error {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.fd < 0 {
		return ErrShutdown
	}
	return ln.server.loops[0].control(syscall.EPOLL_CTL_ADD, ln.fd, evIn, int32(idListener-ln.id), 0)
}

// Addr returns the bound address, "ip:port", or the path of a Unix socket.
func (ln *Listener) Addr() string { return ln.addr }

// Close closes the socket and removes the file of a Unix socket, unless another process has
// replaced it. Accepted connections stay open; connections that have not been accepted yet are
// refused. Closing twice is harmless.
func (ln *Listener) Close() error {
	ln.server.removeListener(ln)
	return ln.closeSocket()
}

func (ln *Listener) closeSocket() error {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.fd < 0 {
		return nil
	}
	err := ln.file.remove()
	ln.unregister() // another process may have the socket, too
	if ln.server.cfg.Unshared {
		shutDown(ln.fd)
	}
	closeFd(ln.fd)
	ln.fd = -1
	return err
}

// bind makes the listening socket that o asks for.
func (ln *Listener) bind(o *ListenOptions) error {
	if o.Network == "unix" {
		return ln.bindUnix(o)
	}
	if o.Network != "tcp" {
		return fmt.Errorf("unknown network")
	}
	tcp, err := resolve(o.Addr)
	if err != nil {
		return err
	}
	family, sa := syscall.AF_INET6, syscall.Sockaddr(nil)
	ip := tcp.Addr()
	if ip.Is4() {
		family, sa = syscall.AF_INET, &syscall.SockaddrInet4{Port: int(tcp.Port()), Addr: ip.As4()}
	} else {
		sa6 := &syscall.SockaddrInet6{Port: int(tcp.Port()), Addr: ip.As16()}
		if zone := ip.Zone(); zone != "" {
			nic, err := net.InterfaceByName(zone)
			if err != nil {
				return err
			}
			sa6.ZoneId = uint32(nic.Index)
		}
		sa = sa6
	}
	if !ln.inherit(hostPort(ip.WithZone(""), int(tcp.Port())), o) {
		if err := ln.open(family, sa, o); err != nil {
			return err
		}
	}
	ln.addr = socketName(ln.fd)
	return nil
}

// bindUnix makes a Unix socket at a path.
func (ln *Listener) bindUnix(o *ListenOptions) error {
	name := o.Addr
	if strings.HasPrefix(name, "@") {
		name = "./" + name // package syscall would take it for a socket without a file
	}
	ln.addr, ln.file.path, ln.medium = o.Addr, name, &medium{unix: ln}
	if _, err := os.Lstat(name); err == nil && ln.inherit(name, o) { // nobody could reach a socket whose file is gone
		return nil
	}
	if err := ln.file.clear(); err != nil {
		return err
	}
	return ln.open(syscall.AF_UNIX, &syscall.SockaddrUnix{Name: name}, o)
}

// open makes a listening socket that is bound to sa.
func (ln *Listener) open(family int, sa syscall.Sockaddr, o *ListenOptions) (err error) {
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer func() {
		if err != nil {
			closeFd(fd)
		}
	}()
	if family != syscall.AF_UNIX {
		// On Linux a connection inherits the options of its listener, so that they need not be
		// set for each connection.
		if err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
		if err = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_NODELAY, 1); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
		if o.ReusePort {
			if err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, unix.SO_REUSEPORT, 1); err != nil {
				return os.NewSyscallError("setsockopt", err)
			}
		}
		if sec := max(ln.server.keepAliveSec(), o.KeepAlive); sec > 0 {
			setKeepAlive(fd, sec)
		}
		if o.Mark != 0 {
			_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_MARK, int(o.Mark)) // needs a privilege
		}
	}
	if family == syscall.AF_INET6 {
		if err = syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 1); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
	}
	if err = syscall.Bind(fd, sa); err != nil {
		return os.NewSyscallError("bind", err)
	}
	if family == syscall.AF_UNIX {
		ln.file.note(o.Mode)
	}
	if err = syscall.Listen(fd, o.Backlog); err != nil {
		return os.NewSyscallError("listen", err)
	}
	ln.fd = fd
	return nil
}

// setKeepAlive lets the system send probes after sec idle seconds, three of them sec/3 apart; sec
// <= 0 turns probes off. Errors are ignored: a client without probes is better than none.
func setKeepAlive(fd, sec int) {
	if sec <= 0 {
		_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 0)
		return
	}
	_ = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1)
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, sec)
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, max(sec/3, 1))
	_ = syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT, 3)
}

// applyKeepAlive sets the keepalive option on the listening socket; new connections inherit it.
func (ln *Listener) applyKeepAlive() {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.fd >= 0 && ln.file.path == "" {
		setKeepAlive(ln.fd, ln.server.keepAliveSec())
	}
}

// accept takes a batch of connections from a listener and spreads them over the loops.
func (l *Loop) accept(id int) {
	ln := l.server.listener(id)
	if ln == nil {
		return
	}
	n, err := l.acceptBatch(ln)
	for i := range n {
		in := incoming{fd: l.accepts[i], peer: l.peers[i], medium: ln.medium, data: ln.data}
		if ln.tls != nil {
			l.server.encrypt(in, ln.tls)
			continue
		}
		to := l.server.assign(l.nextLoop)
		l.nextLoop = to.ID + 1
		if to == l {
			l.adopt(in)
		} else if !to.deliver(in) {
			in.discard()
			to.count.Add(-1)
		}
	}
	if err != nil {
		l.acceptFailed(err)
	}
}

// acceptBatch takes up to acceptsMax connections into l.accepts and l.peers. After an error that
// will not go away at once, such as a lack of descriptors, the listener rests until l.retryAt.
func (l *Loop) acceptBatch(ln *Listener) (n int, err error) {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.fd < 0 {
		return 0, nil
	}
	for range l.accepts {
		fd, e := accept(ln.fd, &l.peers[n])
		switch e {
		case 0:
			if l.server.refuseForReserve(fd, ln.refusal) {
				closeFd(fd)
				continue
			}
			l.accepts[n] = fd
			n++
		case syscall.EAGAIN:
			return n, nil
		case syscall.EINTR, syscall.ECONNABORTED, syscall.EPROTO, syscall.ENETDOWN, syscall.ENOPROTOOPT,
			syscall.EHOSTDOWN, syscall.ENONET, syscall.EHOSTUNREACH, syscall.EOPNOTSUPP, syscall.ENETUNREACH:
			// These errors belong to the connection that was to be accepted: accept(2) says to go
			// on.
			return n, nil
		default:
			ln.resting = true
			l.setListenerEvents(ln, 0)
			return n, os.NewSyscallError("accept4", e)
		}
	}
	return n, nil
}

// setListenerEvents changes the events that epoll reports for a listener; 0 for none.
func (l *Loop) setListenerEvents(ln *Listener, events uint32) {
	if err := l.control(syscall.EPOLL_CTL_MOD, ln.fd, events, int32(idListener-ln.id), 0); err != nil {
		invariants.Fail("netloop: epoll_ctl of a listener: %v", err)
	}
}

// acceptFailed reports err to the handler's hook and sets the time of the next attempt.
func (l *Loop) acceptFailed(err error) {
	l.retryAt = l.server.Mono() + acceptRetryMs*clock.NsPerMs
	if hook := l.server.cfg.AcceptError; hook != nil {
		hook(err)
	}
}

// retryListeners lets the resting listeners accept again.
func (l *Loop) retryListeners() {
	l.retryAt = 0
	for _, ln := range l.server.openListeners() {
		ln.mu.Lock()
		if ln.resting && ln.fd >= 0 {
			ln.resting = false
			l.setListenerEvents(ln, evIn)
		}
		ln.mu.Unlock()
	}
}

// accept takes one connection. It reads the address from the raw structure because package
// syscall would allocate memory for it.
func accept(fd int, peer *peerAddr) (int, syscall.Errno) {
	var sa syscall.RawSockaddrAny
	size := uint32(syscall.SizeofSockaddrAny)
	conn, _, e := syscall.RawSyscall6(syscall.SYS_ACCEPT4, uintptr(fd), uintptr(unsafe.Pointer(&sa)),
		uintptr(unsafe.Pointer(&size)), syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0, 0)
	if e != 0 {
		return -1, e
	}
	*peer = peerAddr{}
	port := func(p *uint16) uint16 { // the port is in network byte order
		b := (*[2]byte)(unsafe.Pointer(p))
		return uint16(b[0])<<8 | uint16(b[1])
	}
	switch sa.Addr.Family {
	case syscall.AF_INET:
		in := (*syscall.RawSockaddrInet4)(unsafe.Pointer(&sa))
		copy(peer.ip[:], in.Addr[:])
		peer.port, peer.kind = port(&in.Port), 4
	case syscall.AF_INET6:
		in := (*syscall.RawSockaddrInet6)(unsafe.Pointer(&sa))
		peer.ip = in.Addr
		peer.port, peer.kind = port(&in.Port), 6
	}
	return int(conn), 0
}

// socketName returns the local address of a TCP socket.
func socketName(fd int) string {
	sa, err := syscall.Getsockname(fd)
	if err != nil {
		return ""
	}
	switch a := sa.(type) {
	case *syscall.SockaddrInet4:
		return hostPort(netip.AddrFrom4(a.Addr), a.Port)
	case *syscall.SockaddrInet6:
		return hostPort(netip.AddrFrom16(a.Addr), a.Port)
	}
	return ""
}

func hostPort(ip netip.Addr, port int) string {
	return netip.AddrPortFrom(ip, uint16(port)).String()
}

func (p *peerAddr) addr() netip.Addr {
	switch p.kind {
	case 4:
		return netip.AddrFrom4([4]byte(p.ip[:4]))
	case 6:
		return netip.AddrFrom16(p.ip)
	}
	return netip.Addr{}
}

func (c *Conn) sysFD() int { return int(c.fd) }

func (c *Conn) sysNoDelay(on bool) {
	value := 0
	if on {
		value = 1
	}
	_ = syscall.SetsockoptInt(int(c.fd), syscall.IPPROTO_TCP, syscall.TCP_NODELAY, value) // fails if the peer is gone
}

func (c *Conn) sysUnix() bool { return c.medium != nil && c.medium.unix != nil }

func (c *Conn) sysRemoteIP() netip.Addr { return c.peer.addr() }

func (c *Conn) sysRemoteAddr() string {
	if c.sysUnix() {
		return c.medium.unix.addr + ":0"
	}
	return hostPort(c.peer.addr(), int(c.peer.port))
}

func (c *Conn) sysLocalAddr() string {
	if c.sysUnix() {
		return c.medium.unix.addr + ":0"
	}
	if c.fd < 0 {
		return ""
	}
	return socketName(int(c.fd))
}

// listener returns the listener with the id, nil if it was closed.
func (s *Server) listener(id int) *Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id < 0 || id >= len(s.listeners) {
		return nil
	}
	return s.listeners[id]
}
