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
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/base/slot"
	"kvorum/certs/certstest"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/internal/wait"
	"kvorum/resp"
	"kvorum/test/peer"
)

const (
	// NodeTimeout is cluster-node-timeout of all nodes, in milliseconds. On a busy machine a node may be silent for
	// seconds, and must not be missed then.
	NodeTimeout = 5000
	soon        = 1000            // cluster-node-timeout after MissSoon
	patience    = 2 * time.Minute // longest wait for one condition
	lookEvery   = 10 * time.Millisecond
)

// Node is a process of a cluster.
type Node struct {
	*peer.Server
	Ours bool // kvorum
	Host string
	Port int
	ID   string
	t    testing.TB
}

// Cluster is a running cluster.
type Cluster struct {
	T        testing.TB
	Masters  []*Node
	Replicas []*Node // the masters got the replicas in turn: replica 0 began with master 0
}

// place is where a node runs: the words that run a program there, and the IP address.
type place struct {
	under []string
	host  string
}

var here = place{host: "127.0.0.1"}

// StartNode starts a node that knows no other one.
func StartNode(t testing.TB, ours bool, args ...string) *Node {
	t.Helper()
	return startAt(t, here, ours, args...)
}

func startAt(t testing.TB, at place, ours bool, args ...string) *Node {
	t.Helper()
	port := peer.ReservePort(t)
	return startNode(t, at, ours, port, append([]string{"--port", strconv.Itoa(port)}, args...)...)
}

// startNode starts a node whose port for clients the arguments set.
func startNode(t testing.TB, at place, ours bool, port int, args ...string) *Node {
	t.Helper()
	n := &Node{Ours: ours, Host: at.host, Port: port, t: t}
	n.Server = peer.StartUnder(t, at.under, ours, slices.Concat([]string{
		"--bind", at.host, "--protected-mode", "no", "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(peer.ReservePort(t)),
		"--cluster-node-timeout", strconv.Itoa(NodeTimeout), "--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1",
	}, args)...)
	wait.For(t, "the node has loaded its data", func() bool {
		v, err := n.Do("CLUSTER", "MYID")
		n.ID = string(v.Str)
		return err == nil && !v.IsError()
	})
	return n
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
	return start(t, masters, replicas, func(ours bool, _ int, _ bool) *Node {
		port := peer.ReservePort(t)
		return startNode(t, here, ours, port, peer.SecureArgs(a, port)...)
	})
}

