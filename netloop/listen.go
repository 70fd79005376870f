package netloop

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
)

// ListenOptions say where and how Server.ListenWith listens.
type ListenOptions struct {
	// Network is "tcp" or "unix".
	Network string

	// Addr is "host:port" for "tcp": an empty or "*" host means every IPv4 address, "[::]" and
	// "[::*]" every IPv6 address; port 0 means any free port. IPv6 sockets take no IPv4
	// connections. For "unix" Addr is a path. A socket that exists there is replaced. A leading
	// "@" has no special meaning.
	Addr string

	// Backlog is the backlog of listen(2); the portable implementation leaves it to the system.
	Backlog int

	// Mode is the permissions of a Unix socket, set before anybody can connect (portable: right
	// afterwards); 0 leaves them to the umask. A failure to set them is ignored.
	Mode os.FileMode

	// Mark is put on a TCP socket and its connections, for the system's routing and filters
	// (SO_MARK); 0 sets none. Linux only. A failure to set it is ignored.
	Mark uint32

	// TLS has the settings of encryption; nil if the connections are not encrypted. Only TCP
	// connections can be.
	TLS *TLS

	// KeepAlive is the idle seconds before TCP keepalive probes if Config.KeepAlive is nil; 0: no probes.
	KeepAlive int

	// ReusePort lets other processes that ask for it, too, listen at the same TCP port; the system divides new
	// connections among them. Linux only.
	ReusePort bool

	// Refusal is sent to a connection that is closed to keep Config.FileReserve, unless it is encrypted.
	Refusal string

	// Data is what Handler.Open finds in Conn.Data of the accepted connections.
	Data any
}

// Listen is ListenWith without the rarer options.
func (s *Server) Listen(network, addr string, backlog int) (*Listener, error) {
	return s.ListenWith(ListenOptions{Network: network, Addr: addr, Backlog: backlog})
}

// ListenWith binds a socket and accepts connections from it. It may be called before and after
// Start. If the system refuses, the error wraps an *os.SyscallError, which names the system call.
func (s *Server) ListenWith(o ListenOptions) (*Listener, error) {
	ln, err := s.listen(&o)
	if err != nil && !errors.Is(err, ErrShutdown) {
		err = fmt.Errorf("netloop: listen %s %s: %w", o.Network, o.Addr, err)
	}
	return ln, err
}

// KeepAliveChanged applies a new value of Config.KeepAlive to all connections accepted from now
// on. Any goroutine may call it.
func (s *Server) KeepAliveChanged() {
	for _, ln := range s.openListeners() {
		ln.applyKeepAlive()
	}
}

// openListeners returns the listeners that have not been closed.
func (s *Server) openListeners() (open []*Listener) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ln := range s.listeners {
		if ln != nil {
			open = append(open, ln)
		}
	}
	return open
}

// resolve turns "host:port" into an address; the forms of ListenOptions are allowed.
func resolve(addr string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	switch host {
	case "", "*":
		host = "0.0.0.0"
	case "::*":
		host = "::"
	}
	network := "tcp"
	if strings.Contains(host, ":") {
		network = "tcp6" // keep IPv4 addresses in IPv6 form (::ffff:1.2.3.4) as they are
	}
	tcp, err := net.ResolveTCPAddr(network, net.JoinHostPort(host, port))
	if err != nil {
		return netip.AddrPort{}, err
	}
	found := tcp.AddrPort()
	if network == "tcp" {
		found = netip.AddrPortFrom(found.Addr().Unmap(), found.Port())
	}
	return found, nil
}

// socketFile is the file of a Unix socket that this process made.
type socketFile struct {
	path string      // "" for a TCP listener
	made os.FileInfo // identifies the file that was made; nil if Lstat failed
}

// clear removes a socket that lies at the path where one is to be made.
func (f *socketFile) clear() error {
	if info, err := os.Lstat(f.path); err == nil && info.Mode()&os.ModeSocket != 0 {
		return os.Remove(f.path)
	}
	return nil
}

// note remembers the file, which has just been made, and sets its permissions.
func (f *socketFile) note(mode os.FileMode) {
	if mode != 0 {
		_ = os.Chmod(f.path, mode) // a failure is ignored, as the comment on ListenOptions.Mode promises
	}
	if info, err := os.Lstat(f.path); err == nil {
		f.made = info
	}
}

// ours reports whether the file at the path is still the one that this process made. The
// comparison is safe because the system does not reuse the inode number while the socket is open.
func (f *socketFile) ours() bool {
	info, err := os.Lstat(f.path)
	return err == nil && f.made != nil && os.SameFile(info, f.made)
}

// remove removes the file unless another process has put its own socket there.
func (f *socketFile) remove() error {
	if f.path == "" || !f.ours() {
		return nil
	}
	if err := os.Remove(f.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("netloop: close listener: %w", err)
	}
	return nil
}

// OwnsPath reports whether ln listens on a Unix socket and its file is still there, not replaced
// by another process. Only then does Close remove the file.
func (ln *Listener) OwnsPath() bool { return ln.file.path != "" && ln.file.ours() }

// shutDown ends a socket for all processes that have a descriptor of it. Closing ends it only with the last descriptor.
func shutDown(fd int) {
	_ = syscall.Shutdown(fd, syscall.SHUT_RDWR) // fails if the peer is gone, and for listeners on some systems
}

// Unshared returns a listener whose Close does what Config.Unshared describes, for a port that no event loop serves.
func Unshared(ln net.Listener) net.Listener { return unsharedListener{ln} }

type unsharedListener struct{ net.Listener }

// Accept implements net.Listener.
func (u unsharedListener) Accept() (net.Conn, error) {
	conn, err := u.Listener.Accept()
	if errors.Is(err, syscall.EINVAL) { // between the two steps of Close
		err = net.ErrClosed
	}
	return conn, err
}

// Close implements net.Listener.
func (u unsharedListener) Close() error {
	shutDown(descriptorOf(u.Listener))
	return u.Listener.Close()
}
