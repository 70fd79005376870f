package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/rules/cluster"
)

// Clusters under faults. Replicas get their data by the machine of package repl. Invariants C1 to C6 are those of package
// cluster. Each node has a clock of its own, which runs a little slower or faster than the others. After the faults end, all nodes
// must agree within a limited time about who serves which slot.

var flagClusters = need.CountFlag("clusters", 5, 50, "how many clusters")

const (
	clusterTimeout = 2000
	settleMs       = 60_000 // longest time from the end of all faults to a cluster that works
	busPort        = 20_000
	pauseMax       = 400    // longest time until writes are paused, ms
	forcedMax      = 10_000 // time after which a forced failover has ended, and the old master has stopped, ms
)

// ring is a cluster.
type ring struct {
	*world
	members   []*member
	voted     map[string]string // receiver of a vote by voter and epoch
	wins      int               // elections that were won
	noFence   bool              // the nodes ignore generations
	forcedTo  int64             // time until which a forced failover may leave two masters
	committed map[int]int       // newest count of each slot that all nodes of a shard have had: one that any failover keeps
	unsure    map[int]bool      // slots whose master has failed, and which may have lost their newest writes
}

func newCluster(t *testing.T, seed uint64, masters, replicas int) *ring {
	r := emptyCluster(t, seed)
	r.meet(masters, masters*(replicas+1))
	r.run(6000)
	for i, n := range r.members[masters:] {
		master := r.members[i%masters].m.Self().ID
		n.change(func() error { return n.m.Replicate(master[:], false) })
	}
	r.run(6000)
	if why := r.trouble(); why != "" {
		r.fail("the cluster does not come into being: %s", why)
	}
	return r
}

func emptyCluster(t *testing.T, seed uint64) *ring {
	r := &ring{world: newWorld(t, seed, 0), voted: map[string]string{}, committed: map[int]int{}, unsure: map[int]bool{}}
	r.now, r.ports, r.fails = 1, 1000, 0 // a replica whose snapshots fail again and again rests for minutes
	r.trace = append(r.trace, fmt.Sprint("seed ", seed))
	return r
}

// meet starts the nodes, gives the first ones slots, and introduces all to node 0.
func (r *ring) meet(masters, nodes int) {
	for i := range nodes {
		n := &member{r: r, id: i, ip: hostIP, timeout: clusterTimeout, drift: int64(r.rnd.Intn(2*driftMax+1)) - driftMax}
		r.members = append(r.members, n)
		if r.sync != nil {
			r.sync.hosts[i].member = n
		}
		n.start()
	}
	for i, n := range r.members {
		if i < masters {
			own := []slot.Range{{First: i * slot.Count / masters, Last: (i+1)*slot.Count/masters - 1}}
			n.change(func() error { return n.m.SetSlots(own, true) })
			n.change(func() error { return n.m.SetEpoch(int64(i + 1)) })
		}
		if i > 0 {
			n.change(func() error { return n.m.Meet(hostIP, 1000, busPort) })
		}
	}
}

// run lets simulated time pass, also while nobody has anything to do.
func (r *ring) run(ms int64) {
	end := r.now + ms
	r.world.run(ms)
	r.now = end
}

// trouble returns what is wrong with a cluster, or "".
func (r *ring) trouble() string {
	first := r.members[0].view
	for _, n := range r.members {
		if !n.view.OK {
			return fmt.Sprintf("the cluster does not work for node %d", n.id)
		}
		same := sameOwner
		if n.site != "" { // only some nodes list the standbys
			same = sameMaster
		}
		if !slices.EqualFunc(n.view.Served(), first.Served(), same) || len(first.Served()) == 0 {
			return fmt.Sprintf("C2: nodes 0 and %d do not agree who serves which slots", n.id)
		}
	}
	for _, n := range r.members {
		serves := slices.ContainsFunc(first.Served(), func(part cluster.Served) bool { return part.Master.ID == n.view.Self.ID })
		if serves == n.view.Replica {
			return fmt.Sprintf("C2: node %d serves slots: %t, is a replica: %t", n.id, serves, n.view.Replica)
		}
		if n.view.Replica != n.data.m.IsReplica() {
			return fmt.Sprintf("node %d is a replica: %t, its data are copied: %t", n.id, n.view.Replica, n.data.m.IsReplica())
		}
		if master := n.view.Master; r.sync != nil && master != nil && master.Port != n.data.m.Link().Port {
			return fmt.Sprintf("node %d copies another node than its master", n.id)
		}
	}
	return ""
}

