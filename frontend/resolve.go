package frontend

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"

	"kvorum/client"
)

// Errors with the texts of the C library's resolver; the log shows them.
var (
	errNameAgain = errors.New("Temporary failure in name resolution")
	errNoFamily  = errors.New("Address family for hostname not supported")
)

// resolveBind returns the address for a word of bind, without its "-". A word with a colon is an
// IPv6 address; others are an IPv4 address or the name of a machine that has one.
func (s *Sockets) resolveBind(word string) (netip.Addr, error) {
	switch {
	case word == "*":
		return netip.IPv4Unspecified(), nil
	case word == "::*":
		return netip.IPv6Unspecified(), nil
	case strings.Contains(word, ":"):
		ip, err := netip.ParseAddr(word)
		if err != nil || ip.Zone() != "" && !ip.IsLinkLocalUnicast() {
			return netip.Addr{}, client.ErrNoName
		}
		return ip, nil
	}
	if ip, ok := client.ParseIPv4(word); ok {
		return ip, nil
	}
	if strings.Trim(word, "0123456789.") == "" { // a mistyped IPv4 address: no need to ask for it as a name
		return netip.Addr{}, client.ErrNoName
	}
	found, err := s.resolver.Lookup(context.Background(), word)
	for _, ip := range found {
		if ip.Is4() {
			return ip, nil
		}
	}
	var problem *net.DNSError
	switch {
	case err == nil:
		return netip.Addr{}, errNoFamily
	case errors.As(err, &problem) && (problem.IsTimeout || problem.IsTemporary):
		return netip.Addr{}, errNameAgain
	}
	return netip.Addr{}, client.ErrNoName
}
