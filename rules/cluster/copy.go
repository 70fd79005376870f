package cluster

import "fmt"

// A node that has started from a copy of a running node's directory has that node's ID. Its first packet would make the others believe
// that the original has moved, and they would send clients to the copy. So it has no connections and serves no keys, until CLUSTER
// RESET gives it an ID of its own. It still runs: a supervisor would retry a refused start until the original is down for a moment.
//
// COMPAT: cluster-copy: in Redis both take part under one ID.

// isolation is the state of such a node. The zero value is that of any other.
type isolation struct {
	reason string // for the log and for clients
	file   []byte // nodes.conf as it was loaded. It stays so, because the next start needs the original's address
}

// Isolate says that the node is a copy of the one at an address, and returns what to tell the operator. It is called before Begin; file is
// the text that Load has got.
func (m *Machine) Isolate(original string, file []byte) (reason string) {
	commands := "FLUSHALL and CLUSTER RESET HARD"
	if m.self.IsReplica() {
		commands = "CLUSTER RESET HARD"
	}
	reason = fmt.Sprintf("This node has started from a copy of the directory of %s, and does not join the cluster. To make it a new, "+
		"empty node, run %s here", original, commands)
	m.isolation = isolation{reason, file}
	m.site.reported = m.SiteState()
	return reason
}

// IsCopy reports whether Isolate is in force.
func (m *Machine) IsCopy() bool { return m.isolation.reason != "" }

// LoadedAddress returns this node's address as nodes.conf had it, before the settings changed its port or its announced IP address.
func (m *Machine) LoadedAddress() Address { return m.loadedAt }
