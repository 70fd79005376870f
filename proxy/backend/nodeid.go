package backend

import "bytes"

// Another server may get the address of a dead master before the cluster has failed it over. If that server has the same slots in a cluster
// of its own, or is in no cluster, it sends no redirection and executes every request. So the handshake asks a node for its ID, and
// a connection to a stranger never becomes ready: its requests wait as they do for a master that is down.

// notTheNode is why such a connection fails.
const notTheNode = "it is no longer the master that the cluster had there"

var nodeIDRequest = []string{"CLUSTER", "MYID"}

// needsNodeID reports whether the handshake has to ask for the ID. Clients that log in at the servers are spared the entry in the
// ACL LOG that they would get without the permission.
func (k *Conn) needsNodeID() bool {
	return k.Backend.Server.InCluster && k.Kind.Login == nil && !k.Kind.Replica && k.Kind.Use != ScriptKills
}

// hidesNodeID reports whether an error reply to CLUSTER MYID ends the handshake. A server that has just got the address is likely to be
// loading. After other errors the connection is used unchecked: the command may be forbidden or renamed.
func hidesNodeID(reply []byte) bool {
	return isLoading(reply) || bytes.Contains(reply, []byte("cluster support disabled"))
}

func isLoading(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-LOADING ")) }

// isStranger reports whether the handshake has shown another node than the master that is expected at the address.
func (k *Conn) isStranger() bool {
	return k.nodeID != "" && !k.Backend.Group.owner.Expects(k.Backend.Server.Address, k.nodeID)
}
