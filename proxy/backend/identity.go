package backend

import (
	"bytes"
	"maps"
	"sync"
	"time"

	"kvorum/acl"
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/proxy/wire"
)

// Another server may get the address of a dead one before that has been failed over. Unless it is a node of the same cluster, it sends no
// redirection and executes every request. So the handshake asks a cluster node for its ID, and a server of Sentinels for its dataset
// ID. A connection to a stranger never becomes ready: its requests wait as they do for a server that is down.

// Why such a connection fails.
const (
	notTheMaster  = "it is no longer the master that the cluster had there"
	notTheReplica = "it is no longer the replica that the cluster had there"
	notTheDataset = "it is unrelated to the server that had this address"
)

const (
	// deniedPause is how long a user without the permission does not ask again. Each attempt enters the server's ACL LOG.
	deniedPause = time.Hour
	// foreignMax is how long a server with a foreign dataset is refused. Sentinels that still name it then have accepted it.
	foreignMax = time.Minute
)

// identityStep returns the step of the handshake that checks whom the connection has reached; ok is false if there is none.
func (k *Conn) identityStep() (s step, ok bool) {
	g, login := k.Backend.Group, k.Kind.Login
	user := k.Credentials().Name()
	switch {
	case k.Kind.Use == Urgent: // a busy server does not tell
		return step{}, false
	case g.Loop.Now() < g.identityDenied[user], login != nil && login.DeniedNodeID:
		return step{}, false
	case k.Backend.Server.InCluster:
		return step{[]string{"CLUSTER", "MYID"}, k.toleratesNoIdentity, k.checkNodeID}, true
	case login != nil && user != acl.DefaultName: // INFO is in the category @dangerous, which the users of applications mostly lack
		return step{}, false
	}
	return step{[]string{"INFO", "replication"}, k.toleratesNoIdentity, k.checkDataset}, k.needsMaster() || (k.Kind.Replica && g.Settings.CheckRole)
}

// toleratesNoIdentity reports whether a connection is used unchecked after an error reply: the command may be forbidden or renamed.
func (k *Conn) toleratesNoIdentity(reply []byte) bool {
	if g := k.Backend.Group; bytes.HasPrefix(reply, []byte("-NOPERM ")) {
		g.noteIdentityDenied(k.Credentials().Name(), g.Loop.Now())
	}
	return !k.hidesNodeID(reply)
}

// noteIdentityDenied begins the pause of a user, and forgets the users whose pauses are over: temporary users never return.
func (g *Group) noteIdentityDenied(user string, now int64) {
	maps.DeleteFunc(g.identityDenied, func(_ string, until int64) bool { return until <= now })
	g.identityDenied[user] = now + int64(deniedPause)
}

// hidesNodeID reports whether an error reply in the handshake may come from a stranger at a node's address. A server that has just got
// the address is likely to be loading.
func (k *Conn) hidesNodeID(reply []byte) bool {
	return k.Backend.Server.InCluster && (isLoading(reply) || bytes.Contains(reply, []byte("cluster support disabled")))
}

func isLoading(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-LOADING ")) }

func (k *Conn) checkNodeID(reply []byte) (problem string) {
	switch id := string(wire.Text(reply)); {
	case id == "" || k.Backend.Group.owner.Expects(k, id):
		return ""
	case k.Kind.Replica:
		return notTheReplica
	}
	return notTheMaster
}

func (k *Conn) checkDataset(reply []byte) (problem string) {
	if !k.Backend.Server.dataset.accepts(nodeinfo.Parse(string(wire.Text(reply))).Identity, k.Backend.Group.Loop.Now()) {
		return notTheDataset
	}
	return ""
}

// knownDataset is the dataset that handshakes have found at an address. Any goroutine may use it.
type knownDataset struct {
	mu           sync.Mutex
	id           string
	refusedUntil int64 // 0 unless the newest handshake has found a foreign one
}

// accepts reports whether a server may be used at the address, and remembers its dataset if so.
func (d *knownDataset) accepts(found lineage.Identity, now int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if found.ForeignTo(d.id) {
		if d.refusedUntil == 0 {
			d.refusedUntil = now + int64(foreignMax)
		}
		if now < d.refusedUntil {
			return false
		}
	}
	d.id, d.refusedUntil = found.Dataset, 0
	return true
}
