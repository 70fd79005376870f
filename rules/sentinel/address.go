package sentinel

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

func itoa(i int) string { return strconv.Itoa(i) }

// address returns the Address of a host, which may be a name.
func (m *Machine) address(host string, port int) Address {
	a := Address{Host: host, Port: port}
	if isIP(host) {
		a.IP = host
	} else {
		a.IP = m.names[host].ip
	}
	return a
}

// isIP tells addresses from host names: no host name has a colon, or only digits and dots.
func isIP(host string) bool {
	return strings.Contains(host, ":") || strings.Trim(host, "0123456789.") == ""
}

// hostName is what is known about a host name.
type hostName struct {
	ip      string // the last address that a lookup has found; "" if none has found one
	askedAt int64  // time of the last Lookup
	asking  bool   // the last Lookup has no answer yet
}

// Times after which a name is looked up again, in ms.
const (
	renewNameMs = 60 * 1000 // for a name that has an address
	retryNameMs = 1000      // for a name that had no address
)

// forgetNameMs is the time after its last lookup at which a name that no server or Sentinel has can be forgotten.
const forgetNameMs = 24 * 60 * 60 * 1000

// isAt reports whether a host and port that somebody else named are the address a. Names of servers decide, because
// servers may exchange their IP addresses. A name that belongs to no server is another name for the one whose address
// it has; it is taken for another server until somebody has looked it up.
func (m *Machine) isAt(a Address, host string, port int) bool {
	if a.Port != port {
		return false
	}
	if strings.EqualFold(a.Host, host) {
		return true
	}
	if isIP(host) {
		return a.IP == host && host != ""
	}
	if !m.settings.ResolveHostnames {
		return false
	}
	ip := m.find(host)
	return ip != "" && ip == a.IP && (isIP(a.Host) || !m.isNameOfServer(host, port))
}

// find returns the IP address of a name as far as it is known, and has it looked up from time to time.
func (m *Machine) find(name string) string {
	known, ok := m.names[name]
	wait := int64(renewNameMs)
	if known.ip == "" {
		wait = retryNameMs
	}
	if !ok {
		m.forgetUnusedNames()
	}
	if !ok || !known.asking && m.now >= known.askedAt+wait {
		if m.names == nil {
			m.names = make(map[string]hostName)
		}
		m.names[name] = hostName{ip: known.ip, askedAt: m.now, asking: true}
		m.do(Lookup{name})
	}
	return known.ip
}

// forgetUnusedNames keeps the names of hosts that come and go from piling up.
func (m *Machine) forgetUnusedNames() {
	maps.DeleteFunc(m.names, func(name string, known hostName) bool {
		unused := !known.asking && m.now-known.askedAt >= forgetNameMs
		return unused && !m.hasAddress(func(a Address) bool { return strings.EqualFold(a.Host, name) })
	})
}

// isAsked reports whether nobody knows yet which server a host name means.
func (m *Machine) isAsked(host string) bool {
	return m.settings.ResolveHostnames && !isIP(host) && m.find(host) == "" && m.names[host].asking
}

// isNameOfServer reports whether a server or Sentinel is known by this name.
func (m *Machine) isNameOfServer(host string, port int) bool {
	return m.hasAddress(func(a Address) bool { return a.Port == port && strings.EqualFold(a.Host, host) })
}

// hasAddress reports whether a server or Sentinel has an address for which a condition holds.
func (m *Machine) hasAddress(is func(a Address) bool) bool {
	for _, w := range m.watches {
		if slices.ContainsFunc(w.nodes(), func(n *Node) bool { return is(n.Addr) }) ||
			slices.ContainsFunc(w.peers, func(p *Peer) bool { return is(p.Addr) }) {
			return true
		}
	}
	return false
}

// resolved notes the address of a name. Without an answer the last address stays.
func (m *Machine) resolved(e Resolved) {
	known, ok := m.names[e.Name]
	if !ok {
		return
	}
	known.asking = false
	if e.IP != "" {
		known.ip = e.IP
	}
	m.names[e.Name] = known
	for _, w := range m.watches {
		for _, n := range w.nodes() {
			if e.IP != "" && n.Addr.Host == e.Name && !n.commands.open {
				n.Addr.IP = e.IP
			}
		}
	}
}

// reached notes at which IP address a server has answered. Others that are out of reach have had this address before.
func (m *Machine) reached(n *Node, ip string) {
	if ip == "" {
		return
	}
	n.Addr.IP = ip
	if isIP(n.Addr.Host) {
		return
	}
	for _, w := range m.watches {
		for _, other := range w.nodes() {
			a := &other.Addr
			if a.IP == ip && a.Port == n.Addr.Port && !other.commands.open && !isIP(a.Host) && !strings.EqualFold(a.Host, n.Addr.Host) {
				a.IP = ""
			}
		}
	}
}
