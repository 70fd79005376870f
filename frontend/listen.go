package frontend

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/logx"
	"kvorum/client/resolve"
	"kvorum/config"
	"kvorum/netloop"
)

// Replies to CONFIG SET if the server cannot listen on the new port or addresses.
const (
	errListenPort = "Unable to listen on this port. Check server logs."
	errListenBind = "Failed to bind to specified addresses."

	errCertificates = "Unable to update TLS configuration. Check server logs."
)

// errTLS is the error of a start whose certificates or rules for encryption do not work; the log has the reason.
const errTLS = "Failed to configure TLS. Check logs for more info."

// errNowhere is the error of a start without any address to listen on.
const errNowhere = "Configured to not listen anywhere, exiting."

// unixPathMax is the space for the name of a Unix socket, its final zero included.
const unixPathMax = 108

// Sockets are the sockets that the server listens on. After the start any goroutine may call the
// methods.
type Sockets struct {
	cfg      *config.Config // configuration; hooks run with its lock held
	log      *logx.Logger
	net      *netloop.Server
	resolver *resolve.Resolver

	encryption atomic.Pointer[encryption] // certificates and rules for new encrypted connections; nil before the first ones
	checkedAt  time.Time                  // when RefreshCertificates last looked at files
	lastFiles  string                     // filesState at that look

	mu     sync.Mutex // guards the fields below once the server has started
	plain  portSockets
	tls    portSockets
	routed portSockets // cluster-plain-port
	unix   *netloop.Listener
	ready  bool // the start is over: changes of ports, addresses and certificates now apply at once
}

// portSockets are the sockets of the directive port, tls-port or cluster-plain-port.
type portSockets struct {
	list    []tcpSocket  // in the order of bind
	port    int          // 0 for none
	hadPort bool         // there has been a port since the start: INFO and the log still mention it
	tls     *netloop.TLS // how connections are encrypted; nil if they are not
	data    any          // what Open finds in the Data of the connections
}

// tcpSocket is a listening socket with the configuration that it was opened for.
type tcpSocket struct {
	*netloop.Listener
	bind string // the address as written in bind
	port int
}

// refused returns the error for a port on which the server cannot listen: skipAddress has logged the reason.
func (s *Sockets) refused(port int, kind string) error {
	return s.log.Logged(fmt.Sprintf("Failed listening on port %d (%s), aborting.", port, kind))
}

// LoadCertificates reads the certificates, if the configuration uses TLS. A starting server must call it before it connects to another
// server: until then, outgoing connections are not encrypted.
func (s *Sockets) LoadCertificates() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.usesTLS() && !s.readCertificates() {
		return s.log.Logged(errTLS)
	}
	return nil
}

// Listen opens all sockets that the configuration names, after LoadCertificates. If it fails, no socket is open.
func (s *Sockets) Listen() error {
	err := s.listen()
	if err != nil {
		s.net.CloseListeners()
	}
	return err
}

// Check returns the error that a start would have whatever is free on this machine: wrong certificates, or no port at all.
func (s *Sockets) Check() error {
	if err := s.LoadCertificates(); err != nil {
		return err
	}
	if s.cfg.Int("port") == 0 && s.cfg.Int("tls-port") == 0 && s.cfg.String("unixsocket") == "" {
		return errors.New(errNowhere)
	}
	return nil
}

func (s *Sockets) listen() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	port, tlsPort := int(s.cfg.Int("port")), int(s.cfg.Int("tls-port"))
	if !s.listenTCP(&s.plain, port) {
		return s.refused(port, "tcp")
	}
	if err := s.listenUnix(); err != nil {
		return err
	}
	if !s.listenTCP(&s.tls, tlsPort) {
		return s.refused(tlsPort, "tls")
	}
	if !s.listenRouted() {
		return s.refused(int(s.cfg.Int("cluster-plain-port")), "cluster-plain-port")
	}
	if len(s.plain.list)+len(s.tls.list) == 0 && s.unix == nil {
		return errors.New(errNowhere)
	}
	s.ready = true
	return nil
}

// relisten is the hook of port, tls-port and bind: it changes the listening sockets and keeps all
// connections. problem is the text of the error if that fails.
func (s *Sockets) relisten(problem string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ready {
		return nil
	}
	tlsPort := int(s.cfg.Int("tls-port"))
	if tlsPort != 0 && s.tls.port == 0 && !s.readCertificates() {
		return errors.New(errCertificates)
	}
	if !s.listenTCP(&s.plain, int(s.cfg.Int("port"))) || !s.listenTCP(&s.tls, tlsPort) {
		return errors.New(problem)
	}
	if !s.usesTLS() {
		s.encryptNothing()
	}
	return nil
}

