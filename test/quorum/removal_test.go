package quorum

import (
	"os/exec"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// What kvorum cluster del-node and add-node do to shards that have a fault.

// wantNoRemoval fails the test unless del-node, called at this node, refuses to remove the node with an ID, and gives a reason.
func (m *member) wantNoRemoval(id, reason string) {
	m.t.Helper()
	out, err := exec.Command(peer.Binary(m.t), "cluster", "del-node", m.address(), id).CombinedOutput()
	if err == nil || !strings.Contains(string(out), reason) {
		m.t.Fatalf("del-node: %v, want a refusal with %q\n%s", err, reason, out)
	}
}

// startFirstMigration starts a shard with all slots and a new one. The key {b}moved has migrated, {b}stays has not.
func startFirstMigration(t *testing.T, targets int) (source, target group) {
	source, target = startNodes(t, 2), startNodes(t, targets)
	formClusterWith([]group{source}, target)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.await("MSET {b}moved 1 {b}stays 1", "OK")
	to.setSlot("IMPORTING " + from.id())
	from.setSlot("MIGRATING " + to.id())
	from.want(migrateTo(to, "{b}moved"), "OK")
	for _, m := range target[1:] {
		wait.For(t, "the replica has the key", func() bool { return strings.Contains(m.ask("INFO keyspace"), "keys=1,") }, m.explain)
	}
	return source, target
}

// While a new shard has no master, none of its nodes is removed: they have the only copy of the keys that have moved.
func TestImportingShardWithoutAMasterKeepsItsNodes(t *testing.T) {
	t.Parallel()
	source, target := startFirstMigration(t, 2)
	from, master := source[0], target[0].id()
	from.must(target[0].Kill())
	from.wantNoRemoval(target[1].id(), "an election may need")
	from.must(target[1].Kill())
	from.wantNoRemoval(master, "only copy")
	from.want("GET {b}moved", "-ASK ")

	// CLUSTER FORGET obeys, and says what it costs.
	from.want("CLUSTER FORGET "+master, "OK")
	from.awaitLog("ends the migration of 1 slots")
}

// A source that is down still knows the replaced master as its target, and would close the slot if that node were forgotten.
func TestReplacedTargetStaysWhileItsSourceIsDown(t *testing.T) {
	t.Parallel()
	source, target := startFirstMigration(t, 3)
	replaced, successor := target[0].id(), target[1]
	successor.must(source[0].Kill())
	successor.must(target[0].Kill())
	successor.takeOver()
	target[2].awaitMaster(successor)
	wait.For(t, "the new master imports", func() bool { return strings.Contains(successor.ask("CLUSTER NODES"), "-<-") }, successor.explain)
	successor.wantNoRemoval(replaced, "its owner does not answer")
	wait.For(t, "the replica knows of the migration", func() bool { return strings.Contains(target[2].ask("CLUSTER NODES"), "-<-") }, target.explain)
	successor.must(successor.Kill())
	target[2].wantNoRemoval(replaced, "its owner does not answer")
}

// A master that has restarted answers, but does not lead its group before an election.
func TestMemberStaysWhileItsMasterAwaitsAnElection(t *testing.T) {
	t.Parallel()
	shard := startNodes(t, 3)
	formCluster(shard)
	master := shard.awaitWhole()
	master.must(shard[2].Kill())
	master.await("SET x acknowledged", "OK")
	master.must(master.Kill())
	master.must(master.StartAgain())
	shard[1].wantNoRemoval(shard[1].id(), "an election may need")
}

// Nobody waits for the failover of a shard that has nothing.
func TestDeadMasterOfAnEmptyShardIsRemoved(t *testing.T) {
	t.Parallel()
	serving, empty := startNodes(t, 2), startNodes(t, 2)
	formClusterWith([]group{serving}, empty)
	serving.awaitWhole()
	dead := empty.awaitWhole().id()
	serving[0].must(empty[0].Kill())
	manage(t, "del-node", serving[0].address(), dead)
	empty[1].awaitMaster(serving[0])
}

// An importing shard of two loses its replica. The migration can go on only with another one.
func TestReplicaIsAddedWhileASlotIsOpen(t *testing.T) {
	t.Parallel()
	source, target := startFirstMigration(t, 2)
	from, to, added := source[0], target[0], startNodes(t, 1)[0]
	to.must(target[1].Kill())
	to.await("SYNCGROUP FORGET "+target[1].address(), "OK")
	manage(t, "add-node", added.address(), from.address(), "--replica", "--master-id", to.id())
	group{to, added}.awaitWhole()
	manage(t, "fix", from.address(), "--yes")
	to.await("MGET {b}moved {b}stays", "1 1")
}

// Another master has more keys of a slot than its owner, and the owner does not migrate the slot. The owner keeps it.
func TestFixLeavesASlotWithItsOwner(t *testing.T) {
	t.Parallel()
	source, target := startFirstMigration(t, 2)
	from, to := source[0], target[0]
	to.send("ASKING", "SET {b}new 1").want("OK", "OK")
	from.setSlot("STABLE")
	manage(t, "fix", from.address(), "--misplaced", "move")
	from.want("MGET {b}moved {b}new {b}stays", "1 1 1")
}

// An operator has closed the slot on the target only. The keys that have moved are still there.
func TestMasterWithKeysOfNoOpenSlotStays(t *testing.T) {
	t.Parallel()
	source, target := startFirstMigration(t, 2)
	target[0].setSlot("STABLE")
	source[0].wantNoRemoval(target[0].id(), "is not empty")
}

// A third master imports the slot, too, since an aborted attempt. The migration goes on: on the way back clients would miss the keys.
func TestFixFinishesAMigrationDespiteALeftoverImport(t *testing.T) {
	t.Parallel()
	source, target, third := startNodes(t, 2), startNodes(t, 2), startNodes(t, 2)
	formCluster(source, target, third)
	from, to := source.awaitWhole(), target.awaitWhole()
	from.await("MSET {b}moved 1 {b}stays 1 {b}too 1", "OK")
	third.awaitWhole().setSlot("IMPORTING " + from.id())
	to.setSlot("IMPORTING " + from.id())
	from.setSlot("MIGRATING " + to.id())
	from.want(migrateTo(to, "{b}moved"), "OK")
	manage(t, "fix", from.address(), "--yes")
	to.want("MGET {b}moved {b}stays {b}too", "1 1 1")
}
