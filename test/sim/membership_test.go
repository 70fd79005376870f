package sim

import (
	"fmt"
	"testing"
)

// Nodes that come back at other addresses find each other by their host names if all have moved, and without names if some
// have stayed. Clients are told where the nodes are.
func TestNodesMove(t *testing.T) {
	for seed := range pinnedSeeds(10) {
		r := newCluster(t, seed+1, 3, 1)
		all := seed%2 == 0
		for _, n := range r.members {
			n.name = ""
			if all {
				n.name = fmt.Sprint("node-", n.id, ".example")
				n.change(func() error { n.m.Configure(n.settings()); return nil })
			}
		}
		r.run(2 * clusterTimeout)
		for _, n := range r.members {
			if all || n.id < 2 {
				n.stop()
				n.ip = fmt.Sprint("10.0.2.", n.id)
			}
		}
		r.run(1000)
		r.heal()
		r.run(2 * clusterTimeout)
		for _, n := range r.members {
			for _, part := range n.view.Served() {
				if want := r.members[part.Master.Port-1000].ip; part.Master.IP != want {
					r.fail("node %d tells clients the address %s, right is %s", n.id, part.Master.IP, want)
				}
			}
		}
	}
}

// A node that was removed comes back as soon as an operator wants it to, although all others have banned it. A node that
// nobody wants back stays away.
func TestForgottenNodesComeBack(t *testing.T) {
	for seed := range pinnedSeeds(10) {
		r := newCluster(t, seed+1, 3, 1)
		gone := r.members[3]
		id := gone.view.Self.ID
		knownBy := func() (count int) {
			for _, n := range r.members[:3] {
				if n.m.Find(id[:]) != nil {
					count++
				}
			}
			return count
		}
		for round := range 2 {
			for _, n := range r.members[:3] {
				n.change(func() error { return n.m.Forget(id[:]) })
				r.run(int64(r.rnd.Intn(500)))
			}
			r.run(2 * clusterTimeout)
			if n := knownBy(); n != 0 {
				r.fail("round %d: %d nodes know a node that was removed", round, n)
			}
			gone.change(func() error { return gone.m.Reset(false, false) })
			r.run(int64(r.rnd.Intn(3000)))
			at := r.members[r.rnd.Intn(3)]
			if seed%2 == 0 {
				gone.change(func() error { return gone.m.Meet(hostIP, int64(1000+at.id), int64(busPort+at.id)) })
			} else {
				at.change(func() error { return at.m.Meet(hostIP, 1003, busPort+3) })
			}
			r.run(2 * clusterTimeout)
			if n := knownBy(); n != 3 {
				r.fail("round %d: %d of 3 nodes know a node that was added again", round, n)
			}
		}
	}
}

// A node of Redis that was removed still knows the others, and sends a Meet to one of them. This one takes it back at once, the
// others only after a minute. If the node has forgotten the others before, only an operator can have sent it.
func TestRemovedNodesComeByThemselves(t *testing.T) {
	t.Parallel()
	const banMs = 60_000
	for seed := range pinnedSeeds(20) {
		r := newCluster(t, seed+1, 3, 1)
		gone, met, reset := r.members[3], r.members[0], seed%2 == 0
		id := gone.view.Self.ID
		knows := func(n *member) bool { return n.m.Find(id[:]) != nil }
		gone.foreign = true
		r.run(clusterTimeout)
		for _, n := range r.members[:3] {
			n.change(func() error { return n.m.Forget(id[:]) })
		}
		r.run(1000) // the clocks of the nodes run at different rates, and a ban must not look newer than the Meet
		if reset {
			gone.change(func() error { return gone.m.Reset(false, false) })
		}
		gone.change(func() error { return gone.m.Meet(hostIP, 1000, busPort) })
		for began := r.now; !knows(met); r.run(10) {
			if r.now-began > clusterTimeout {
				r.fail("the node is not taken back")
			}
		}
		for began := r.now; r.now-began < banMs/2; r.run(100) {
			if others := knows(r.members[1]) && knows(r.members[2]); others != reset && r.now-began > clusterTimeout || others && !reset || !knows(met) {
				r.fail("after %d ms the node is known by those that have not met it: %t", r.now-began, others)
			}
		}
		r.run(banMs)
		if !knows(r.members[1]) || !knows(r.members[2]) {
			r.fail("not all take the node back in the end")
		}
	}
}
