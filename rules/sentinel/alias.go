package sentinel

import (
	"slices"
	"strings"
)

// An address does not identify a server. Behind NAT, a sidecar or a virtual IP, one process answers at several addresses, and so is
// several Nodes: aliases, which have one run ID. Conversely, a loopback address leads to another process on each host.
//
// COMPAT: sentinel-alias: Redis compares only addresses, and sends them as they are, so it can make a server a replica of itself.

// isAliasOf reports whether two Nodes are one process.
func (n *Node) isAliasOf(other *Node) bool {
	return n != other && n.RunID != "" && n.RunID == other.RunID
}

// mayBeMaster reports whether a server that is listed as a replica is the master's process, or could be. After a restart of the master,
// its alias may be the first to report the new run ID.
func (n *Node) mayBeMaster() bool {
	master := n.watch.master
	upToDate := master.isTrusted() && master.infoAt >= n.foundAt
	return n.isAliasOf(master) || (!n.saysReplica && !upToDate)
}

// duplicatesMaster reports whether n is an alias whose promotion would change nothing. One that answers while the master's address is
// silent is the master at a new address.
func (n *Node) duplicatesMaster() bool {
	master := n.watch.master
	down := master.health.downSince
	moved := down != 0 && master.isSilent() && n.infoAt >= down
	return n.isAliasOf(master) && !moved
}

// location says where a server runs, seen from this Sentinel.
type location uint8

const (
	locationUnknown location = iota // not examined on the present connection
	locationLocal
	locationRemote
)

// CheckHosts gives the machine a function that reports whether an IP address is one of this host. It is called at most once for each
// connection, and only if a server has a loopback address.
func (m *Machine) CheckHosts(isLocal func(ip string) bool) { m.isLocal = isLocal }

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || host == "::1" || (isIP(host) && strings.HasPrefix(host, "127."))
}

// hasLoopbackAddress reports whether the address that others are told for a server works only on this host.
func (n *Node) hasLoopbackAddress() bool { return isLoopback(n.watch.machine.shown(n.Addr)) }

// namesItselfByLoopback reports whether a server that is known by another address gives its own port on loopback as its master. A member of
// a group does so from its start until it has found the master.
func (n *Node) namesItselfByLoopback() bool {
	return isLoopback(n.masterHost) && n.masterPort == n.Addr.Port && !n.hasLoopbackAddress()
}

// noteLoopbackLink records that a replica reaches the master by a loopback address, as one on this host does that announces an address
// outside of a NAT.
func (n *Node) noteLoopbackLink() {
	w := n.watch
	if n.masterUp && isLoopback(n.masterHost) && n.masterPort == w.master.Addr.Port && n.sharesReplID(w.master) {
		n.usesLoopback = true
	}
}

// isRemote reports whether this Sentinel reaches a server on another host, or in another network namespace.
func (n *Node) isRemote() bool {
	m, from, to := n.watch.machine, n.commands.localIP, n.Addr.IP
	known := from != "" && to != ""
	staysOnHost := from == to || isLoopback(from) || isLoopback(to)
	if !known || n.usesLoopback || staysOnHost {
		return false
	}
	if n.location == locationUnknown {
		n.location = locationRemote
		if m.isLocal != nil && m.isLocal(to) {
			n.location = locationLocal
		}
	}
	return n.location == locationRemote
}

// hostOf returns the host under which n reaches another server. For a remote n, a loopback address is replaced by the address that this
// host has on the connection to n.
func (n *Node) hostOf(other *Node) string {
	if other.hasLoopbackAddress() && n.isRemote() {
		return n.commands.localIP
	}
	return n.watch.machine.shown(other.Addr)
}

// follows reports whether n is configured as a replica of another server.
func (n *Node) follows(other *Node) bool {
	if other.hasLoopbackAddress() && n.isRemote() {
		return n.masterHost == n.commands.localIP && n.masterPort == other.Addr.Port
	}
	return n.watch.machine.isAt(other.Addr, n.masterHost, n.masterPort)
}

// followsWrongMaster reports whether a replica is known to follow another server than the master.
func (n *Node) followsWrongMaster() bool {
	w := n.watch
	if n.masterHost == "" || n.follows(w.master) {
		return false
	}
	if !w.master.hasLoopbackAddress() || !n.isRemote() {
		return true
	}

	// The master's address for other hosts is unknown, so it may be any that belongs to no other server.
	followed := w.replicaAt(w.machine, Address{Host: n.masterHost, Port: n.masterPort})
	return n.isParked() || isLoopback(n.masterHost) || (followed != nil && !followed.isAliasOf(w.master))
}

// isHiddenByLoopback reports whether a server has a loopback address in a deployment of several hosts.
func (n *Node) isHiddenByLoopback() bool {
	return n.hasLoopbackAddress() && slices.ContainsFunc(n.watch.nodes(), (*Node).isRemote)
}

// routable returns the alias under which a chosen replica is promoted: if possible one that Sentinels and clients on other hosts reach.
func (n *Node) routable(byHand bool) *Node {
	if !n.isHiddenByLoopback() {
		return n
	}
	for _, alias := range n.watch.replicas {
		if alias.isAliasOf(n) && !alias.hasLoopbackAddress() && alias.isFit(byHand) {
			return alias
		}
	}
	return n
}