// listenTCP opens sockets for all addresses of bind at the port, and closes the others in at. A socket
// that is wanted before and after stays open, so that nobody who is connecting to it is refused.
// Old sockets are closed when the new ones are open, or earlier if they block an address. After a
// failure, which has been logged, it returns false; old sockets that were not closed yet stay
// open.
// COMPAT: bind-keeps: Redis closes all old sockets first.
func (s *Sockets) listenTCP(at *portSockets, port int) bool {
	var wanted []string
	if port != 0 {
		wanted = s.cfg.Bind()
		at.hadPort = true
	}
	old := at.list
	next := make([]tcpSocket, len(wanted))
	for i, bind := range wanted {
		if open := slices.IndexFunc(old, func(t tcpSocket) bool { return t.bind == bind && t.port == port }); open >= 0 {
			next[i] = old[open]
			old = slices.Delete(slices.Clone(old), open, open+1)
		}
	}
	for i, bind := range wanted {
		if next[i].Listener != nil {
			continue
		}
		ln, err := s.listenAddr(bind, port, at)
		if errors.Is(err, syscall.EADDRINUSE) && len(old) > 0 {
			s.closeSockets(old)
			old = nil
			ln, err = s.listenAddr(bind, port, at)
		}
		if err == nil {
			next[i] = tcpSocket{ln, bind, port}
			continue
		}
		if s.skipAddress(bind, port, err) {
			continue
		}
		at.list = s.undoListen(at.list, next, old)
		return false
	}
	s.closeSockets(old)
	at.port = port
	at.list = slices.DeleteFunc(next, func(t tcpSocket) bool { return t.Listener == nil })
	return true
}

// undoListen closes the sockets that a failed listenTCP has opened, and returns the old sockets
// that are still open. before are the sockets before the call, next those for the new configuration;
// old are those that it does not use.
func (s *Sockets) undoListen(before, next, old []tcpSocket) []tcpSocket {
	for _, t := range next {
		if t.Listener == nil {
			continue
		}
		if slices.ContainsFunc(before, func(was tcpSocket) bool { return was.Listener == t.Listener }) {
			old = append(old, t)
		} else {
			s.closeSockets([]tcpSocket{t})
		}
	}
	return old
}

func (s *Sockets) closeSockets(list []tcpSocket) {
	for _, t := range list {
		if err := t.Close(); err != nil {
			s.log.Warningf("Closing %s: %s", t.Addr(), logx.Reason(err))
		}
	}
}

// listenAddr opens a socket for one address of bind.
func (s *Sockets) listenAddr(bind string, port int, at *portSockets) (*netloop.Listener, error) {
	ip, err := s.resolveBind(strings.TrimPrefix(bind, "-"))
	if err != nil {
		return nil, err
	}
	return s.net.ListenWith(netloop.ListenOptions{
		Refusal: errMaxClients,
		Network: "tcp", Addr: netip.AddrPortFrom(ip, uint16(port)).String(),
		Backlog: int(s.cfg.Int("tcp-backlog")), Mark: uint32(s.cfg.Int("socket-mark-id")), TLS: at.tls, Data: at.data,
	})
}

// ListenBus opens sockets at another port on all addresses of bind, for the cluster bus.
func (s *Sockets) ListenBus(port int) ([]net.Listener, error) {
	list, err := s.ListenAt(s.cfg.Bind(), port, "cluster")
	if err == nil && len(list) == 0 {
		return nil, errors.New("No bind address is configured, but it is required for the Cluster bus.")
	}
	return list, err
}

// ListenAt opens sockets that no event loop serves. addresses are written as in bind; kind names the port in the error, which has been logged.
func (s *Sockets) ListenAt(addresses []string, port int, kind string) (list []net.Listener, err error) {
	for _, bind := range addresses {
		ip, err := s.resolveBind(strings.TrimPrefix(bind, "-"))
		if err == nil {
			network := "tcp4"
			if ip.Is6() {
				network = "tcp6"
			}
			var ln net.Listener
			if ln, err = s.resolver.Host().Listen(net.ListenConfig{}, network, netip.AddrPortFrom(ip, uint16(port)).String()); err == nil {
				list = append(list, netloop.KeepReserve(netloop.Unshared(ln), filesKeptFree/2))
				continue
			}
		}
		if !s.skipAddress(bind, port, err) {
			for _, ln := range list {
				_ = ln.Close() // nobody has connected yet
			}
			return nil, s.refused(port, kind)
		}
	}
	return list, nil
}

// skipAddress logs why the server cannot listen on an address of bind. It reports whether the
// server may do without the address: one that begins with "-" may be missing on this machine, and
// so may a whole protocol such as IPv6.
func (s *Sockets) skipAddress(bind string, port int, err error) bool {
	addr, optional := strings.CutPrefix(bind, "-")
	s.log.Warningf("Warning: Could not create server TCP listening socket %s:%d: %s", addr, port, listenProblem(err))
	var e syscall.Errno
	if !errors.As(err, &e) {
		return false
	}
	switch e {
	case syscall.EADDRNOTAVAIL:
		return optional
	case syscall.ENOPROTOOPT, syscall.EPROTONOSUPPORT, syscall.ESOCKTNOSUPPORT, syscall.EPFNOSUPPORT, syscall.EAFNOSUPPORT:
		return true
	}
	return false
}

