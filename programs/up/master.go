package up

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"kvorum/base/vfs"
)

// Without Sentinels nobody decides which of two masters is the right one, and their roles do not tell: a removed replica is a master, and
// so is a crashed master that returns after a failover. So the program remembers the master of kvorum up replication, also between runs,
// and changes it only when it sees another node take its place.

// masterFile is in the directory of a deployment, and has the port of that master.
const masterFile = "master.port"

// succession says which node is the master, and which may replace it.
type succession struct {
	master   int
	claims   map[int]claim // by the ports of the other nodes
	replicas map[int]bool  // ports of the nodes that have replicated this master
}

// claim says when a node that calls itself a master gets the requests in place of the present one.
type claim uint8

const (
	noClaim    claim = iota // never: it has been a master beside the present one, so it has old data
	whenEnded               // when the present master has ended or is a replica: one poll has seen both as masters, at different moments
	whenSilent              // also when the present master does not answer: it was a replica when that one last answered
)

// savedMaster returns the port in masterFile, or 0.
func savedMaster(dir string) int {
	text, _ := os.ReadFile(filepath.Join(dir, masterFile)) // a new directory, or one of an earlier version, has no such file
	port, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return port
}

// nodeAt returns the node with a port, or nil.
func (r *run) nodeAt(port int) *node {
	if at := slices.IndexFunc(r.nodes, func(n *node) bool { return n.port == port }); at >= 0 {
		return r.nodes[at]
	}
	return nil
}

// servesAsMaster reports whether the node has answered the newest poll as a master that has its data.
func (n *node) servesAsMaster() bool {
	return n.hasData() && !silent(&n.seen) && !n.seen.loading && n.seen.master == 0
}

// masterByReplicaCount returns the port of the master with the most replicas.
func (r *run) masterByReplicaCount() (port int) {
	replicas := map[int]int{}
	for _, n := range r.nodes {
		replicas[n.seen.master]++
	}
	port, largest := r.d.Port, -1
	for _, n := range r.nodes {
		if n.servesAsMaster() && replicas[n.port] > largest {
			port, largest = n.port, replicas[n.port]
		}
	}
	return port
}

// findMaster determines the master when the deployment has started.
func (r *run) findMaster() {
	r.succession = succession{master: r.masterByReplicaCount(), claims: map[int]claim{}, replicas: map[int]bool{}}
	if r.d.Kind != replication {
		return
	}
	if saved := r.nodeAt(savedMaster(r.dir)); saved != nil {
		r.succession.master = saved.port
	} else if r.nodeAt(r.succession.master).servesAsMaster() {
		r.saveMaster()
	}
	r.followMaster()
	if warning := r.endpointWarning(); warning != "" {
		r.say("Warning: %s", warning)
	}
}

func (r *run) saveMaster() {
	if err := vfs.ReplaceText(filepath.Join(r.dir, masterFile), fmt.Sprintln(r.succession.master), 0o644); err != nil {
		r.event("cannot save that %d is the master: %v", r.succession.master, err)
	}
}

// followMaster notes when the newest poll has found another master, and tells the proxy. A node stays the master for as long as it has
// that role. Its successor is the master that it follows, a replica that is promoted afterwards, or, after a SHUTDOWN, the node that has
// got its replicas. A replica that was removed, or detached earlier, lacks the later writes, and so does a former master that returns.
func (r *run) followMaster() {
	if r.d.Kind != replication {
		return
	}
	s := &r.succession
	present := r.nodeAt(s.master)
	r.followRemovals(present)
	for _, n := range r.nodes {
		if n.seen.master == present.port {
			s.replicas[n.port] = true
		}
		if n.seen.master != 0 {
			s.claims[n.port] = whenSilent
		} else if n.servesAsMaster() && present.servesAsMaster() && s.claims[n.port] > noClaim {
			s.claims[n.port]--
		}
	}
	if present.servesAsMaster() {
		return
	}
	next := r.successor(present)
	if next == nil {
		return
	}
	s.master = next.port
	delete(s.claims, next.port)
	clear(s.replicas)
	r.saveMaster() // before the first write goes there
	r.showMaster()
}

// sourceOf returns the node at the top of a node's chain of masters, which may be that node itself.
func (r *run) sourceOf(n *node) *node {
	source := n
	for range r.nodes { // replicas may form a chain, or a cycle
		if above := r.nodeAt(source.seen.master); above != nil {
			source = above
		}
	}
	return source
}

// successor returns the node that has replaced a master, or nil.
func (r *run) successor(present *node) *node {
	if source := r.sourceOf(present); source.servesAsMaster() {
		return source // even a removed one: the user has given up the master's data for it
	}
	hasReplicas := func(master *node) bool { // of the present master
		return slices.ContainsFunc(r.nodes, func(n *node) bool { return r.succession.replicas[n.port] && n.seen.master == master.port })
	}
	mayStillFollow := func(n *node) bool { return r.succession.replicas[n.port] && silent(&n.seen) && !n.ended() }
	needed := whenSilent
	if present.ended() || present.seen.master != 0 {
		needed = whenEnded
	} else if hasReplicas(present) || slices.ContainsFunc(r.nodes, mayStillFollow) {
		return nil // it may only be slow, and a failover would have moved its replicas
	}
	for _, n := range r.nodes {
		hasItsReplicas := present.stays && hasReplicas(n) && !hasReplicas(present)
		if n.servesAsMaster() && !n.isRemoved() && (r.succession.claims[n.port] >= needed || hasItsReplicas) {
			return n
		}
	}
	return nil
}

// endpointWarning says where the endpoint of kvorum up replication leads, if the roles do not tell; else it returns "".
func (r *run) endpointWarning() string {
	present := r.nodeAt(r.succession.master)
	if r.d.Kind != replication || present == nil {
		return ""
	}
	hasOther := slices.ContainsFunc(r.nodes, func(n *node) bool { return n != present && n.servesAsMaster() })
	if present.seen.master != 0 || silent(&present.seen) && hasOther {
		return fmt.Sprintf("the master endpoint leads to %d, which is down or a replica. It follows when that server runs and replicates "+
			"from another master of this deployment; REPLICAOF discards its data.", present.port)
	}
	if hasOther {
		return fmt.Sprintf("the master endpoint leads to %d. REPLICAOF %s %[1]d on another master discards its data and makes it a replica.", present.port, host)
	}
	return ""
}
