// Package cluster runs clusters of real processes: kvorum and the server that it is compared with, in
// any mix.
//
//	Start(t, "krk", "rkr")    masters   kvorum, redis-server, kvorum
//	                          replicas  redis-server of the first master, kvorum of the second ...
//
// Every process listens on loopback. A test reaches it through a Unix socket, or with a client library
// through its port.
//
// Tests only; no package of the program may import it.
package cluster

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/certs/certstest"
	"kvorum/internal/wait"
	"kvorum/test/deploy"
)

const (
	// NodeTimeout is cluster-node-timeout of all nodes, in milliseconds. On a busy machine a node may be silent for
	// seconds, and must not be missed then.
	NodeTimeout  = 5000
	soon         = 1000            // cluster-node-timeout after MissSoon
	waitTimeout  = 2 * time.Minute // longest wait for one condition
	pollInterval = 10 * time.Millisecond
)

// Node is a process of a cluster.
type Node struct {
	deploy.Node
	ID string
}

// Cluster is a running cluster.
type Cluster struct {
	T        testing.TB
	Masters  []*Node
	Replicas []*Node // the masters got the replicas in turn: replica 0 began with master 0
}

// StartNode starts a node that knows no other one.
func StartNode(t testing.TB, ours bool, args ...string) *Node {
	t.Helper()
	return startAs(t, deploy.Spec{Ours: ours}, args...)
}

func startAs(t testing.TB, spec deploy.Spec, args ...string) *Node {
	t.Helper()
	n := spec.Server(t, slices.Concat(deploy.InCluster(t, NodeTimeout), []string{"--repl-ping-replica-period", "1"}, args)...)
	return &Node{n, string(n.Must("CLUSTER", "MYID").Str)}
}

// Start starts a cluster: a letter stands for each node, k for kvorum and r for the other server. The
// masters get the replicas in turn. All nodes get the arguments args.
func Start(t testing.TB, masters, replicas string, args ...string) *Cluster {
	t.Helper()
	return start(t, masters, replicas, func(ours bool, _ int, _ bool) *Node { return StartNode(t, ours, args...) })
}

// StartSecure does what Start does for nodes that use nothing but TLS. a signs their certificates.
func StartSecure(t testing.TB, a *certstest.Authority, masters, replicas string) *Cluster {
	t.Helper()
	return start(t, masters, replicas, func(ours bool, _ int, _ bool) *Node { return startAs(t, deploy.Spec{Ours: ours, Authority: a}) })
}

// start starts a cluster of nodes that newNode returns. i is the number of the master, or that of the replica's
// master.
func start(t testing.TB, masters, replicas string, newNode func(ours bool, i int, replica bool) *Node) *Cluster {
	t.Helper()
	c, shards := &Cluster{T: t}, make([][]deploy.Node, len(masters))
	for i, kind := range masters + replicas {
		shard, isReplica := i%len(masters), i >= len(masters)
		n := newNode(kind == 'k', shard, isReplica)
		shards[shard] = append(shards[shard], n.Node)
		if isReplica {
			c.Replicas = append(c.Replicas, n)
		} else {
			c.Masters = append(c.Masters, n)
		}
	}
	deploy.Form(shards)
	return c
}

// AwaitSettled waits until the nodes that run have settled.
func (c *Cluster) AwaitSettled() {
	c.T.Helper()
	deploy.AwaitSettled(c.T, slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.Alive() })...)
}

// MissSoon has all nodes miss a silent one after a second: for tests that wait until a replica takes over.
func (c *Cluster) MissSoon() {
	c.T.Helper()
	for _, n := range c.Nodes() {
		n.Must("CONFIG", "SET", "cluster-node-timeout", strconv.Itoa(soon))
	}
}

// Nodes returns all nodes.
func (c *Cluster) Nodes() []*Node { return slices.Concat(c.Masters, c.Replicas) }

// AwaitHealthy is AwaitSettled.
func (c *Cluster) AwaitHealthy() { c.AwaitSettled() }

// Promote has a replica and its master change places, which loses no write. On a busy machine the nodes may give up;
// then the replica is asked again. Each request begins the election anew, so the replica is not asked earlier.
func (c *Cluster) Promote(replica, master *Node) {
	c.T.Helper()
	const givenUpAfter = 6 * time.Second // a bit more than nodes try
	var asked time.Time
	c.Until("that a replica takes over when it is told to", func() bool {
		if time.Since(asked) > givenUpAfter {
			replica.Ask("CLUSTER", "FAILOVER")
			asked = time.Now()
		}
		return replica.IsMaster() && master.IsReplica()
	})
}

// Until waits until ok returns true. If this does not happen the test ends with the logs.
func (c *Cluster) Until(what string, ok func() bool) {
	c.T.Helper()
	wait.For(c.T, what, ok, func() {
		for _, n := range c.Nodes() {
			c.T.Logf("%s (%s)\n%s\n%s", n.Server, n.ID, n.Ask("CLUSTER", "NODES"), n.Log())
		}
	})
}

// Lines returns the lines of CLUSTER NODES.
func (n *Node) Lines() []string {
	return strings.Split(strings.TrimSpace(n.Ask("CLUSTER", "NODES")), "\n")
}

// IsMaster reports whether a node is a master as it sees itself; false if it does not answer now.
func (n *Node) IsMaster() bool { return n.sees("master") }

// IsReplica reports whether a node is a replica as it sees itself; false if it does not answer now.
func (n *Node) IsReplica() bool { return n.sees("slave") }

func (n *Node) sees(role string) bool {
	return strings.Contains(n.Ask("CLUSTER", "NODES"), "myself,"+role)
}
