package sim

import (
	"bytes"
	"testing"
)

// Scripted failovers with min-sync-replicas: one for each history that a rule at the boundary between the machines prevents. G1 and G2 are
// checked throughout. Nodes 0, 3 and 6 are the first shard, with node 0 as its master; 1, 4 and 7 are the second.

// scenario is a healthy cluster, and what has happened to it since.
type scenario struct {
	*ring
	shard *syncShard // the first one
	transcript
}

func newScenario(t *testing.T, replicas int) *scenario {
	t.Parallel()
	r := newSyncCluster(t, max(*flagSeed, 1), 3, replicas)
	r.run(3000)
	return &scenario{r, r.sync.shards[0], beginTranscript(r)}
}

// cutOff cuts the network between a node and some others, until healSync.
func (s *scenario) cutOff(id int, from ...int) {
	s.note("node %d is cut off from %v", id, from)
	for _, other := range from {
		s.cut[[2]int{min(id, other), max(id, other)}] = true
	}
}

// stallBus holds back the packets that the cluster bus brings to a node, until healSync.
func (s *scenario) stallBus(id int) {
	s.note("node %d gets no packets on the cluster bus", id)
	s.members[id].busStalled = true
}

// awaitNewTerm waits until the first shard acknowledges writes after an election.
func (s *scenario) awaitNewTerm() {
	old := s.shard.by
	s.await("writes are acknowledged in a new term", 10*clusterTimeout, func() bool { return s.shard.by != old })
}

// expectKeptData lets time pass, in which no full resync may replace the data of a node with other ones.
func (s *scenario) expectKeptData(n *member, ms int64) {
	had := n.data.log[:len(n.data.log)/2] // the end may be uncommitted
	for end := s.now + ms; s.now < end; s.run(10) {
		if !bytes.HasPrefix(n.data.log, had) {
			s.fail("node %d has replaced the data of its shard", n.id)
		}
	}
}

// swapMasters restarts the first two masters at each other's address.
func (s *scenario) swapMasters() {
	a, b := s.members[0], s.members[1]
	a.crash()
	b.crash()
	s.swapAddresses(a, b)
	a.restart()
	b.restart()
}

// Only node 6 has the last acknowledged writes, and only node 3 may be promoted. Its election in the group brings it these writes.
func TestScenarioMasterCrash(t *testing.T) {
	s := newScenario(t, 2)
	settings := s.members[6].settings()
	settings.NoFailover = true
	s.note("operator 6: CONFIG SET cluster-replica-no-failover yes")
	s.members[6].changeMachine(func() { s.members[6].m.Configure(settings) }, nil)
	s.cutOff(3, 0)
	s.run(1000)

	s.members[0].crash()
	s.awaitNewTerm()
	s.healSync()
	s.record("master-crash")
}

// The other masters still reach the master, so nobody but itself can report it as failed.
func TestScenarioPartition(t *testing.T) {
	s := newScenario(t, 2)
	s.cutOff(0, 3, 6)
	s.awaitNewTerm()
	s.healSync()
	s.record("partition")
}

func TestScenarioPlannedFailover(t *testing.T) {
	s := newScenario(t, 2)
	n := s.members[3]
	n.command("FAILOVER", func() error { return n.m.Failover(false, false) })
	s.awaitNewTerm()
	s.healSync()
	if n.view.Replica {
		s.fail("another node has become the master")
	}
	s.record("planned-failover")
}

func TestScenarioRestartWithoutData(t *testing.T) {
	s := newScenario(t, 2)
	n := s.members[0]
	n.crash()
	s.note("node 0 loses its data")
	n.file = nil
	n.restart()
	s.awaitNewTerm()
	s.healSync()
	s.record("restart-without-data")
}

// Until it reaches its new master, a moved replica has the data and the group of its former shard. An election there must not give it the
// slots of the new one, and the former master must not win it back.
func TestScenarioMovedReplica(t *testing.T) {
	s := newScenario(t, 2)
	n, master := s.members[3], s.members[1]
	s.cutOff(3, 1)
	n.command("REPLICATE "+master.nodeID(), func() error { return n.replicate(master) })
	s.run(2 * clusterTimeout)

	if n.command("FAILOVER TAKEOVER", func() error { return n.m.Failover(false, true) }) {
		s.fail("a replica in transit accepts a takeover")
	}
	s.healSync()
	s.record("moved-replica")
}

// A replica has won the election of its group, and is moved before it gets the slots. It leaves as the group's master, but the owner of
// the slots must not go with it.
func TestElectedReplicaIsMoved(t *testing.T) {
	s := newScenario(t, 2)
	n, master := s.members[3], s.members[1]
	s.stallBus(n.id) // no vote arrives
	n.command("FAILOVER FORCE", func() error { return n.m.Failover(true, false) })
	s.await("the replica leads its group", clusterTimeout, func() bool { return !n.data.m.IsReplica() })
	s.run(200)

	n.command("REPLICATE "+master.nodeID(), func() error { return n.replicate(master) })
	s.expectKeptData(s.members[0], 2*clusterTimeout)
	s.healSync()
}

