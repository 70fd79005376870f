package network

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"kvorum/base/clock"
	"kvorum/base/vnet"
)

// Process owns sockets. It is a vnet.Host.
type Process struct {
	// BeforeWrite, if set before the first use, sees all that the process sends. It may block.
	BeforeWrite func(data []byte)

	machine *Machine
	net     *Network
	resumed atomic.Pointer[chan struct{}] // not nil while the process is paused

	dead  bool
	conns map[*conn]bool
}

var _ vnet.Host = (*Process)(nil)

// Start returns a new process on the machine.
func (m *Machine) Start() *Process { return &Process{machine: m, net: m.net, conns: map[*conn]bool{}} }

// Pause is SIGSTOP: each goroutine of the process blocks when it next uses a socket or its clock, or calls AwaitRunning.
func (p *Process) Pause() { p.resumed.CompareAndSwap(nil, new(make(chan struct{}))) }

// Resume is SIGCONT.
func (p *Process) Resume() {
	if resumed := p.resumed.Swap(nil); resumed != nil {
		close(*resumed)
	}
}

// AwaitRunning blocks while the process is paused.
func (p *Process) AwaitRunning() {
	if resumed := p.resumed.Load(); resumed != nil {
		<-*resumed
	}
}

// Kill closes all sockets, and makes later calls fail. If the machine is silent, their peers never hear of it, as after a power loss.
func (p *Process) Kill() {
	p.net.locked(func() {
		p.dead = true
		for _, l := range p.machine.listeners {
			if l.owner == p {
				l.closeLocked()
			}
		}
		for c := range p.conns {
			c.closeLocked()
			if !p.machine.reachesLocked(c.peer.owner.machine) {
				c.unsent, c.ending = nil, nil
			}
		}
	})
	p.Resume()
}

// Clock implements vnet.Host.
func (p *Process) Clock() clock.Clock { return clock.Virtual(p.AwaitRunning) }

// Addrs implements vnet.Host.
func (p *Process) Addrs() ([]netip.Addr, error) { return []netip.Addr{loopback, p.machine.IP()}, nil }

// TryBind implements vnet.Host.
func (p *Process) TryBind(ip netip.Addr) error {
	if ip == netip.IPv4Unspecified() || ip == loopback || ip == p.machine.IP() {
		return nil
	}
	return failure("bind", syscall.EADDRNOTAVAIL)
}

// Lookup implements vnet.Host.
func (p *Process) Lookup(ctx context.Context, name string) (found []netip.Addr, err error) {
	if name == "localhost" {
		return []netip.Addr{loopback}, nil
	}
	delay := 2 * latency
	p.net.locked(func() {
		delay += p.machine.dnsDelay
		for _, m := range p.net.machines {
			if m.name == name {
				found = append(found, m.ip)
			}
		}
	})
	if err := sleep(ctx, delay); err != nil {
		return nil, &net.DNSError{Name: name, Err: err.Error(), IsTimeout: true}
	}
	if found == nil {
		return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
	}
	return found, nil
}

// Pair implements vnet.Host.
func (p *Process) Pair() (a, b net.Conn, err error) {
	unnamed := &net.UnixAddr{Net: "unix"}
	p.net.locked(func() { a, b = connectLocked(p, p, unnamed, unnamed) })
	return a, b, nil
}

// Dial implements vnet.Host.
func (p *Process) Dial(ctx context.Context, options *net.Dialer, _, address string) (net.Conn, error) {
	p.AwaitRunning()
	defer p.AwaitRunning()
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, failure("dial", err)
	}
	deadline := cmp.Or(options.Deadline, time.Now().Add(cmp.Or(options.Timeout, synsMax*synEvery)))
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	for wait := p.machine.roundTrip(to.Addr()); ; wait = synEvery {
		if err := sleep(ctx, wait); err != nil {
			return nil, failure("dial", err)
		}
		if c, err := p.syn(to); c != nil || err != nil {
			return c, err
		}
	}
}

// syn makes one attempt to connect. It returns neither a connection nor an error if nothing answers.
func (p *Process) syn(to netip.AddrPort) (net.Conn, error) {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if p.dead {
		return nil, failure("dial", net.ErrClosed)
	}
	m := p.machine.routeLocked(to.Addr())
	if m == nil || p.machine.wires[m].loses() || m.wires[p.machine].loses() {
		return nil, nil
	}
	l := m.listeners[to.Port()]
	if l == nil || !l.at.Addr().IsUnspecified() && l.at.Addr() != to.Addr() {
		return nil, failure("dial", syscall.ECONNREFUSED)
	}
	if len(l.queue) >= backlog {
		return nil, nil
	}

	source := p.machine.ip
	if to.Addr().IsLoopback() {
		source = loopback
	}
	const ephemeral = 1 << 15
	p.machine.lastPort++
	from := netip.AddrPortFrom(source, ephemeral|p.machine.lastPort)
	near, far := connectLocked(p, l.owner, net.TCPAddrFromAddrPort(from), net.TCPAddrFromAddrPort(to))
	l.queue = append(l.queue, far)
	l.changed.Broadcast()
	return near, nil
}
