package quorum

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/wait"
	groupnode "kvorum/nodes/quorum"
	"kvorum/test/peer"
)

// A node is given to a master that does not answer. It must not get that master's slots by an election in the group that it was in.

// A new node has founded a group, in which it would win any election.
func TestNewNodeIsGivenToAMasterThatIsDown(t *testing.T) {
	t.Parallel()
	shard, spare := startNodes(t, 2), startNodes(t, 2)
	formCluster(shard, spare)
	shard.awaitWhole().want("SET b acknowledged", "OK")
	added, id := startNodes(t, 1)[0], shard[0].id()
	added.meet(spare[0])
	wait.For(t, "the new node knows the others", func() bool { return strings.Count(added.ask("CLUSTER NODES"), " connected") == 5 }, added.explain)
	shard[0].must(shard[0].Pause())
	added.await("CLUSTER REPLICATE "+id, "OK")
	added.awaitInfo("sync_members", "0")
	added.want("CLUSTER FAILOVER FORCE", "-ERR This replica has not reached its master")

	shard[0].must(shard[0].Resume())
	append(shard, added).awaitWhole().want("GET b", "acknowledged")
}

// The replica comes from a sound shard, and is restarted before its new master answers.
func TestReplicaIsMovedToAMasterThatIsDown(t *testing.T) {
	t.Parallel()
	from, to := startNodes(t, 3), startNodes(t, 2)
	formCluster(from, to)
	from.awaitWhole().want("SET b first", "OK")
	to.awaitWhole().want("SET a second", "OK")
	moved, id := from[2], to[0].id()
	moved.awaitNote(`"shard"`)
	to[0].must(to[0].Pause())
	moved.want("CLUSTER REPLICATE "+id, "OK")
	moved.awaitInfo("sync_promise_reason", "has been moved to another shard")
	moved.want("SAVE", "OK")
	group{moved}.stop()
	moved.must(moved.StartAgain())
	moved.awaitInfo("sync_promise_reason", "has been moved to another shard")
	moved.want("CLUSTER FAILOVER TAKEOVER", "-ERR This replica has not reached its master")
	moved.want("SYNCGROUP SALVAGE ACCEPT-LOSS", "-ERR")
	from[0].awaitInfo("sync_warning", "is unreachable")

	to[0].must(to[0].Resume())
	append(to, moved).awaitWhole().want("GET a", "second")
	if epoch := from[0].info()["sync_epoch"]; epoch != "1" {
		t.Errorf("the sound shard has the epoch %s", epoch)
	}
	from[0].want("GET b", "first")
}

// As TestSalvagedShardClaimsNoSlotOfAnother, but the last node has never been restarted, and so does not doubt its ledger.
func TestExcludedMemberClaimsNoSlotOfAnother(t *testing.T) {
	t.Parallel()
	sound, lost := startNodes(t, 2), startNodes(t, 2)
	formCluster(sound, lost)
	sound.awaitWhole().want("SET b old", "OK")
	sound[0].moveOneSlot(lost.awaitWhole())
	excluded, added := lost[1], startNodes(t, 1)[0]
	excluded.awaitNote(`"taken`)
	excluded.must(excluded.Pause())
	lost[0].awaitInfo("sync_warning", "is unreachable") // until then a poll may be pending, whose answer would name the new member
	added.meet(lost[0])
	added.await("CLUSTER REPLICATE "+lost[0].id(), "OK")
	wait.For(t, "the group goes on without the member", func() bool {
		lost[0].ask("SYNCGROUP FORGET " + excluded.address())
		return group{lost[0], added}.whole() != nil
	}, lost[0].explain)
	lost[0].moveOneSlot(sound[0])
	sound[0].want("SET b new", "OK")
	lost[0].must(lost[0].Kill())
	added.must(added.Kill())

	excluded.must(excluded.Resume())
	excluded.await("GET b", "-MOVED "+movedSlot+" "+sound[0].address())
	wait.For(t, "the salvage tells its doubt", func() bool {
		return strings.Contains(excluded.ask("SYNCGROUP SALVAGE"), "unless they were unreachable")
	}, excluded.explain)
	excluded.await("SYNCGROUP SALVAGE ACCEPT-LOSS", "OK")
	excluded.takeOver()
	sound[0].await("GET a", "-MOVED 15495 "+excluded.address())
	sound[0].want("GET b", "new")
}

