package frontend

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Binds reports whether a server with these words of the directive bind listens on an IP address of this host.
func Binds(bind []string, ip netip.Addr) bool {
	return slices.ContainsFunc(bind, func(word string) bool {
		bound, err := resolveBind(strings.TrimPrefix(word, "-"))
		if err != nil || bound.Is4() != ip.Is4() {
			return false
		}
		return bound == ip || (bound.IsUnspecified() && isLocal(ip))
	})
}

// isLocal reports whether this host has an IP address. It tries to bind to it, because a confined service cannot list its interfaces.
func isLocal(ip netip.Addr) bool {
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err != nil {
		return false
	}
	socket.Close()
	return true
}
