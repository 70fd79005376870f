// Package resolve looks up the host names of peers, and connects to them, so that slow or failing DNS does not stop a deployment.
//
// The system's resolver waits five seconds for a silent name server before it asks the next one. Most dials give up sooner, and package
// net then cancels the lookup, so no dial would ever succeed.
//
//	R1: A lookup outlives the caller that began it. Later callers get its result.
//	R2: Each use of a name asks the name server, and a prompt answer always wins. There is no TTL.
//	R3: While a lookup is slow or fails, the last addresses serve. They may belong to another server by now: callers check whom they
//	    have reached, as they do with any address, and end lasting connections that a later answer contradicts (guess.go).
//	    Callers without such a check first wait for some seconds (caution.go).
//	R4: "No such host" is an answer. It is passed on, and the last addresses are forgotten.
//	R5: A name has at most two lookups at a time. Goroutines and timers end by themselves once it is no longer used.
//
// Any goroutine may call any method. IP addresses pass through without a lock or a goroutine.
package resolve

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"kvorum/base/vnet"
)

const (
	slowAfter    = time.Second           // a lookup that takes this long is slow; a quicker one is prompt
	slowWait     = 50 * time.Millisecond // wait for new addresses once the name's lookups are known to be slow
	firstWaitMax = 16 * time.Second      // limit of AwaitFirst: three timeouts of the system's resolver
	awaitedFor   = 50 * time.Millisecond // an awaited answer serves the one dial that follows within this time
	lookupMax    = time.Minute           // a silent name server costs its timeout for each search domain
	refreshEvery = 30 * time.Second      // Prefetch repeats a lookup after this time
	recheckEvery = 2 * time.Second       // pause between the lookups that find out whether a Trouble has ended
	inUseFor     = time.Minute           // a name is rechecked and reported for this long after its last use

	namesMax   = 10000 // names that are remembered
	lookupsMax = 256   // lookups that have sockets at a time; further ones wait
)

// LookupFunc returns the addresses of a host name, the best first, and returns soon after ctx ends. Its errors are *net.DNSError.
type LookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// Resolver remembers the addresses of host names. A nil *Resolver stands for Default.
type Resolver struct {
	host    vnet.Host
	query   LookupFunc
	connect func(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error)
	slots   chan struct{} // has an element for each running query

	mu    sync.Mutex // guards names and their fields
	names map[string]*name
}

// Default is the resolver of the process. All its parts share it, so that each profits from the lookups of the others.
var Default = New(vnet.OS{}.Lookup)

// New returns a resolver that gets its answers from query.
func New(query LookupFunc) *Resolver {
	return &Resolver{
		query:   query,
		connect: vnet.OS{}.Dial,
		host:    vnet.OS{},
		slots:   make(chan struct{}, lookupsMax),
		names:   make(map[string]*name),
	}
}

// On returns a resolver for a process on a virtual host, or Default if host is nil.
func On(host vnet.Host) *Resolver {
	if host == nil {
		return Default
	}
	r := New(host.Lookup)
	r.host, r.connect = host, host.Dial
	return r
}

// Host returns the network on which r connects.
func (r *Resolver) Host() vnet.Host { return r.orDefault().host }

func (r *Resolver) orDefault() *Resolver { return cmp.Or(r, Default) }

// Lookup returns at least one address of a host, which may be an IP address itself. If it knows addresses from before, it waits only for
// a prompt answer, and for at most half of the time that ctx has left. The slice is the caller's. Errors are *net.DNSError.
func (r *Resolver) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	addrs, _, err := r.orDefault().lookup(ctx, host)
	return slices.Clone(addrs), err
}

// LookupHost is Lookup with the addresses as text.
func (r *Resolver) LookupHost(ctx context.Context, host string) ([]string, error) {
	addrs, err := r.Lookup(ctx, host)
	var texts []string
	for _, ip := range addrs {
		texts = append(texts, ip.String())
	}
	return texts, err
}

// lookup returns the addresses of a name, borrowed. If they are only the last ones, pending is the round that is running or has failed.
func (r *Resolver) lookup(ctx context.Context, host string) (addrs []netip.Addr, pending *round, err error) {
	r.mu.Lock()
	n := r.useLocked(host)
	n.needed = true
	if answer := n.awaited; answer != nil && time.Since(n.answeredAt) < awaitedFor {
		n.awaited = nil
		r.mu.Unlock()
		return answer.result(!isCautious(ctx))
	}
	current := r.askLocked(n)
	last, wait := n.addrs, n.promptTimeLeft()
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	mayGuess := len(last) > 0 && n.mayGuess(ctx, wait)
	r.mu.Unlock()

	var late <-chan time.Time
	if mayGuess {
		late = time.After(wait)
	}

	select {
	case <-current.done:
		return current.result(mayGuess)
	case <-late:
		return last, current, nil
	case <-ctx.Done():
		return nil, nil, unanswered(host, ctx.Err())
	}
}

