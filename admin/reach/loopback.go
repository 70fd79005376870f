package reach

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"kvorum/client/resolve"
)

// A loopback address leads to another server on each host, so it must not pass between hosts as it is.

// IsLoopback reports whether a host is localhost or a loopback address.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.Unmap().IsLoopback()
}

// IsRemote reports whether HOST:PORT is known to be on another host than the dashboard, or in another container.
func IsRemote(ctx context.Context, address string) bool {
	host, _ := Split(address)
	if IsLoopback(host) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ips, err := resolve.Default.Lookup(ctx, host)
	if err != nil {
		return false
	}
	own, err := resolve.Default.Host().Addrs()
	return err == nil && !slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		return ip.IsLoopback() || ip.IsUnspecified() || slices.Contains(own, ip)
	})
}

// AtHostOf returns an address that a remote server has named: a loopback address means that server's host.
func AtHostOf(remote, address string) string {
	if host, port := Split(address); IsLoopback(host) {
		own, _ := Split(remote)
		return Join(own, port)
	}
	return address
}

// NamedBy is AtHostOf for a server that may be on this host.
func NamedBy(ctx context.Context, server, address string) string {
	if at := AtHostOf(server, address); at != address && IsRemote(ctx, server) {
		return at
	}
	return address
}
