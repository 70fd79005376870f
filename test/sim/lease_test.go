package sim

import (
	"slices"
	"testing"

	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// holdsDown reports whether a node of the cluster says that another one is down.
func (n *member) holdsDown(other *member) bool {
	id := other.m.Self().ID
	found := n.m.Find(id[:])
	return found != nil && found.Flags&bus.Down != 0
}

// Masters that start again with old data, when the others have already agreed that they are down, do not take the places of
// their replicas, which have newer data.
func TestMastersReturnBeforeTheVotes(t *testing.T) {
	t.Parallel()
	for seed := range uint64(flagClusters() / 5) {
		masters := 3 + 2*int(seed%4)
		r := newCluster(t, seed+1, masters, 1)
		r.run(1000)
		lost, other := r.members[:masters/2], r.members[masters-1]
		had := make([]int, len(lost))
		for i, n := range lost {
			n.stop()
			had[i] = r.members[i+masters].data.writes()
		}
		for _, n := range lost {
			for !other.holdsDown(n) {
				r.run(10)
			}
		}
		r.run(int64(r.rnd.Intn(200)))
		for _, n := range lost {
			n.file = n.file.first(10)
			n.start()
		}
		r.run(5 * clusterTimeout)
		r.heal()
		for i := range lost {
			if owner := r.members[other.view.Owner(i*slot.Count/masters).Port-1000]; owner.data.writes() < had[i] {
				r.fail("node %d goes on with data up to %d, node %d had them up to %d", owner.id, owner.data.writes(), i+masters, had[i])
			}
		}
	}
}

// While operators change cluster-node-timeout on one node after the other, with or without a restart, no two masters take writes
// for the same slots.
func TestNodeTimeoutChangesNodeByNode(t *testing.T) {
	t.Parallel()
	for seed := range uint64(flagClusters()) {
		r := newCluster(t, seed+1, 3, 1)
		to := int64(clusterTimeout * 5)
		if seed%2 == 0 {
			to = clusterTimeout / 4
		}
		for left := slices.Clone(r.members); len(left) > 0; {
			i := r.rnd.Intn(len(left))
			n := left[i]
			left = slices.Delete(left, i, i+1)
			n.timeout = to
			if r.rnd.Intn(3) == 0 && n.up {
				n.stop()
				r.run(int64(r.rnd.Intn(1000)))
				n.restart()
			} else if n.up {
				n.change(func() error { n.m.Configure(n.settings()); return nil })
			}
			r.run(int64(r.rnd.Intn(2000)))
			if r.rnd.Intn(3) == 0 {
				r.disturb()
			}
		}
		r.run(2 * max(to, clusterTimeout))
		r.heal()
	}
}

// Masters take writes without a break while operators change cluster-node-timeout.
func TestMastersServeWhileTheNodeTimeoutChanges(t *testing.T) {
	for seed := range pinnedSeeds(10) {
		r := newCluster(t, seed+1, 3, 1)
		for _, to := range []int64{10 * clusterTimeout, clusterTimeout / 2, 3 * clusterTimeout} {
			for _, n := range r.members {
				n.timeout = to
				n.change(func() error { n.m.Configure(n.settings()); return nil })
				for end := r.now + int64(r.rnd.Intn(clusterTimeout)); r.now < end; r.run(10) {
					for _, n := range r.members[:3] {
						if !n.takesWrites() {
							r.fail("node %d takes no writes", n.id)
						}
					}
				}
			}
			r.run(to)
		}
	}
}

// Masters that have started again still know for how long they may have let another one take writes.
func TestVotersStartAgain(t *testing.T) {
	t.Parallel()
	for seed := range pinnedSeeds(10) {
		r := newCluster(t, seed+1, 3, 1)
		master, replica, voters := r.members[0], r.members[3], r.members[1:3]
		master.timeout = 5 * clusterTimeout
		master.change(func() error { master.m.Configure(master.settings()); return nil })
		r.run(master.timeout)
		for _, n := range r.members[1:] {
			r.cut[[2]int{0, n.id}], r.cut[[2]int{n.id, 0}] = true, true
		}
		for _, n := range voters {
			n.stop()
			n.start()
		}
		for began := r.now; replica.view.Replica; r.run(10) {
			if r.now-began > 4*master.timeout {
				r.fail("the replica does not take over")
			}
		}
		r.run(clusterTimeout) // C6 is checked meanwhile
	}
}

// A master that starts again in the moment in which the others agree that it is down does not delay its replica: who has
// answered it before that moment votes all the same.
func TestMasterReturnsInTheMomentOfItsFailure(t *testing.T) {
	t.Parallel()
	longest := int64(0)
	for seed := range uint64(flagClusters()) {
		r := newCluster(t, seed+1, 3, 1)
		master, replica := r.members[0], r.members[3]
		master.stop()
		for !slices.ContainsFunc(r.members[1:], func(n *member) bool { return n.holdsDown(master) }) {
			r.run(1)
		}
		master.start()
		began := r.now
		for ; replica.view.Replica; r.run(10) {
			if r.now-began > clusterTimeout/2 {
				r.fail("the replica waits")
			}
		}
		longest = max(longest, r.now-began)
	}
	t.Logf("the replica takes over after %d ms at most", longest)
}

// A master that has paused writes for its replica stands still until the pause is over. It does not take writes again before it
// knows that the replica has replaced it.
func TestMasterStandsStillWhileItHandsOver(t *testing.T) {
	t.Parallel()
	for seed := range pinnedSeeds(20) {
		r := newCluster(t, seed+1, 3, 1)
		for _, n := range r.members {
			n.timeout = 20 * clusterTimeout // much longer than a manual failover takes
			n.change(func() error { n.m.Configure(n.settings()); return nil })
		}
		r.run(20 * clusterTimeout)
		master, to := r.members[0], r.members[3]
		to.change(func() error { return to.m.Failover(false, false) })
		for !master.paused {
			r.run(1)
		}
		r.run(int64(r.rnd.Intn(200)))
		master.freeze(true)
		r.run(4000 + int64(r.rnd.Intn(10_000)))
		master.freeze(false)
		for began := r.now; r.now-began < clusterTimeout; { // C6 is checked meanwhile
			r.run(1)
			master.checkOnly()
		}
		r.heal()
	}
}

// A master is cut off from all others when its replica, for which it has paused writes, takes over. It does not take writes again
// when the pause ends, although its node timeout is much longer (C6).
func TestMasterIsCutOffWhileItHandsOver(t *testing.T) {
	t.Parallel()
	won := 0
	for seed := range pinnedSeeds(40) {
		r := newCluster(t, seed+1, 3, 1)
		for _, n := range r.members {
			n.timeout = 20 * clusterTimeout
			n.change(func() error { n.m.Configure(n.settings()); return nil })
		}
		r.run(20 * clusterTimeout)
		master, to := r.members[0], r.members[3]
		to.change(func() error { return to.m.Failover(false, false) })
		for !master.paused {
			r.run(1)
		}
		r.run(int64(r.rnd.Intn(200)))
		for _, n := range r.members[1:] {
			r.cut[[2]int{0, n.id}] = true
		}
		for began := r.now; r.now-began < 10*clusterTimeout; {
			r.run(10)
			master.checkOnly()
		}
		if !to.view.Replica {
			won++
		}
		r.heal()
	}
	if won == 0 {
		t.Error("no replica has taken over")
	}
}

// A replica that does not get the last data of its master cannot take over. The master takes writes again soon after the time for
// it is over, and serves readers all the time.
func TestMasterGoesOnAfterItsReplicaHasFailed(t *testing.T) {
	for seed := range pinnedSeeds(20) {
		r := newCluster(t, seed+1, 1+2*int(seed%2), 1)
		master, to := r.members[0], r.members[len(r.members)/2]
		to.data.starved = true
		r.run(500)
		to.change(func() error { return to.m.Failover(false, false) })
		for began := r.now; r.now-began < 5600; r.run(10) {
			if !master.view.OK || master.now() >= master.lease {
				r.fail("the master serves nobody")
			}
		}
		for end := r.now + 5*clusterTimeout; r.now < end; r.run(10) {
			if !master.takesWrites() {
				r.fail("the master takes no writes")
			}
		}
	}
}

// Planned failovers of one shard after the other, as in a switchover of sites, never take the cluster down on any node.
func TestClusterStaysUpThroughPlannedFailovers(t *testing.T) {
	t.Parallel()
	for seed := range uint64(flagClusters()) {
		masters := 3 + int(seed%3)
		r := newCluster(t, seed+1, masters, 1)
		r.run(2 * clusterTimeout)
		for _, successor := range slices.Concat(r.members[masters:], r.members[:masters]) {
			successor.change(func() error { return successor.m.Failover(false, false) })
			for end := r.now + settleMs; !successor.takesWrites() || r.trouble() != ""; r.run(1) {
				if r.now > end {
					r.fail("node %d has not been promoted", successor.id)
				}
				for _, n := range r.members {
					if !n.view.OK {
						r.fail("node %d finds the cluster down", n.id)
					}
				}
			}
		}
	}
}

// The answers to a master's pings are lost, while the other masters go on pinging it.
func TestUnansweredPingsAreRepeated(t *testing.T) {
	t.Parallel()
	r := newCluster(t, 1, 3, 0)
	n := r.members[0]
	n.m.Drop(int64(bus.Pong))
	r.run(2 * clusterTimeout)
	n.m.Drop(-1)
	r.run(3 * clusterTimeout)
	if !n.takesWrites() {
		r.fail("the master has not got its lease back")
	}
}
