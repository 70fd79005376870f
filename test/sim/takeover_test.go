package sim

import (
	"testing"

	"kvorum/base/slot"
	"kvorum/internal/need"
	"kvorum/rules/cluster/bus"
)

// A replica that was cut off when its master got a new epoch, and is back when the master fails, learns the
// epoch from those who do not vote for it.
func TestVotersCorrectAnOldEpoch(t *testing.T) {
	r := newCluster(t, 1, 3, 1)
	master, replica := r.members[0], r.members[3]
	for _, n := range r.members {
		if n != replica {
			r.cut[[2]int{n.id, replica.id}], r.cut[[2]int{replica.id, n.id}] = true, true
		}
	}
	r.run(100)
	master.change(func() error { master.m.BumpEpoch(); return nil })
	r.run(3 * clusterTimeout)
	master.stop()
	r.run(100)
	clear(r.cut)
	for began := r.now; replica.view.Replica; r.run(100) {
		if r.now-began > settleMs {
			r.fail("the replica does not take over")
		}
	}
}

// served reports whether somebody else than the node with an ID serves slot 0, as a node sees it.
func served(n *member, without bus.ID) bool {
	owner := n.view.Owner(0)
	return owner != nil && owner.ID != without
}

// A master that has lost its data, and perhaps nodes.conf as well, is replaced by a replica that has them.
func TestReplicasSaveLostData(t *testing.T) {
	t.Parallel()
	for seed := range pinnedSeeds(40) {
		r := newCluster(t, seed+1, 3, 1+int(seed%2))
		n, other := r.members[0], r.members[1]
		id, anew := n.view.Self.ID, seed%4 == 0
		n.stop()
		r.run(int64(r.rnd.Intn(3 * clusterTimeout)))
		n.file = nil
		if anew {
			n.disk = nil
		}
		n.start()
		for began := r.now; !served(other, id) || !other.view.OK || !anew && (n.data.writes() == 0 || !n.view.OK); r.run(100) {
			if r.now-began > 3*clusterTimeout {
				r.fail("nobody replaces node 0, which has lost its data")
			}
		}
		for _, n := range r.members[1:] {
			if n.data.writes() == 0 {
				r.fail("node %d has copied the empty data", n.id)
			}
		}
		if r.wins != 1 {
			r.fail("%d elections", r.wins)
		}
	}
}

// A replica that has moved to another master does not take its place before it has the master's data, however
// many of its former master it has.
func TestOnlyOwnDataCount(t *testing.T) {
	r := newCluster(t, 1, 3, 1)
	moved, master, own := r.members[3], r.members[1], r.members[4]
	for range 10_000 {
		r.write(r.members[0].data)
	}
	r.run(1000)
	moved.data.starved = true
	id := master.view.Self.ID
	moved.change(func() error { return moved.m.Replicate(id[:], false) })
	r.run(1000)
	master.stop()
	r.run(5 * clusterTimeout)
	if !moved.view.Replica || own.view.Replica {
		r.fail("a replica without the master's data takes over")
	}
	own.stop()
	r.run(5 * clusterTimeout)
	if !moved.view.Replica {
		r.fail("a replica without the master's data takes over when nobody else is there")
	}
	own.start()
	r.run(5 * clusterTimeout)
	if own.view.Replica || !own.view.OK {
		r.fail("the master with the data does not go on")
	}
}

// A replica that has started and not reached its master yet takes its place if its data were complete not long before
// somebody last heard the master, whatever has happened to the other nodes, and whatever time their hosts believe it is.
// Before that, it gives the master as long to come back as data are valid.
func TestAgeOfLoadedData(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const longer = 10*clusterTimeout + 10_000 + 5000 // for how long data are valid, and some more
	for name, c := range map[string]struct {
		away     int64 // how long the master goes on without the replica, ms
		together bool  // all other nodes end with the master, and start again much later
		crash    bool  // the nodes have no time to save anything when they end
		empty    bool  // the replica has lost its data
		takes    bool  // the replica takes over
	}{
		"away for a moment":                   {away: 3000, takes: true},
		"away for long":                       {away: longer},
		"away for long, and all others crash": {away: longer, together: true, crash: true},
		"all end together":                    {together: true, takes: true},
		"all crash together":                  {together: true, crash: true, takes: true},
		"without data":                        {empty: true},
	} {
		for seed := range pinnedSeeds(10) {
			r := newCluster(t, seed+1, 3, 1)
			r.note("%s", name)
			for _, n := range r.members {
				if seed%2 == 1 {
					n.wrong = int64(r.rnd.Intn(20*longer)) - 10*longer
				}
			}
			r.run(longer)
			master, replica := r.members[0], r.members[3]
			end := func(n *member) {
				if !c.crash {
					n.change(func() error { n.m.SaveAgain(); return nil })
					n.changeMachine(func() {}, func(error) {}) // waits for the disk
					r.run(200)
				}
				n.stop()
			}
			end(replica)
			r.run(c.away)
			if c.together {
				for _, n := range r.members {
					if n.up {
						end(n)
					}
				}
				r.run(longer)
				for _, n := range r.members {
					if n != master && n != replica {
						n.start()
					}
				}
			} else {
				master.stop()
			}
			if c.empty {
				replica.file = nil
			}
			replica.start()
			r.run(6 * clusterTimeout)
			if !replica.view.Replica {
				r.fail("%s: the replica has not waited for its master", name)
			}
			r.run(longer)
			if replica.view.Replica == c.takes {
				r.fail("%s: the replica takes over: %t", name, !replica.view.Replica)
			}
		}
	}
}

