package quorum

import (
	"strings"
	"testing"

	"kvorum/internal/wait"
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
	to[0].must(to[0].Pause())
	moved.want("CLUSTER REPLICATE "+id, "OK")
	moved.awaitNote("inTransit")
	moved.want("SAVE", "OK")
	group{moved}.stop()
	moved.must(moved.StartAgain())
	moved.awaitInfo("sync_promise_reason", "has been moved to another shard")
	moved.want("CLUSTER FAILOVER TAKEOVER", "-ERR This replica has not reached its master")
	from[0].awaitInfo("sync_warning", "is away")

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
