package sim

import (
	"slices"
	"testing"
)

// Clusters with min-sync-replicas under faults. A history has several rounds. Each has any number of crashes, stalls, partitions and
// planned failovers, and one fault that destroys a copy of the data or changes an identity: that is what min-sync-replicas 1 tolerates.

// faultyShards is how many shards, from the first on, suffer random faults and exchange replicas.
const faultyShards = 2

// newSyncCluster returns a healthy cluster with min-sync-replicas 1. Node i begins in shard i modulo masters.
func newSyncCluster(t *testing.T, seed uint64, masters, replicas int) *ring {
	return newSparseCluster(t, seed, masters, masters, replicas)
}

// newSparseCluster is newSyncCluster with groups in the first shards only. The other masters have neither replicas nor min-sync-replicas,
// and are there to vote: the cost of a history grows with the square of the nodes.
func newSparseCluster(t *testing.T, seed uint64, masters, groups, replicas int) *ring {
	r, nodes := emptyCluster(t, seed), masters+groups*replicas
	r.enableSync(1, masters)
	for i := range nodes {
		r.sync.hosts[i] = &syncHost{async: i >= groups && i < masters}
	}
	r.meet(masters, nodes)
	r.await("the nodes know each other", settleMs, func() bool {
		return all(r.members, func(n *member) bool { return n.view.OK && all(r.members, n.knows) })
	})
	for i, n := range r.members[masters:] {
		n.change(func() error { return n.replicate(r.members[i%groups]) })
	}
	r.sync.awaitHealthy(settleMs, r.trouble)
	return r
}

func (n *member) knows(other *member) bool { return n.m.Find([]byte(other.nodeID())) != nil }

func (n *member) replicate(master *member) error {
	return n.m.Replicate([]byte(master.nodeID()), hasKeys(n.data.log))
}

// command sends a CLUSTER command, which the node may refuse, and reports whether it was accepted.
func (n *member) command(text string, run func() error) bool {
	if !n.up || n.frozen {
		return false
	}
	var err error
	n.r.note("operator %d: CLUSTER %s", n.id, text)
	n.changeMachine(func() { err = run() }, nil)
	n.rest()
	if err != nil {
		n.r.note("node %d: ERR %v", n.id, err)
	}
	return err == nil
}

// shard returns the shard in which the node believes to be, nil if that has no slots.
func (n *member) shard() *syncShard { return n.r.sync.shardWith(n.m.ShardSlots()) }

// nodesOf returns the nodes that believe to be in a shard.
func (r *ring) nodesOf(shard *syncShard) []*member {
	return slices.DeleteFunc(slices.Clone(r.members), func(n *member) bool { return n.shard() != shard })
}

// crash ends the process of a node, if it runs.
func (n *member) crash() {
	if n.up {
		n.stop()
		n.disk = n.written
	}
}

// swapAddresses lets two stopped nodes start at each other's address. A member stands for an address, so it is the disks that move.
func (r *ring) swapAddresses(a, b *member) {
	r.note("nodes %d and %d swap their addresses", a.id, b.id)
	a.disk, b.disk = b.disk, a.disk
	a.written, b.written = b.written, a.written
	a.file, b.file = b.file, a.file
	x, y := r.sync.hosts[a.id], r.sync.hosts[b.id]
	x.groupFile, y.groupFile = y.groupFile, x.groupFile
	x.async, y.async = y.async, x.async
}

// damage destroys the copy of one node, or changes its identity.
func (r *ring) damage(n *member) {
	other, shard := r.members[r.rnd.Intn(len(r.members))], n.shard()
	restartLater := func(n *member) { r.after(int64(r.rnd.Intn(6000)), n.restart) }
	movable := n.m.Self().IsReplica() && len(r.nodesOf(shard)) > r.sync.k+1

	switch kind := r.rnd.Intn(6); {
	case kind == 0:
		n.crash()
		other.crash()
		r.swapAddresses(n, other)
		restartLater(n)
		restartLater(other)
	case kind <= 2 && movable:
		master := n.view.Served()[r.rnd.Intn(faultyShards)].Master.ID
		shard.lostVoter = n.command("REPLICATE "+master.String(), func() error { return n.m.Replicate(master[:], true) })
	case kind == 3 && movable:
		shard.lostVoter = n.command("RESET", func() error { return n.m.Reset(false, true) })
	default:
		n.crash()
		n.file = r.sync.damageFiles(n.id, n.file, shard)
		restartLater(n)
	}
}

// addAgain makes a node that was reset a replica in the smallest shard, one step at each call.
func (r *ring) addAgain(n *member) {
	if hasKeys(n.data.log) && !n.data.m.IsReplica() && n.data.group.status.FounderOnly { // it has crashed during the reset
		r.note("operator %d: FLUSHALL", n.id)
		n.data.append([]byte{flushAll})
	}
	smallest := slices.MinFunc(r.sync.shards[:faultyShards], func(a, b *syncShard) int { return len(r.nodesOf(a)) - len(r.nodesOf(b)) })
	for _, master := range r.nodesOf(smallest) {
		switch {
		case master.view.Replica:
		case n.knows(master):
			n.command("REPLICATE "+master.nodeID(), func() error { return n.replicate(master) })
		default:
			n.change(func() error { return n.m.Meet(hostIP, int64(r.ports+master.id), int64(busPort+master.id)) })
		}
	}
}

// healSync ends all faults, and checks G3.
func (r *ring) healSync() {
	r.endFaults()
	op := r.sync.newOperator()
	r.sync.awaitHealthy(settleMs, func() string {
		for _, n := range r.members {
			if !n.m.Self().IsReplica() && n.shard() == nil && !n.busy {
				r.addAgain(n)
			}
		}
		op.step()
		return r.trouble()
	})
}

func TestSynchronousClusters(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) {
		r := newSparseCluster(t, seed, 3, faultyShards, 2)
		if seed%3 != 0 {
			r.enableFastNodes()
		}
		for range 2 {
			// Faults of different shards hardly interact, so most of a round's faults hit one.
			victims := r.nodesOf(r.sync.shards[r.rnd.Intn(faultyShards)])
			victim := func() *member { return victims[r.rnd.Intn(len(victims))] }
			damageAt := r.rnd.Intn(faultsPerRound)
			for i := range faultsPerRound {
				if i == damageAt {
					r.damage(victim())
				} else if r.fast && r.rnd.Intn(falseRefusalShare) == 0 {
					r.rejectFalsely(victim().id, r.rejectAtNode)
				} else {
					r.disturbNode(victim())
				}
				r.run(r.pause())
			}
			r.healSync()
		}
	})
}
