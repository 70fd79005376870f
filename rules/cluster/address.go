package cluster

import (
	"slices"
	"strings"

	"kvorum/base/logx"
	"kvorum/rules/cluster/bus"
)

// Nodes come back with other addresses: pods and containers do so all the time.
//
//	own address      where other nodes connect to, unless cluster-announce-ip says something else
//	other nodes      They say where they are when they connect. If no node can reach another one, because all have moved,
//	                 each looks up the host names of the others (cluster-announce-hostname). Who answers proves with its
//	                 ID who it is, so a name that leads elsewhere does no harm.
//
// COMPAT: cluster-names: Redis tells clients host names, and never looks them up.

// nameLookupMs is the least time between two connections to the host name of the same node.
const nameLookupMs = 1000

// learnOwnAddress takes the address to which another node has connected as the one of this node: that of the first known
// node after the start, and later those of nodes that want to meet this one.
func (m *Machine) learnOwnAddress(l *busLink, sender *Node) {
	if m.settings.AnnounceIP != "" || l.local == "" {
		return
	}
	if m.packet.Type != bus.Meet && m.self.IP != "" && (m.located || sender == nil || isLoopback(l.local) && !isLoopback(m.self.IP)) {
		return // a proxy on this host connects through the loopback interface
	}
	m.located = m.located || sender != nil
	if l.local != m.self.IP {
		m.setOwnAddress(l.local)
	}
}

func isLoopback(ip string) bool { return strings.HasPrefix(ip, "127.") || ip == "::1" }

// spansHosts reports whether a node is on another host, by its name and its address.
func (m *Machine) spansHosts() bool {
	return slices.ContainsFunc(m.list, func(n *Node) bool { return n.Hostname != m.settings.Hostname && n.IP != "" && !isLoopback(n.IP) })
}

func (m *Machine) setOwnAddress(ip string) {
	m.self.IP = ip
	m.log(logx.LevelNotice, "IP address for this node updated to %s", ip)
	m.changed(0)
}

// findOwnAddress takes the address to which some node has connected, after one that was announced holds no longer.
func (m *Machine) findOwnAddress() {
	for _, n := range m.list {
		if n.in != nil && n.in.local != "" {
			m.setOwnAddress(n.in.local)
			return
		}
	}
	m.located = false
}

// hostOf returns where to connect to a node, and whether this is its host name: every second time if the node has not
// answered, and always if its address is not known. host is empty if there is nothing to be tried now.
func (m *Machine) hostOf(n *Node) (host string, named bool) {
	n.dials++
	if n.Hostname == "" || n.Hostname == n.IP || n.dials%2 != 0 && !n.is(bus.NoAddress) {
		return n.IP, false
	}
	if n.lastPort == 0 && n.is(bus.NoAddress) {
		n.lastPort = m.self.BusPort // nodes.conf has no port for this node; most clusters use the same one everywhere
	}
	if n.namedAt != 0 && m.now-n.namedAt < nameLookupMs {
		return n.IP, false // empty if the address is not known
	}
	n.namedAt = m.now
	return n.Hostname, true
}

// found notes the address of a node that has answered under its host name.
func (m *Machine) found(l *busLink) {
	p, n := &m.packet, l.node
	l.named = false
	ip := l.remote
	if len(p.From) > 0 {
		ip = string(p.From)
	}
	if ip == n.IP && !n.is(bus.NoAddress) {
		return
	}
	m.setPorts(n, p.Port, p.OtherPort)
	n.IP, n.BusPort = ip, p.BusPort
	n.Flags &^= bus.NoAddress
	m.log(logx.LevelNotice, "Found node %s under its host name %s: its address is %s:%d", n.describe(), n.Hostname, n.IP, m.clientPort(n))
	if m.self.master == n {
		m.copyFrom(n)
	}
	m.changed(doState)
}
