package sim

import (
	"fmt"
	"slices"
	"testing"

	"kvorum/rules/cluster/bus"
)

// The survivors neither flood each other, nor wait longer for their elections than necessary.
func TestManyMastersCrashTogether(t *testing.T) {
	t.Parallel()
	const crashed = 16
	c := newCrowd(t, 100)
	c.run(5000)
	for _, n := range c.nodes[:crashed] {
		c.crash(n)
	}
	survivors, began := c.nodes[crashed:], c.now
	c.dials, c.fails = 0, 0

	successors := c.nodes[len(c.nodes)/2:][:crashed]
	for slices.ContainsFunc(successors, func(n *idler) bool { return !n.m.HasSlots() }) && c.now-began < 3*idleTimeout {
		c.run(100)
	}
	took, pairs := c.now-began, int64(crashed*len(survivors))
	t.Logf("%d ms, %d connection attempts, %d FAIL packets", took, c.dials, c.fails)
	if took > idleTimeout+4000 {
		t.Error("the elections take more than 4 s")
	}
	if c.dials > pairs*(took/1000+2) {
		t.Error("a node redials another more than once a second")
	}
	if c.fails > 3*pairs {
		t.Error("a node is told of a failure more than three times")
	}
}

// The first announcer of node 0 is node 1. It vanishes too, so late that nobody suspects it yet.
func TestFailIsBroadcastWithoutTheFirstAnnouncer(t *testing.T) {
	t.Parallel()
	c := newCrowd(t, 30)
	c.run(5000)
	c.crash(c.nodes[0])
	c.run(idleTimeout - 1000)
	c.nodes[1].gone = true
	c.run(1600)
	for _, n := range c.nodes[2:] {
		if n.m.Find(fmt.Appendf(nil, "%040x", 0)).Flags&bus.Down == 0 {
			t.Errorf("node %d does not know", n.id)
		}
	}
}

// From 20 nodes on, other rules spread the news of nodes and of failures.
func TestCrowdedClusterUnderFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		r := newCluster(t, seed+1, 7, 2)
		for range 10 {
			r.disturb()
			r.run(int64(r.rnd.Intn(clusterTimeout)))
		}
		r.heal()
	}
}