// The master has lost all files, and is another node at its address. A restarted replica has no data, and polls that address.
func TestReplicaDoesNotJoinAnotherNodeAtTheAddressOfItsMaster(t *testing.T) {
	t.Parallel()
	shard := startNodes(t, 3)
	formCluster(shard, startNodes(t, 2))
	shard.awaitWhole().want("SET b acknowledged", "OK")
	name, id, added := shard[0].info()["sync_group"], shard[0].id(), startNodes(t, 1)[0]
	added.meet(shard[0])
	wait.For(t, "the new node knows the slots of the master", func() bool { return strings.Contains(added.ask("CLUSTER NODES"), " connected 0-") }, added.explain)
	shard[1].awaitNote(`"shard"`)
	for _, m := range shard[:2] {
		m.must(m.Kill())
	}
	added.await("CLUSTER REPLICATE "+id, "OK")
	shard[0].loseDisk()
	shard[0].must(os.Remove(filepath.Join(shard[0].dir, "nodes.conf")))
	for _, m := range shard[:2] {
		m.must(m.StartAgain())
	}
	shard[1].awaitInfo("sync_promise_reason", "another node of the cluster has the address of the master")
	shard[1].awaitInfo("sync_group", name)

	// A node without a group does not copy that node either.
	added.awaitInfo("sync_promise_reason", "another node of the cluster has the address of the master")
	added.awaitInfo("master_sync_last_error", "is unrelated")
	added.want("CLUSTER FAILOVER FORCE", "-ERR This replica has not reached its master")
}

// An operator has given the slots to a new node while the members were down. When they return, they keep their data.
func TestMembersKeepTheirDataAfterATakeoverByANewNode(t *testing.T) {
	t.Parallel()
	shard, other := startNodes(t, 2), startNodes(t, 2)
	formCluster(shard, other)
	shard.awaitWhole().want("SET b acknowledged", "OK")
	added, id := startNodes(t, 1)[0], shard[0].id()
	added.meet(other[0])
	for _, m := range append(shard, added) {
		wait.For(t, "the nodes know each other", func() bool { return strings.Count(m.ask("CLUSTER NODES"), " connected") == 5 }, m.explain)
	}
	shardID := shard[0].ask("CLUSTER MYSHARDID")
	entry := regexp.MustCompile("(?m)^" + id + " .*shard-id=" + shardID)
	wait.For(t, "the new node knows the master's shard, which the first packets do not tell", func() bool {
		text, _ := os.ReadFile(filepath.Join(added.dir, "nodes.conf")) // empty after an error
		return entry.Match(text)
	}, added.explain)
	for _, m := range shard {
		m.awaitNote(`"shard"`)
		m.want("SAVE", "OK")
	}
	shard.stop()
	added.await("CLUSTER REPLICATE "+id, "OK")
	added.want("CLUSTER MYSHARDID", shardID)
	added.awaitInfo("sync_members", "0")
	added.takeOver()
	for _, m := range shard {
		m.must(m.StartAgain())
	}
	for _, m := range shard {
		wait.For(t, "the member has heard of the takeover", func() bool { return m.roles() == other[0].roles() }, m.explain)
	}
	shard[1].takeOver()
	shard[1].await("GET b", "acknowledged")
}

// A server without cluster mode copies a shard, for example to move its data out of the cluster.
func TestServerOutsideOfTheClusterIsNoMember(t *testing.T) {
	t.Parallel()
	shard := startNodes(t, 2)
	formCluster(shard)
	shard.awaitWhole().want("SET b acknowledged", "OK")
	outside := startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, shard[0].asMaster())...)
	outside.awaitInfo("sync_promise_reason", "cannot be a member")
	outside.await("GET b", "acknowledged")
	outside.lead()
	if master := shard.awaitWhole(); master != shard[0] || master.info()["sync_epoch"] != "1" {
		t.Errorf("the shard has had an election:\n%s", shard[0].Log())
	}
}

