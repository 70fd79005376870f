package resolve

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// The values of package net.
const (
	fallbackDelay  = 300 * time.Millisecond // head start of the preferred address family
	addressTimeMin = 2 * time.Second        // least share of a dial's time for one of several addresses
)

// Options are the settings of one dial, such as its timeout and its local address. Pass them to Dial: their own methods bypass the Resolver.
type Options = net.Dialer

// DialContext is Dial without options, in the form that an http.Transport takes.
func (r *Resolver) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return r.Dial(ctx, Options{}, network, address)
}

// Dial is net.Dialer.DialContext with the addresses of Lookup, and has the same errors. o.Timeout includes the lookup.
func (r *Resolver) Dial(ctx context.Context, o Options, network, address string) (net.Conn, error) {
	r = r.orDefault()
	host, port, err := net.SplitHostPort(address)
	if err != nil || strings.HasPrefix(network, "unix") || !isName(host) {
		return r.connect(ctx, &o, network, address)
	}
	if o.Timeout != 0 {
		limited, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		ctx = limited
	}

	d := dial{resolver: r, options: o, network: network, host: host, port: port}
	addrs, pending, err := r.lookup(ctx, host)
	switch {
	case err != nil:
		return nil, d.failure(err)
	case pending != nil:
		return d.toLast(ctx, addrs, pending)
	}
	return d.toAny(ctx, addrs)
}

// dial is one call of Dial with a host name.
type dial struct {
	resolver            *Resolver
	options             Options
	network, host, port string
}

func (d *dial) failure(err error) error { return &net.OpError{Op: "dial", Net: d.network, Err: err} }

// toLast connects to the last addresses of a name while its lookup is pending, and starts again if that finds other ones.
func (d *dial) toLast(ctx context.Context, last []netip.Addr, pending *round) (net.Conn, error) {
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-pending.done:
			if pending.hasOtherThan(last) {
				cancel()
			}
		case <-attempt.Done():
		}
	}()
	conn, err := d.toAny(attempt, last)
	if err == nil {
		d.resolver.noteGuess(ctx, d.host, conn)
		return conn, nil
	}

	// The peer may have moved. An answer that is late, but not yet slow, still saves this dial.
	if !pending.afterSlow {
		select {
		case <-pending.done:
		case <-time.After(slowAfter - time.Since(pending.began)):
		case <-ctx.Done():
		}
	}
	if pending.hasOtherThan(last) {
		return d.toAny(ctx, pending.addrs)
	}
	return nil, err
}

// hasOtherThan reports whether the round has ended with an address that is not among last.
func (r *round) hasOtherThan(last []netip.Addr) bool {
	select {
	case <-r.done:
		return slices.ContainsFunc(r.addrs, func(ip netip.Addr) bool { return !slices.Contains(last, ip) })
	default:
		return false
	}
}

// toAny connects to one of the addresses. It prefers the family of the first usable one.
func (d *dial) toAny(ctx context.Context, addrs []netip.Addr) (net.Conn, error) {
	var preferred, fallback []netip.Addr
	for _, ip := range addrs {
		switch {
		case !d.canUse(ip):
		case len(preferred) == 0 || preferred[0].Is4() == ip.Is4():
			preferred = append(preferred, ip)
		default:
			fallback = append(fallback, ip)
		}
	}

	switch {
	case len(preferred) == 0:
		return nil, d.failure(&net.AddrError{Err: "no suitable address found", Addr: d.host})
	case len(fallback) == 0:
		return d.inOrder(ctx, preferred)
	}
	return d.race(ctx, preferred, fallback)
}

// canUse reports whether the network and the local address allow the family of ip.
func (d *dial) canUse(ip netip.Addr) bool {
	if strings.HasSuffix(d.network, "4") {
		return ip.Is4()
	}
	if strings.HasSuffix(d.network, "6") {
		return ip.Is6()
	}
	if local, ok := d.options.LocalAddr.(*net.TCPAddr); ok && local.IP != nil && !local.IP.IsUnspecified() {
		return ip.Is4() == (local.IP.To4() != nil)
	}
	return true
}

// race is Happy Eyeballs (RFC 6555): the fallback family starts when the preferred one has failed, or after fallbackDelay. If both fail,
// the error is that of the preferred one.
func (d *dial) race(ctx context.Context, preferred, fallback []netip.Addr) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var first net.Conn
	var firstErr error
	firstDone := make(chan struct{})
	go func() {
		defer close(firstDone)
		first, firstErr = d.inOrder(ctx, preferred)
		if firstErr == nil {
			cancel()
		}
	}()

	select {
	case <-firstDone:
		if firstErr == nil {
			return first, nil
		}
	case <-time.After(fallbackDelay):
	}

	second, err := d.inOrder(ctx, fallback)
	if err != nil {
		<-firstDone
		return first, firstErr
	}
	cancel()
	<-firstDone
	if firstErr == nil {
		_ = first.Close() // nothing was written
	}
	return second, nil
}

// inOrder tries one address after another, and returns the first error if all fail.
func (d *dial) inOrder(ctx context.Context, addrs []netip.Addr) (net.Conn, error) {
	var firstErr error
	for i, ip := range addrs {
		options := d.options
		if deadline, ok := ctx.Deadline(); ok {
			options.Timeout = max(time.Until(deadline)/time.Duration(len(addrs)-i), addressTimeMin)
		}

		conn, err := d.resolver.connect(ctx, &options, d.network, net.JoinHostPort(ip.String(), d.port))
		if err == nil || ctx.Err() != nil {
			return conn, err
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, firstErr
}
