package network

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
)

type listener struct {
	owner   *Process
	at      netip.AddrPort
	changed sync.Cond
	queue   []*conn
	closed  bool
}

// Listen implements vnet.Host. A port has one listener, whatever its address.
func (p *Process) Listen(_ net.ListenConfig, _, address string) (net.Listener, error) {
	if strings.HasPrefix(address, ":") {
		address = "0.0.0.0" + address
	}
	at, err := netip.ParseAddrPort(address)
	if err == nil {
		err = p.TryBind(at.Addr())
	}
	if err != nil {
		return nil, err
	}

	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	switch {
	case p.dead:
		return nil, failure("listen", net.ErrClosed)
	case p.machine.listeners[at.Port()] != nil:
		return nil, failure("bind", syscall.EADDRINUSE)
	}
	l := &listener{owner: p, at: at, changed: sync.Cond{L: &p.net.mu}}
	p.machine.listeners[at.Port()] = l
	return l, nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	defer l.owner.AwaitRunning()
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for len(l.queue) == 0 && !l.closed {
		l.changed.Wait()
	}
	if l.closed {
		return nil, failure("accept", net.ErrClosed)
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	return c, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.owner.net.locked(l.closeLocked)
	return nil
}

func (l *listener) closeLocked() {
	if l.closed {
		return
	}
	l.closed = true
	delete(l.owner.machine.listeners, l.at.Port())
	for _, c := range l.queue {
		c.closeLocked()
	}
	l.changed.Broadcast()
}