// The replicas find the master of another shard at the address of theirs.
func TestScenarioSwappedAddresses(t *testing.T) {
	s := newScenario(t, 2)
	s.stallBus(3) // else it would learn the new address at once
	s.cutOff(3, 1)
	s.swapMasters()
	s.expectKeptData(s.members[3], 2500)
	s.healSync()
	s.record("swapped-addresses")
}

// Without its group file a replica knows no replication ID to expect. It tells the wrong master by its node ID.
func TestReplicaJoinsOnlyTheGroupOfItsMaster(t *testing.T) {
	s := newScenario(t, 3)
	n := s.members[9]
	n.crash()
	s.sync.hosts[n.id].groupFile = nil
	s.run(removeMs + 2000)
	s.swapMasters()
	s.run(2 * clusterTimeout)

	s.cutOff(n.id, 1)
	s.stallBus(n.id)
	n.restart()
	s.expectKeptData(n, 2*clusterTimeout)
	s.healSync()
}

// The last member cannot win alone. The masters would vote for the other replica, which has missed acknowledged writes.
func TestReplicaOutsideOfTheGroupIsNotPromoted(t *testing.T) {
	s := newScenario(t, 2)
	n := s.members[3]
	n.crash()
	s.sync.hosts[n.id].groupFile = nil
	s.run(1000)

	s.cutOff(0, 1, 2, 3, 4, 5, 6, 7, 8)
	n.restart()
	s.run(30 * clusterTimeout)
	s.healSync()
}

// The cluster gives no slots to a node ID that it does not know. If that node won the election, the members would follow it for ever.
func TestMasterWithoutNodesConfLeavesItsGroup(t *testing.T) {
	s := newScenario(t, 2)
	n := s.members[0]
	n.crash()
	n.disk = nil
	n.restart()
	s.awaitNewTerm()
}

// The master comes back as an empty server without min-sync-replicas, which offers a full resync to whoever asks.
func TestMembersRejectAnotherReplicationID(t *testing.T) {
	t.Parallel()
	w := newSyncRing(t, max(*flagSeed, 1), 1)
	for _, g := range w.guards {
		g.stop()
	}
	servers, before := w.groupOf(0), *w.sync.shards[0]
	w.sync.shards[0].mayLose = true // that server promises nothing to its clients
	w.kill(servers[0])
	w.sync.hosts[servers[0].id] = &syncHost{async: true}
	w.revive(servers[0].id, true)
	w.run(5000)
	if !before.isIn(servers[1].log) && !before.isIn(servers[2].log) {
		w.fail("no member has kept the acknowledged writes")
	}
}

// A partitioned master comes back after its successor is lost for good and the third member has restarted. That member has promised a newer
// epoch, so the old master can change nothing: SYNCGROUP FORGET would wait for ever.
func TestDeposedMasterAdvisesASalvage(t *testing.T) {
	t.Parallel()
	w := newSyncRing(t, max(*flagSeed, 1), 1)
	for _, g := range w.guards {
		g.stop()
	}
	old, shard := w.nodes[1].group, w.sync.shards[0]
	w.cut[[2]int{1, 2}], w.cut[[2]int{1, 3}] = true, true
	w.nodes[2].group.take(stepElect)
	w.await("the successor acknowledges writes", 5000, func() bool { return shard.by.epoch > 1 })
	w.kill(w.nodes[2])
	w.restartAtOnce(w.nodes[3])
	shard.lostVoter = true
	w.run(5000) // no request of the election is retransmitted any more
	clear(w.cut)
	w.run(10_000)

	if old.advises(stepForget) || !old.advises(stepSalvage) {
		w.fail("the old master says: %s", old.advice())
	}
	old.take(stepSalvage)
	w.sync.awaitHealthy(10_000, func() string { return "" })
}

// The master loses its group file while the replicas are out of reach, and they are salvaged. The Sentinels reach all three.
func TestSentinelsFollowASalvagedGroup(t *testing.T) {
	t.Parallel()
	w := newSyncRing(t, max(*flagSeed, 1), 1)
	w.cut[[2]int{1, 2}], w.cut[[2]int{1, 3}] = true, true
	w.sync.hosts[1].groupFile = nil
	w.restartAtOnce(w.nodes[1])
	w.run(2000)

	w.nodes[2].group.take(stepSalvage)
	w.await("the Sentinels name a member", 20_000, func() bool { return w.guards[0].master("m0") != 1 })
	w.endRingFaults()
	w.sync.awaitHealthy(healthyMs, w.trouble)
}

// While a replica is down, its master is replaced, and then moved to another shard. The replica hears that from its old master first.
func TestReturningReplicaStaysInItsShard(t *testing.T) {
	s := newScenario(t, 2)
	old, successor, absent, other := s.members[0], s.members[3], s.members[6], s.members[1]
	absent.crash()
	successor.command("FAILOVER", func() error { return successor.m.Failover(false, false) })
	s.awaitNewTerm()
	s.run(500)
	old.command("REPLICATE "+other.nodeID(), func() error { return old.replicate(other) })
	s.run(2000)

	s.cutOff(absent.id, 1, 2, 3, 4, 5, 7, 8)
	absent.restart()
	s.expectKeptData(absent, clusterTimeout)
	s.healSync()
	if absent.view.Master.ID != successor.view.Self.ID {
		s.fail("node %d has left its shard", absent.id)
	}
}
