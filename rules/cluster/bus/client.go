package bus

import (
	"net/netip"
	"strings"
)

// ClientAddress is where clients find a node, as far as that is not where other nodes do: cluster-announce-client-*. Its extensions
// are Valkey's. Nodes of Redis must not get them: Redis 8 would read the IPv4 address as the secret of its internal connections.
type ClientAddress struct {
	IPv4, IPv6    string // for clients that are connected by that protocol; "": the node's own address
	Port, TLSPort int    // 0: the node's own port
	Zone          string // availability-zone, by which clients choose a node near them
}

const zoneMax = 255 // bytes of a zone's name

// Checked returns the address without the parts that cannot be what their names say.
func (a ClientAddress) Checked() ClientAddress {
	if !parseIP(a.IPv4).Is4() {
		a.IPv4 = ""
	}
	if len(a.IPv6) >= ipLen || !parseIP(a.IPv6).Is6() {
		a.IPv6 = ""
	}
	if len(a.Zone) > zoneMax || strings.ContainsFunc(a.Zone, notOfZone) {
		a.Zone = ""
	}
	return a
}

// parseIP returns the zero address for a text that is none, or that names an interface.
func parseIP(s string) netip.Addr {
	if s == "" || strings.Contains(s, "%") { // most packets have none, and an error is allocated
		return netip.Addr{}
	}
	ip, _ := netip.ParseAddr(s)
	return ip
}

// notOfZone keeps out what has a meaning in nodes.conf, or what Valkey rejects there.
func notOfZone(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_.:/", r)
}

func appendClientAddress(b []byte, a *ClientAddress) []byte {
	if a.IPv4 != "" {
		b = appendExtension(b, extClientIPv4, append([]byte(a.IPv4), 0))
	}
	if a.IPv6 != "" {
		b = appendExtension(b, extClientIPv6, append([]byte(a.IPv6), 0))
	}
	if a.Port != 0 {
		b = appendExtension(b, extClientPort, be.AppendUint16(nil, uint16(a.Port)))
	}
	if a.TLSPort != 0 {
		b = appendExtension(b, extClientTLS, be.AppendUint16(nil, uint16(a.TLSPort)))
	}
	if a.Zone != "" {
		b = appendExtension(b, extZone, append([]byte(a.Zone), 0))
	}
	return b
}
