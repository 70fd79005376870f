package backend

import (
	"kvorum/acl"
	"kvorum/proxy/wire"
)

// Sentinels learn of a failover some time after it has happened. Until then they name the former master, which as a replica would answer
// reads with old data. So the handshake of a connection asks the server for its role, and a connection to a replica never becomes ready: its
// requests wait as they do for a master that is down. One question for each connection is enough, because with min-sync-replicas a demoted
// master answers no read on the connections that it had as the master. A node of a cluster needs no question: it redirects.

// needsMaster reports whether the handshake has to check the role of the server.
func (k *Conn) needsMaster() bool {
	if k.Kind.Replica || k.Kind.Use == PasswordChecks || k.Kind.Use == Urgent || k.Kind.Use == ScriptLoads {
		return false
	}
	if k.Kind.Login != nil && k.Kind.Login.IsProbe { // the server would take the refusal of HELLO for that of an application
		return false
	}
	return k.Backend.Group.Settings.CheckRole && !k.Backend.Server.InCluster
}

// roleSteps returns the steps of a handshake whose replies tell the role. ROLE is in the category @dangerous, which a user may lack, while
// everybody may send HELLO, which Redis has since 6.0. A user with a name proves such a version, and is spared the entry in the ACL LOG.
func (k *Conn) roleSteps() (steps []step) {
	if user := k.Credentials().User; user == "" || user == acl.DefaultName {
		steps = append(steps, step{words: []string{"ROLE"}, tolerates: anyError})
	}
	if k.Kind.Proto != 3 { // else the handshake has HELLO already
		steps = append(steps, step{words: []string{"HELLO", "2"}, tolerates: anyError})
	}
	return steps
}

// saysReplica reports whether a reply is that of a replica to ROLE or HELLO.
func saysReplica(reply []byte) bool {
	elements := wire.Elements(reply)
	if len(elements) > 0 && string(wire.Text(elements[0])) == "slave" {
		return true
	}
	for ; len(elements) >= 2; elements = elements[2:] {
		if string(wire.Text(elements[0])) == "role" {
			return string(wire.Text(elements[1])) != "master"
		}
	}
	return false
}
