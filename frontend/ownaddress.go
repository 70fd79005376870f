package frontend

import (
	"net/netip"
	"slices"
	"strings"
)

// Binds reports whether a server with these words of the directive bind listens on an IP address of this host.
// It tries to bind to the address, because a confined service cannot list its interfaces.
func (s *Sockets) Binds(bind []string, ip netip.Addr) bool {
	return slices.ContainsFunc(bind, func(word string) bool {
		bound, err := s.resolveBind(strings.TrimPrefix(word, "-"))
		if err != nil || bound.Is4() != ip.Is4() {
			return false
		}
		return bound == ip || (bound.IsUnspecified() && s.resolver.Host().TryBind(ip) == nil)
	})
}