// start starts a cluster of nodes that newNode returns. i is the number of the master, or that of the replica's
// master.
func start(t testing.TB, masters, replicas string, newNode func(ours bool, i int, replica bool) *Node) *Cluster {
	t.Helper()
	c := &Cluster{T: t}
	for i, kind := range masters {
		c.Masters = append(c.Masters, newNode(kind == 'k', i, false))
	}
	for i, kind := range replicas {
		c.Replicas = append(c.Replicas, newNode(kind == 'k', i%len(masters), true))
	}
	first := c.Masters[0]
	for i, n := range c.Masters {
		from, to := i*slot.Count/len(masters), (i+1)*slot.Count/len(masters)-1
		n.Must("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(from), strconv.Itoa(to))
		n.Must("CLUSTER", "SET-CONFIG-EPOCH", strconv.Itoa(i+1))
	}
	var met time.Time
	c.Until("that all nodes know each other", func() bool {
		if time.Since(met) > 2*NodeTimeout*time.Millisecond { // nodes forget whom they have not met within their timeout
			met = time.Now()
			known := string(first.Must("CLUSTER", "NODES").Str)
			for _, n := range c.Nodes() {
				if !strings.Contains(known, n.ID) {
					n.Must("CLUSTER", "MEET", first.Host, strconv.Itoa(first.Port), first.busPort())
				}
			}
		}
		return nodetable.Acquainted(c.tables()) == nil
	})
	for i, r := range c.Replicas {
		r.Must("CLUSTER", "REPLICATE", c.Masters[i%len(masters)].ID)
	}
	c.AwaitSettled()
	return c
}

// AwaitSettled waits until the nodes that run have settled: see topology.Settled.
func (c *Cluster) AwaitSettled() {
	c.T.Helper()
	var d topology.Deployment
	for _, n := range c.Nodes() {
		if n.Alive() {
			d.Servers = append(d.Servers, topology.Process{Name: n.Server.String(), Do: n.Do})
		}
	}
	c.Until("that the cluster settles", func() bool { return topology.Settled(d) == nil })
}

// tables returns CLUSTER NODES of all nodes. The table of a node that does not answer now is empty.
func (c *Cluster) tables() (tables []nodetable.Table) {
	for _, n := range c.Nodes() {
		table, _ := nodetable.Parse(n.Ask("CLUSTER", "NODES")) // empty after an error
		tables = append(tables, table)
	}
	return tables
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

// AwaitHealthy waits until all nodes that run are connected to each other and agree that the cluster works, and all
// replicas follow. A master of Redis that is not connected to a replica votes for it, and cannot send the vote.
func (c *Cluster) AwaitHealthy() {
	c.T.Helper()
	c.Until("that the cluster works", func() bool {
		running := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.Alive() })
		return !slices.ContainsFunc(running, func(n *Node) bool {
			replication := n.Ask("INFO", "replication")
			return !strings.Contains(n.Ask("CLUSTER", "INFO"), "cluster_state:ok") ||
				strings.Contains(replication, "role:slave") && !strings.Contains(replication, "master_link_status:up") ||
				!n.isConnectedTo(running)
		})
	})
}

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

// busPort returns the port on which the node talks to others.
func (n *Node) busPort() string {
	nodes, err := nodetable.Parse(n.Ask("CLUSTER", "NODES"))
	own := nodes.Myself()
	if own == nil {
		n.t.Fatalf("%s does not name itself in CLUSTER NODES: %v", n.Server, err)
	}
	return strconv.Itoa(own.BusPort)
}

// Do sends a command on a new connection.
func (n *Node) Do(words ...string) (resp.Value, error) {
	c, err := n.Dial()
	if err != nil {
		return resp.Value{}, err
	}
	defer c.Close()
	return c.Do(words...)
}

// Must does what Do does, and ends the test after an error.
func (n *Node) Must(words ...string) resp.Value {
	n.t.Helper()
	v, err := n.Do(words...)
	if err == nil && v.IsError() {
		err = fmt.Errorf("%s", v.Str)
	}
	if err != nil {
		n.t.Fatalf("%s: %q: %v", n.Server, words, err)
	}
	return v
}

// Ask returns the reply to a command as text, or "" if the node does not answer now.
func (n *Node) Ask(words ...string) string {
	v, err := n.Do(words...)
	if err != nil {
		return ""
	}
	if v.Type == ':' {
		return strconv.FormatInt(v.Int, 10)
	}
	return string(v.Str)
}

// Lines returns the lines of CLUSTER NODES.
func (n *Node) Lines() []string {
	return strings.Split(strings.TrimSpace(n.Ask("CLUSTER", "NODES")), "\n")
}

// IsMaster reports whether a node is a master as it sees itself; false if it does not answer now.
func (n *Node) IsMaster() bool { return n.sees("myself,master") }

// IsReplica reports whether a node is a replica as it sees itself; false if it does not answer now.
func (n *Node) IsReplica() bool { return n.sees("myself,slave") }

// isConnectedTo reports whether a node has a connection to each of the others; false if it does not answer now.
func (n *Node) isConnectedTo(others []*Node) bool {
	lines := n.Lines()
	return !slices.ContainsFunc(others, func(other *Node) bool {
		return !slices.ContainsFunc(lines, func(line string) bool {
			return strings.HasPrefix(line, other.ID+" ") && strings.Contains(line, " connected")
		})
	})
}

func (n *Node) sees(flags string) bool {
	return slices.ContainsFunc(n.Lines(), func(line string) bool { return strings.Contains(line, flags) })
}