func sameMaster(a, b cluster.Served) bool { return a.Range == b.Range && a.Master.ID == b.Master.ID }

func sameOwner(a, b cluster.Served) bool {
	return sameMaster(a, b) &&
		slices.EqualFunc(a.Replicas, b.Replicas, func(a, b *cluster.Place) bool { return a.ID == b.ID })
}

// disturb causes a random fault, which ends after some time.
func (r *ring) disturb() { r.disturbNode(r.members[r.rnd.Intn(len(r.members))]) }

// disturbNode is disturb for a given node. With min-sync-replicas the faults of the network concern that node, too.
func (r *ring) disturbNode(n *member) {
	for _, n := range r.members {
		if n.up && !n.frozen {
			n.reach()
		}
	}
	hosts := []int{}
	for i := range r.members {
		hosts = append(hosts, i)
	}
	a, b := r.rnd.Intn(len(hosts)), r.rnd.Intn(len(hosts))
	if r.sync != nil {
		a = n.id
	}
	later := func(repair func()) { r.after(int64(r.rnd.Intn(12_000)), repair) }
	switch r.rnd.Intn(10) {
	case 0:
		r.sunder([]int{a}, []int{b})
	case 1:
		r.note("%d does not hear %d", b, a)
		r.dropped[[2]int{a, b}] = true
		later(func() { delete(r.dropped, [2]int{a, b}) })
	case 2:
		r.sunder([]int{a}, hosts)
	case 3:
		cut := 1 + r.rnd.Intn(len(hosts)-1)
		for i := range hosts {
			j := r.rnd.Intn(i + 1)
			hosts[i], hosts[j] = hosts[j], hosts[i]
		}
		r.sunder(hosts[:cut], hosts[cut:])
	case 4, 5, 6:
		if n.up {
			n.stop()
			if r.rnd.Intn(2) == 0 {
				n.disk = n.written
			}
			later(n.restart)
		}
	case 7:
		r.note("node %d stands still", n.id)
		n.freeze(true)
		later(func() {
			n.freeze(false)
			clear(n.reached) // the node looks for the others anew
		})
	case 8, 9:
		if n.up && !n.frozen && n.view.Replica {
			r.note("node %d is told to take over", n.id)
			force := r.rnd.Intn(4) == 1 && !field{n}.View().Group.NotJoined // outside of the group, FORCE accepts a loss
			n.changeMachine(func() { _ = n.m.Failover(force, false) }, nil)
			n.rest()
		}
	}
}

func (r *ring) endFaults() {
	r.note("all faults end")
	clear(r.cut)
	clear(r.dropped)
	r.rejected = nil
	for _, n := range r.members {
		n.busStalled = false
		n.freeze(false)
		n.restart()
	}
}

// heal ends all faults and returns the time until the cluster works.
func (r *ring) heal() int64 {
	r.endFaults()
	began := r.now
	for why := r.trouble(); why != ""; why = r.trouble() {
		if r.now-began > settleMs {
			r.fail("the cluster does not work %d s after the end of all faults: %s", settleMs/1000, why)
		}
		r.run(100)
	}
	return r.now - began
}

func TestClustersUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagClusters())
	longest, wins := int64(0), 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		r := newCluster(t, seed, 3+int(seed%3), 1+int(seed%2))
		for range 30 {
			r.disturb()
			r.run(int64(r.rnd.Intn(4000)))
		}
		took := r.heal()
		wins += r.wins
		if *flagSeed != 0 {
			t.Log(strings.Join(r.trace, "\n"))
		}
		if took > longest {
			longest = took
			t.Logf("cluster %d works after %d ms", seed, took)
		}
	}
	t.Logf("%d elections were won", wins)
}
