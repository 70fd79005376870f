// Package network is TCP and DNS in memory, for testing/synctest. A Network has machines, and each Process of a Machine is a vnet.Host.
//
// It imitates what failure detectors depend on:
//
//   - A closed port refuses at once. A cut link, a machine that is off and a full accept queue answer nothing.
//   - Lost data are retransmitted with exponential backoff, so a connection stays silent for a while after its link is back.
//   - The kernel of a paused process accepts connections and acknowledges data. That of a killed one closes its sockets.
//   - Data for a closed socket are answered with a reset.
//   - A Link has a latency, jitter, packet loss, and a bandwidth that its connections share. Without one, machines are 0.2 ms apart and have no limit.
//
// It has no IPv6, Unix listeners, keepalive probes or slow start. Any goroutine may call any method: one mutex guards everything.
package network

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	latency       = 200 * time.Microsecond // one way, besides that of a Link
	retransmitMin = 200 * time.Millisecond // as in Linux
	retransmitMax = 2 * time.Minute
	synEvery      = time.Second
	synsMax       = 127
	backlog       = 511     // connections that wait to be accepted
	windowBytes   = 4 << 20 // written and not yet read
)

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Network connects machines. The zero value has none.
type Network struct {
	mu       sync.Mutex
	machines []*Machine
}

// Machine has a host name and an IP address.
type Machine struct {
	net  *Network
	name string

	ip        netip.Addr
	silent    bool
	cut       map[*Machine]bool
	wires     map[*Machine]*wire // by where they lead
	dnsDelay  time.Duration
	listeners map[uint16]*listener
	lastPort  uint16
}

// Add adds a machine. Its address is one that RFC 5737 reserves for examples.
func (n *Network) Add(name string) *Machine {
	n.mu.Lock()
	defer n.mu.Unlock()
	ip := netip.AddrFrom4([4]byte{192, 0, 2, byte(len(n.machines) + 1)})
	m := &Machine{net: n, name: name, ip: ip, cut: map[*Machine]bool{}, wires: map[*Machine]*wire{}, listeners: map[uint16]*listener{}}
	n.machines = append(n.machines, m)
	return m
}

func (n *Network) locked(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

// IP returns the machine's present address.
func (m *Machine) IP() (ip netip.Addr) {
	m.net.locked(func() { ip = m.ip })
	return ip
}

// SetSilent drops all packets between m and other machines, or ends that.
func (m *Machine) SetSilent(silent bool) { m.net.locked(func() { m.silent = silent }) }

// SetCut drops all packets between two machines, or ends that.
func (m *Machine) SetCut(other *Machine, cut bool) {
	m.net.locked(func() { m.cut[other], other.cut[m] = cut, cut })
}

// SetDNSDelay delays the lookups that begin on m from now on.
func (m *Machine) SetDNSDelay(delay time.Duration) { m.net.locked(func() { m.dnsDelay = delay }) }

// SwapAddresses gives two machines without processes each other's IP address. DNS follows.
func (m *Machine) SwapAddresses(other *Machine) {
	m.net.locked(func() { m.ip, other.ip = other.ip, m.ip })
}

func (m *Machine) reachesLocked(other *Machine) bool {
	return m == other || !m.silent && !other.silent && !m.cut[other]
}

// routeLocked returns the machine that gets a packet from m; nil if it is lost.
func (m *Machine) routeLocked(to netip.Addr) *Machine {
	if to.IsLoopback() {
		return m
	}
	for _, other := range m.net.machines {
		if other.ip == to && m.reachesLocked(other) {
			return other
		}
	}
	return nil
}

func failure(op string, cause error) error {
	if errno, ok := cause.(syscall.Errno); ok {
		cause = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Err: cause}
}

// sleep returns early, with an error, if ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
