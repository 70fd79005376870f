package kvorumtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/base/slot"
)

// nodesFile is the cluster configuration in the directory of a node.
const nodesFile = "nodes.conf"

// clusterDefaults come before the test's directives. With a shorter timeout, a busy machine would cause failovers.
var clusterDefaults = []string{"cluster-node-timeout 2000"}

// Cluster starts a cluster in which each master has the given number of replicas, and returns when it has settled. The masters share
// the slots evenly. An automatic failover needs a majority of the masters, and so at least three. The directives apply to all nodes.
func Cluster(t testing.TB, masters, replicas int, directives ...string) *Deployment {
	t.Helper()
	if masters < 1 || masters > slot.Count || replicas < 0 {
		t.Fatalf("kvorumtest: a cluster cannot have %d masters with %d replicas each", masters, replicas)
	}
	d := newDeployment(t, directives)
	d.sharded, d.servers = true, d.newNodes(masters*(1+replicas))
	for _, n := range d.servers {
		n.busPort = d.reservePort(n)
		d.check(n.configure(defaults, clusterDefaults, passwordFor("masterauth", directives), directives))
	}
	for _, n := range d.servers {
		d.check(os.WriteFile(filepath.Join(n.dir, nodesFile), nodesConf(n, d.servers, masters), 0o600))
	}
	d.check(startAll(d.servers[:masters])) // a replica that finds no master waits before it tries again
	d.check(startAll(d.servers[masters:]))
	d.AwaitSettled()
	return d
}

// nodesConf returns the nodes.conf of self. The first nodes are the masters, and the others follow them in turn. A cluster that
// begins with these files needs no gossip to form.
func nodesConf(self *node, nodes []*node, masters int) []byte {
	var b strings.Builder
	for i, n := range nodes {
		shard := i % masters
		flags, master, slots := "slave", nodes[shard].id, ""
		if i < masters {
			flags, master, slots = "master", "-", fmt.Sprintf(" %d-%d", shard*slot.Count/masters, (shard+1)*slot.Count/masters-1)
		}
		if n == self {
			flags = "myself," + flags
		}
		fmt.Fprintf(&b, "%s %s@%d,,shard-id=%s %s %s 0 0 %d connected%s\n", n.id, n.addr, n.busPort, nodes[shard].id, flags, master, shard+1, slots)
	}
	return fmt.Appendf(nil, "%svars currentEpoch %d lastVoteEpoch 0\n", &b, masters)
}