// A replica replaces its master, and a moment later an operator has the old master take over again without votes. The old
// master serves its slots without a break, although the others have just voted for its replica.
func TestMasterTakesItsSlotsBack(t *testing.T) {
	for seed := range pinnedSeeds(10) {
		r := newCluster(t, seed+1, 3, 1)
		old, replica := r.members[0], r.members[3]
		replica.change(func() error { return replica.m.Failover(false, false) })
		for end := r.now + clusterTimeout; !old.view.Replica && r.now < end; {
			r.run(10)
		}
		r.run(200)
		r.forcedTo = r.now + forcedMax
		old.change(func() error { return old.m.Failover(false, true) })
		r.run(clusterTimeout / 4)
		for end := r.now + clusterTimeout; r.now < end; r.run(10) {
			if !old.takesWrites() {
				r.fail("the master that was told to take over takes no writes")
			}
		}
	}
}

// An operator who asks a replica a second time to take over, while the votes for the first time are on their way, loses no
// write (C5).
func TestTakeoverAskedForTwice(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for seed := range pinnedSeeds(200) {
		r := newCluster(t, seed+1, 3, 1)
		to := r.members[3]
		for asked := 0; asked < 2 && to.m.Self().IsReplica(); asked++ {
			to.change(func() error { return to.m.Failover(false, false) })
			r.run(int64(r.rnd.Intn(400)))
		}
		for began := r.now; to.view.Replica; r.run(100) {
			if r.now-began > settleMs {
				r.fail("the replica does not take over")
			}
		}
	}
}

// A master that has paused writes for its replica starts again, and goes on without knowing of the pause. The replica gives up,
// and loses no write (C5).
func TestMasterStartsAgainWhilePaused(t *testing.T) {
	t.Parallel()
	for seed := range pinnedSeeds(20) {
		r := newCluster(t, seed+1, 3, 1)
		master, to := r.members[0], r.members[3]
		to.data.starved = true
		r.run(500)
		to.change(func() error { return to.m.Failover(false, false) })
		for !master.paused {
			r.run(10)
		}
		r.run(200)
		master.stop()
		r.run(100)
		master.start()
		for !master.takesWrites() {
			r.run(10)
		}
		to.data.starved = false
		r.run(2 * clusterTimeout)
		if why := r.trouble(); why != "" || to.data.writes() < master.data.writes()-10 {
			r.fail("the cluster does not go on: %s", why)
		}
	}
}

// A master whose nodes.conf is an old one, by which the node follows what is its replica now, does not wait for this
// replica in vain, and no write is lost.
func TestMasterRestoredAsReplica(t *testing.T) {
	t.Parallel()
	for seed := range pinnedSeeds(20) {
		masters := 1 + int(seed%3)
		r := newCluster(t, seed+1, masters, 1+int(seed%2))
		n, replica := r.members[0], r.members[masters]
		swap := func(from, to *member) {
			to.change(func() error { return to.m.Failover(false, false) })
			for began := r.now; to.view.Replica || !from.view.Replica || r.trouble() != ""; r.run(100) {
				if r.now-began > settleMs {
					r.fail("nodes %d and %d do not change places", from.id, to.id)
				}
			}
		}
		swap(n, replica)
		r.run(1000)
		old := n.disk
		swap(replica, n)
		r.run(1000)
		n.stop()
		had := replica.data.writes()
		r.run(int64(r.rnd.Intn(clusterTimeout / 2)))
		n.disk = old
		if seed%4 > 1 {
			n.file = n.file.first(10) // the data are old, too
		}
		n.start()
		r.run(100)
		if took := r.heal(); took > 2*clusterTimeout {
			r.fail("the cluster works only after %d ms", took)
		}
		for _, part := range n.view.Served() {
			if m := r.members[part.Master.Port-1000]; part.First == 0 && m.data.writes() < had {
				r.fail("writes are lost")
			}
		}
	}
}

// Half of all masters fail at once, and each one is replaced by a replica of its own.
func TestHalfOfAllMastersFail(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for seed := range uint64(4) {
		masters := 5 + int(seed)*2
		r := newCluster(t, seed+1, masters, 2)
		r.run(1000)
		lost := r.members[:masters/2]
		var had []int
		for _, n := range lost {
			n.stop()
			had = append(had, r.members[n.id+masters].data.writes())
		}
		began := r.now
		for i, n := range lost {
			at := n.id * slot.Count / masters
			owner := func() *member { return r.members[r.members[masters-1].view.Owner(at).Port-1000] }
			for owner() == n || !r.members[masters-1].view.OK {
				if r.now-began > 10*clusterTimeout {
					r.fail("node %d of %d lost ones is not replaced", i, len(lost))
				}
				r.run(100)
			}
			if o := owner(); (o.id-n.id)%masters != 0 || o.data.writes() < had[i] {
				r.fail("node %d replaces node %d without its data", o.id, n.id)
			}
		}
		t.Logf("seed %d: %d of %d masters are replaced after %d ms", seed+1, len(lost), masters, r.now-began)
		r.heal()
	}
}
