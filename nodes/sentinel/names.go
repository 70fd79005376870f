package sentinel

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	rules "kvorum/rules/sentinel"

	"kvorum/client/resolve"
)

const (
	lookupTime  = 6 * time.Second // longest wait for a lookup: enough to get past one silent name server
	addressWait = 2               // a connection waits at most 1/addressWait of its time for the new address of a known name
	namesMax    = 10000           // names whose addresses are remembered
)

// errNoAddress says that a host name has no address, or that nobody can tell it now.
var errNoAddress = errors.New("Failed to resolve the host name")

// names adds Sentinel's rules to those of package resolve. A host has one address, by which servers are compared. It keeps that address
// even after "no such host": the name of a pod may go before its server does.
type names struct {
	query resolve.LookupFunc
	start func(run func()) // starts a goroutine

	mu    sync.Mutex // guards the fields below
	hosts map[string]*host
}

// host is a host name.
type host struct {
	ip   string        // last known address, or ""
	done chan struct{} // closed at the end of the lookup under way; nil if there is none
}

func (n *names) init(query resolve.LookupFunc, start func(run func())) {
	n.query, n.start = query, start
	n.hosts = make(map[string]*host)
}

// askSystem returns the addresses of a host, IPv4 first: servers without an address of IPv6 are more
// frequent than the reverse, and "localhost" usually has both.
func (d *Driver) askSystem(ctx context.Context, host string) ([]netip.Addr, error) {
	found, err := d.o.Resolver.Lookup(resolve.WithCaution(ctx), host) // find decides how long a connection waits
	slices.SortStableFunc(found, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return found, err
}

// ask begins to resolve a name unless this is under way, and returns a channel that is closed at the
// end.
func (n *names) ask(name string) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[name]
	if h == nil {
		if len(n.hosts) >= namesMax {
			clear(n.hosts)
		}
		h = &host{}
		n.hosts[name] = h
	}
	if h.done == nil {
		done := make(chan struct{})
		h.done = done
		n.start(func() {
			defer close(done)
			n.lookup(name, h)
		})
	}
	return h.done
}

// lookup resolves the name of h. The address stays the same while the name still has it.
func (n *names) lookup(name string, h *host) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTime)
	found, err := n.query(ctx, name)
	cancel()
	n.mu.Lock()
	defer n.mu.Unlock()
	h.done = nil
	if err != nil || len(found) == 0 {
		return
	}
	all := make([]string, len(found))
	for i, ip := range found {
		all[i] = ip.Unmap().WithZone("").String()
	}
	if !slices.Contains(all, h.ip) {
		h.ip = all[0]
	}
}

// last returns the last known address of a name, or "".
func (n *names) last(name string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.hosts[name]; h != nil {
		return h.ip
	}
	return ""
}

// find returns the address of a host, which may be an IP address itself. It waits for the name
// server until the limit, but not that long if it knows an address from before.
func (n *names) find(host string, limit time.Time) (ip string, err error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return host, nil
	}
	known := n.last(host)
	wait := time.Until(limit)
	if known != "" {
		wait /= addressWait
	}
	expired := time.NewTimer(wait)
	defer expired.Stop()
	select {
	case <-n.ask(host):
		known = n.last(host)
	case <-expired.C:
	}
	if known == "" {
		return "", errNoAddress
	}
	return known, nil
}

// lookup has a name resolved beside the loop.
func (w world) lookup(name string) {
	w.start(func() {
		ip, _ := w.names.find(name, time.Now().Add(lookupTime)) // without an address ip is ""
		w.mu.Lock()
		w.core.Step(w.now(), rules.Resolved{Name: name, IP: ip})
		w.mu.Unlock()
		w.wake()
	})
}