// The master has no group, as in a migration from Redis. A replica with the setting still replaces it after a restart.
func TestReplicaRemembersThatItsMasterHasNoGroup(t *testing.T) {
	t.Parallel()
	start := func(args ...string) *member {
		return startMember(t, nil, "127.0.0.1", true, append(asNode(t, 2000), args...)...)
	}
	master, replica := start(), start(slices.Concat(longTimeout, []string{"--cluster-replica-no-failover", "yes"})...)
	formCluster(group{master, replica}, group{start()}, group{start()})
	master.await("SET b kept", "OK")
	replica.await("DBSIZE", "1")
	replica.awaitNote(`"plain"`)
	replica.want("SAVE", "OK")
	master.must(master.Kill())
	group{replica}.stop()
	replica.must(replica.StartAgainWith("--cluster-replica-no-failover", "no", "--cluster-replica-validity-factor", "0"))
	replica.awaitLog("Failover election won")
	replica.want("CONFIG SET min-sync-replicas 0", "OK")
	replica.await("GET b", "kept")
}

// The master gets the setting while a replica is down, which remembers that it had none.
func TestReplicaDoubtsThatItsMasterHasNoGroup(t *testing.T) {
	t.Parallel()
	start := func(args ...string) *member {
		return startMember(t, nil, "127.0.0.1", true, append(asNode(t, 2000), args...)...)
	}
	waiting := slices.Concat(longTimeout, []string{"--cluster-replica-no-failover", "yes"})
	master, away, sibling := start(), start(waiting...), start(waiting...)
	formCluster(group{master, away, sibling}, group{start()}, group{start()})
	master.await("SET b old", "OK")
	away.await("DBSIZE", "1")
	away.awaitNote(`"plain"`)
	away.want("SAVE", "OK")
	group{away}.stop()
	master.want("CONFIG SET min-sync-replicas 1", "OK")
	master.await("SET b acknowledged", "OK")
	master.must(master.Kill())
	away.must(away.StartAgainWith("--cluster-replica-no-failover", "no", "--cluster-replica-validity-factor", "0"))
	away.awaitLog("This replica is not in the group of its master")
	away.awaitInfo("sync_promise_reason", "CLUSTER FAILOVER FORCE")
}

// A soft reset of Redis, or of an earlier version, has left two shards with one ID. Then one of them is drained.
func TestShardsWithOneIDGetDifferentOnes(t *testing.T) {
	t.Parallel()
	kept, drained := startNodes(t, 2), startNodes(t, 2)
	drained[0].want("CLUSTER SAVECONFIG", "OK")
	id, own := kept[0].ask("CLUSTER MYSHARDID"), drained[0].ask("CLUSTER MYSHARDID")
	drained[:1].stop()
	file := filepath.Join(drained[0].dir, "nodes.conf")
	text, err := os.ReadFile(file)
	drained[0].must(err)
	drained[0].must(os.WriteFile(file, []byte(strings.ReplaceAll(string(text), own, id)), 0o600))
	drained[0].must(drained[0].StartAgain())
	drained[0].await("CLUSTER MYSHARDID", id)
	formCluster(kept, drained)
	kept.awaitWhole().want("SET b first", "OK")
	drained.awaitWhole().want("SET a second", "OK")
	wait.For(t, "each shard has an ID of its own", func() bool {
		id := func(m *member) string { return m.ask("CLUSTER MYSHARDID") }
		return id(kept[0]) != id(drained[0]) && id(kept[1]) == id(kept[0]) && id(drained[1]) == id(drained[0])
	}, append(kept, drained...).explain)

	for _, m := range drained {
		wait.For(t, "the member's group names its shard", func() bool {
			text, _ := os.ReadFile(m.stateFile()) // an error leaves it empty
			return strings.Contains(string(text), m.ask("CLUSTER MYSHARDID"))
		}, m.explain)
		m.want("CONFIG SET cluster-allow-replica-migration yes", "OK")
	}
	drained[0].await("CLUSTER MIGRATESLOTS SLOTSRANGE 8192 16383 NODE "+kept[0].id(), "OK")
	append(kept, drained...).awaitWhole().want("GET a", "second")
}

