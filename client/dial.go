package client

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"kvorum/client/resolve"
)

// sourceLookupMax is how long a dial without a Timeout waits for the address of its source.
const sourceLookupMax = 200 * time.Millisecond

// Address returns the HOST:PORT text to connect to. An IPv4 address gets the spelling that package
// net knows; a host name stays as it is, for package resolve to look up.
func Address(host string, port int) string {
	if ip, ok := ParseIPv4(host); ok {
		host = ip.String()
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// Dial connects to addr. The connection starts from the local address or host name source; "" means
// any local address. If source cannot be used, Dial calls warned with the reason and connects from
// any local address, as Redis does.
func Dial(ctx context.Context, d resolve.Options, source, addr string, warned func(error)) (net.Conn, error) {
	return DialOn(ctx, nil, d, source, addr, warned)
}

// DialOn is Dial on the network of a resolver.
func DialOn(ctx context.Context, r *resolve.Resolver, d resolve.Options, source, addr string, warned func(error)) (net.Conn, error) {
	if source == "" {
		return r.Dial(ctx, d, "tcp", addr)
	}
	ip, err := resolveSource(ctx, r, source, cmp.Or(d.Timeout, sourceLookupMax))
	if err == nil {
		from := d
		from.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(ip, 0))
		var conn net.Conn
		if conn, err = r.Dial(ctx, from, "tcp", addr); err == nil || ctx.Err() != nil || !sourceMayMatter(err) {
			return conn, err
		}
	}
	warned(err)
	return r.Dial(ctx, d, "tcp", addr)
}

// sourceMayMatter reports whether a connection that failed from one local address may succeed from
// another one. It cannot if the other side refused the connection or did not answer.
func sourceMayMatter(err error) bool {
	var e net.Error
	return !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET) && (!errors.As(err, &e) || !e.Timeout())
}

// resolveSource returns the address that a value of the option bind-source-addr stands for. Looking
// up a host name may take as long as making a connection.
func resolveSource(ctx context.Context, r *resolve.Resolver, source string, timeout time.Duration) (netip.Addr, error) {
	if ip, ok := ParseIPv4(source); ok {
		return ip, nil
	}
	if ip, err := netip.ParseAddr(source); err == nil {
		return ip, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	found, err := r.Lookup(ctx, source)
	if err != nil {
		return netip.Addr{}, ErrNoName
	}
	return found[0], nil
}
