package kvorumtest

import (
	"os"
	"path/filepath"
	"testing"

	"kvorum/admin/plan"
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
	var founders []plan.Founder
	for _, n := range d.servers {
		n.busPort = d.reservePort(n)
		founders = append(founders, plan.Founder{ID: n.id, Address: n.addr, BusPort: n.busPort})
		d.check(n.configure(defaults, clusterDefaults, passwordFor("masterauth", directives), directives))
	}
	for _, n := range d.servers {
		d.check(os.WriteFile(filepath.Join(n.dir, nodesFile), []byte(plan.NodesConf(n.id, founders, masters)), 0o600))
	}
	d.check(startAll(d.servers[:masters])) // a replica that finds no master waits before it tries again
	d.check(startAll(d.servers[masters:]))
	d.AwaitSettled()
	return d
}
