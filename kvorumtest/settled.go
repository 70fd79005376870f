package kvorumtest

import (
	"slices"
	"time"

	"kvorum/client/topology"
)

const (
	// settleMax is how long a deployment may take to settle. It only ends tests that hang.
	settleMax = time.Minute
	// pollIntervalMax is the longest pause between two polls of a deployment.
	pollIntervalMax = 25 * time.Millisecond
)

// AwaitSettled returns when every key has a running master, all running nodes agree on the roles and on who is down, and each running
// replica has the writes that its master had when the check began. It fails the test, with the reason, if that takes more than a minute,
// as it does when a dead master has no replica to promote.
func (d *Deployment) AwaitSettled() {
	d.t.Helper()
	start := time.Now()
	for err := d.settled(); err != nil; err = d.settled() {
		d.checkOpen()
		waited := time.Since(start)
		if waited > settleMax {
			d.t.Fatalf("kvorumtest: not settled after %v: %v", settleMax, err)
		}
		time.Sleep(min(time.Millisecond+waited/20, pollIntervalMax))
	}
}

// settled returns why the deployment has not settled, nil if it has.
func (d *Deployment) settled() error {
	if !d.sharded && d.sentinels == nil && d.servers[0].running() {
		return nil // whatever its users and its role are
	}
	return topology.Settled(topology.Deployment{Servers: processes(d.servers), Sentinels: processes(d.sentinels), MasterName: MasterName})
}

func running(nodes []*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return !n.running() })
}

// processes returns those of some nodes that run.
func processes(nodes []*node) (list []topology.Process) {
	for _, n := range running(nodes) {
		list = append(list, topology.Process{Name: n.addr, Do: n.ask})
	}
	return list
}