// Behind port mapping all nodes may listen on the same port.
func TestMemberHasTheAddressThatItAnnouncesToTheCluster(t *testing.T) {
	t.Parallel()
	node, mapped := startNodes(t, 1)[0], strconv.Itoa(peer.ReservePort(t))
	node.awaitInfo("sync_members", "1")
	node.want("CONFIG SET cluster-announce-ip 127.0.0.1 cluster-announce-port "+mapped, "OK")
	node.awaitInfo("sync_member0", "port="+mapped)
}

// Otherwise two shards would have one ID when the node is added again, and a replaced master could follow the wrong one.
func TestNodeLeavesItsShardAtASoftReset(t *testing.T) {
	t.Parallel()
	shard := startNodes(t, 3)
	formCluster(shard)
	shard.awaitWhole()
	id := shard[0].ask("CLUSTER MYSHARDID")
	shard[2].want("CLUSTER MYSHARDID", id)
	shard[2].want("CLUSTER RESET SOFT", "OK")
	if shard[2].ask("CLUSTER MYSHARDID") == id {
		t.Error("the node has the ID of the shard that it has left")
	}
}

// A backup is restored on a replica that its group has removed meanwhile. It cannot be a master on its own, and joins its shard again.
func TestRestoreOnARemovedNode(t *testing.T) {
	t.Parallel()
	shard := startNodes(t, 3)
	formCluster(shard)
	master, removed := shard.awaitWhole(), shard[2]
	group{removed}.stop()
	master.await("SYNCGROUP FORGET "+removed.address(), "OK")
	master.await("SET b later", "OK")
	if member, err := groupnode.MarkRestored(filepath.Split(removed.stateFile())); !member || err != nil {
		t.Fatal(member, err)
	}
	removed.must(removed.StartAgain())
	shard.awaitWhole().want("GET b", "later")
	removed.await("DBSIZE", "1")
}

// A new shard that imports its first slot needs its replica as any other shard does.
func TestReplicaOfAnImportingShardIsNotDeleted(t *testing.T) {
	t.Parallel()
	source, target := startNodes(t, 2), startNodes(t, 2)
	formClusterWith([]group{source}, target)
	from := source.awaitWhole()
	target.awaitWhole().setSlot("IMPORTING " + from.id())
	out, err := exec.Command(peer.Binary(t), "cluster", "del-node", from.address(), target[1].id()).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "it would refuse all writes") {
		t.Errorf("%v\n%s", err, out)
	}
}

// del-node does not reset a member while its group has no master: the election would lack its answer.
func TestNoMemberIsDeletedFromAShardWithoutAMaster(t *testing.T) {
	t.Parallel()
	sound, shard := startNodes(t, 2), startNodes(t, 3)
	formCluster(sound, shard)
	shard.awaitWhole()
	shard[0].must(shard[0].Kill())
	sound[0].wantNoRemoval(shard[2].id(), "an election may need")
}

// The cluster lets a replica be reset, which flushes it. This one leads its group already, and waits for the votes of the other masters.
func TestResetOfAReplicaThatHasWonAnElection(t *testing.T) {
	t.Parallel()
	shard, second, third := startNodes(t, 3), startNodes(t, 1), startNodes(t, 1)
	formCluster(shard, second, third)
	shard.awaitWhole().want("SET b acknowledged", "OK")
	voters, winner, rest := slices.Concat(second, third), shard[1], shard.without(shard[1])
	for _, m := range voters {
		m.must(m.Pause())
	}
	winner.await("CLUSTER FAILOVER FORCE", "OK")
	winner.awaitInfo("role", "master")
	winner.awaitInfo("connected_slaves", "2")
	for _, m := range rest {
		m.want("CLUSTER FORGET "+winner.id(), "OK")
	}
	winner.want("CLUSTER RESET", "OK")
	for _, m := range voters {
		m.must(m.Resume())
	}
	rest.awaitWhole().await("GET b", "acknowledged")
	winner.want("DBSIZE", "0")
}