// result returns what lookup does for a round that has ended.
func (r *round) result(mayGuess bool) (addrs []netip.Addr, pending *round, err error) {
	switch {
	case r.err == nil:
		return r.addrs, nil, nil
	case mayGuess && len(r.addrs) > 0:
		return r.addrs, r, nil
	}
	return nil, nil, r.err
}

// unanswered returns the error for a caller whose context has ended before the lookup.
func unanswered(host string, cause error) error {
	if errors.Is(cause, context.Canceled) {
		return &net.DNSError{Name: host, Err: cause.Error(), UnwrapErr: cause}
	}
	// Logs show the innermost error, which must name DNS.
	return &net.DNSError{Name: host, Err: "the name server has not answered in time", IsTimeout: true, IsTemporary: true}
}

// Prefetch begins to look up peers that may be needed in a hurry, and does not wait. It skips IP addresses, "" and names that were looked
// up recently, so callers repeat it as often as they like to keep the addresses current.
func (r *Resolver) Prefetch(hosts ...string) {
	r = r.orDefault()
	for _, host := range hosts {
		if !isName(host) {
			continue
		}
		r.mu.Lock()
		n := r.useLocked(host)
		if n.round == nil && time.Since(n.answeredAt) >= refreshEvery {
			r.askLocked(n)
		}
		r.mu.Unlock()
	}
}

// KeepCurrent prefetches what hosts returns, at once and then regularly. It returns when stop is closed.
func (r *Resolver) KeepCurrent(stop <-chan struct{}, hosts func() []string) {
	for {
		r.Prefetch(hosts()...)
		select {
		case <-stop:
			return
		case <-time.After(refreshEvery / 2):
		}
	}
}

// AwaitFirst waits until each host has been looked up once in this process, with any result, but at most until that lookup is 16 seconds
// old or ctx ends. A caller that has only one attempt calls it before it starts its own, shorter timeout.
func (r *Resolver) AwaitFirst(ctx context.Context, hosts ...string) {
	r = r.orDefault()
	var first []*round
	for _, host := range hosts {
		if !isName(host) {
			continue
		}
		r.mu.Lock()
		n := r.useLocked(host)
		if n.answeredAt.IsZero() {
			first = append(first, r.awaitLocked(n))
		}
		r.mu.Unlock()
	}

	for _, current := range first {
		select {
		case <-current.done:
		case <-time.After(firstWaitMax - time.Since(current.began)):
		case <-ctx.Done():
		}
	}
}

// Await waits for a new answer about a host, or until ctx ends. A caller that cannot check whom it has reached calls it before it dials.
func (r *Resolver) Await(ctx context.Context, host string) {
	r = r.orDefault()
	if !isName(host) {
		return
	}
	r.mu.Lock()
	current := r.awaitLocked(r.useLocked(host))
	r.mu.Unlock()

	select {
	case <-current.done:
	case <-ctx.Done():
	}
}

// awaitLocked is askLocked for a caller that dials afterwards, and must not need a second lookup for that.
func (r *Resolver) awaitLocked(n *name) *round {
	current := r.askLocked(n)
	n.needed, current.isAwaited = true, true
	return current
}

// isName reports whether a host needs a lookup.
func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

// HostOf returns the host of HOST:PORT, and "" for anything else, such as the path of a Unix socket.
func HostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil || strings.HasPrefix(address, "/") {
		return ""
	}
	return host
}

// HostsOf returns HostOf each address.
func HostsOf(addresses ...string) []string {
	hosts := make([]string, len(addresses))
	for i, address := range addresses {
		hosts[i] = HostOf(address)
	}
	return hosts
}

// Trouble is a name whose lookups are slow or fail. A prompt "no such host" is neither.
type Trouble struct {
	Name     string
	Duration time.Duration // of the last lookup, or of the running one if that is longer
	Failing  bool          // the last lookup has ended without an answer; otherwise lookups take a second or more
}

// Troubles returns the slow and failing ones among the names that were used in the last minute, sorted by name. It does not wait. A name
// leaves the list a few seconds after DNS has recovered.
func (r *Resolver) Troubles() []Trouble {
	r = r.orDefault()
	r.mu.Lock()
	defer r.mu.Unlock()

	var troubles []Trouble
	for _, n := range r.names {
		if n.isTroubled() {
			troubles = append(troubles, Trouble{Name: n.host, Duration: n.lookupTime(), Failing: n.failing})
		}
	}
	slices.SortFunc(troubles, func(a, b Trouble) int { return strings.Compare(a.Name, b.Name) })
	return troubles
}