// listenProblem returns the log text for an error of ListenWith: the system call and the system's
// message.
func listenProblem(err error) string {
	var call *os.SyscallError
	if !errors.As(err, &call) {
		return logx.Reason(err)
	}
	var e syscall.Errno
	if call.Syscall == "socket" && errors.As(err, &e) {
		return "unable to bind socket, errno: " + strconv.Itoa(int(e))
	}
	return call.Syscall + ": " + logx.Reason(err)
}

// listenUnix opens the Unix socket. A file that exists at its path is replaced, whatever it is.
func (s *Sockets) listenUnix() error {
	path := s.cfg.String("unixsocket")
	if path == "" {
		return nil
	}
	problem := func(text string) error { return errors.New("Failed opening Unix socket: " + text) }
	// A file that cannot be removed makes the bind below fail.
	_ = syscall.Unlink(path)
	if len(path) >= unixPathMax {
		return problem(fmt.Sprintf("unix socket path too long (%d), must be under %d", len(path), unixPathMax))
	}
	ln, err := s.net.ListenWith(netloop.ListenOptions{
		Refusal: errMaxClients,
		Network: "unix", Addr: path, Backlog: int(s.cfg.Int("tcp-backlog")), Mode: os.FileMode(s.cfg.Int("unixsocketperm")),
	})
	if err != nil {
		return problem(listenProblem(err))
	}
	if err := giveToGroup(path, s.cfg.String("unixsocketgroup")); err != nil {
		ln.Close()
		return problem("unixsocketgroup: " + logx.Reason(err))
	}
	s.unix = ln
	return nil
}

// giveToGroup makes a group of the system, named or numbered, the group of a file; "" leaves the file as it is.
func giveToGroup(path, name string) error {
	if name == "" {
		return nil
	}
	group, err := user.LookupGroup(name)
	if err != nil {
		if group, _ = user.LookupGroupId(name); group == nil {
			return err
		}
	}
	id, err := strconv.Atoi(group.Gid)
	if err != nil {
		return err
	}
	return os.Chown(path, -1, id)
}

// CloseUnix closes the Unix socket and removes its file.
// COMPAT: unix-socket-owner: the file stays if another server has put its own socket there.
func (s *Sockets) CloseUnix() {
	s.mu.Lock()
	defer s.mu.Unlock()
	ln := s.unix
	if ln == nil {
		return
	}
	if ln.OwnsPath() {
		s.log.Noticef("Removing the unix socket file.")
	}
	if err := ln.Close(); err != nil {
		s.log.Warningf("Error removing the unix socket file: %s", logx.Reason(err))
	}
}

// LogReady logs what kinds of connections the server accepts.
func (s *Sockets) LogReady() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.plain.hadPort {
		s.log.Noticef("Ready to accept connections tcp")
	}
	if s.unix != nil {
		s.log.Noticef("Ready to accept connections unix")
	}
	if s.tls.hadPort {
		s.log.Noticef("Ready to accept connections tls")
	}
}

// Addrs returns the addresses of the listening sockets: "ip:port", those with TLS after the others,
// and the path of a Unix socket last. To be called after Listen.
func (s *Sockets) Addrs() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var addrs []string
	for _, ln := range slices.Concat(s.plain.list, s.tls.list) {
		addrs = append(addrs, ln.Addr())
	}
	if s.unix != nil {
		addrs = append(addrs, s.unix.Addr())
	}
	return addrs
}

// Lines returns the lines of INFO about listening sockets, without line ends. The line about a kind
// of port stays even if CONFIG SET has closed all its sockets.
func (s *Sockets) Lines() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var lines []string
	if s.plain.hadPort {
		lines = append(lines, "listener0:"+s.plain.describe("tcp"))
	}
	if s.unix != nil {
		lines = append(lines, "listener1:name=unix,bind="+s.unix.Addr())
	}
	if s.tls.hadPort {
		lines = append(lines, "listener2:"+s.tls.describe("tls"))
	}
	if s.routed.hadPort {
		lines = append(lines, "listener3:"+s.routed.describe("cluster-plain"))
	}
	return lines
}

// describe returns what INFO says of the sockets, whose kind is tcp, tls or cluster-plain.
func (p *portSockets) describe(kind string) string {
	line := "name=" + kind
	for _, t := range p.list {
		line += ",bind=" + t.bind
	}
	if p.port != 0 {
		line += ",port=" + strconv.Itoa(p.port)
	}
	return line
}
