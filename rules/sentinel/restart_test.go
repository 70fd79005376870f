package sentinel

import (
	"testing"

	"kvorum/base/lineage"
)

// The restarted master answers before its replicas do, whose last INFO is from before their first keys.
func TestEmptyMasterIsJudgedByFreshInfoOfItsReplicas(t *testing.T) {
	explained(t, func(m *Machine, w *Watch) {
		master, replica := w.master, w.replicas[0]
		master.lostReplID, master.position.ID, master.foundAt, master.infoAt = "old", "new", m.now, m.now
		w.detectDataLoss()
		replica.position, replica.hasKeys, replica.infoAt = lineage.Position{ID: "old", Offset: replica.offset}, true, m.now
		w.detectDataLoss()
		if !master.lostData {
			t.Error("the master does not count as one that has lost data")
		}
	})
}

// A Redis master crashes and restarts at once. Its snapshot may be from the time when it was a replica.
func TestMasterThatRestartsFromAnOldSnapshotIsFailedOver(t *testing.T) {
	const redisData = "db0:keys=5;master_replid:h;"
	for _, test := range []struct {
		name, loaded string
		replaced     bool
	}{
		{"an old snapshot", "master_repl_offset:100;master_replid2:h;second_repl_offset:101;", true},
		{"an AOF, which has no replication ID", "master_repl_offset:0;", false},
		{"all data, after two restarts", "master_repl_offset:200;master_replid2:between;second_repl_offset:201;", false},
	} {
		for failovers, stream := range laterStreams {
			running := puppetReplica("b", redisData+stream)
			s := watchPair(t, puppetMaster("a", redisData+stream), running)
			s.run(5000)

			running.says += infoLines(linkDown)
			s.replace("10.0.0.1", puppetMaster("c", redisData+"master_replid:new;"+test.loaded))
			s.run(4000) // after repl-diskless-sync-delay the replica would lose its data
			if running.was("SLAVEOF NO ONE") != test.replaced {
				t.Errorf("with %s, after %d failovers:\n%s", test.name, failovers, s.log())
			}
		}
	}
}

// kvorum restore restarts a master with a recent backup, which has the replicas' replication ID and a lower offset.
func TestRestoredMemberOfAGroupIsNotFailedOver(t *testing.T) {
	for members, wantLost := range map[int]bool{0: true, 1: true, 3: false} {
		explained(t, func(m *Machine, w *Watch) {
			master, replica := w.master, w.replicas[0]
			master.lostReplID, master.foundAt, master.infoAt = "old", m.now, m.now
			master.position = lineage.Position{ID: "new", Offset: 100, Former: []lineage.Span{{ID: "old", To: 100}}}
			master.hasKeys, master.offset, master.members = true, 100, members
			replica.position, replica.hasKeys, replica.offset, replica.infoAt = lineage.Position{ID: "old", Offset: 200}, true, 200, m.now
			w.detectDataLoss()
			if master.lostData != wantLost {
				t.Errorf("%d members: lostData is %v", members, master.lostData)
			}
		})
	}
}

// The master has restarted from an old snapshot at a replica's address, and a Sentinel has made it a replica. Its new replication ID does
// not make its data newer.
func TestRestartedMasterDoesNotOutrankAReplicaWithMoreData(t *testing.T) {
	explained(t, func(_ *Machine, w *Watch) {
		w.master.health = health{lastValid: 80_000, silentSince: 80_000, downSince: 85_000}
		restarted, replica := w.replicas[0], w.replicas[1]
		restarted.position = lineage.Position{ID: "new", Offset: 100, Former: []lineage.Span{{ID: "old", To: 100}}}
		restarted.hasKeys, restarted.offset, restarted.replicated = true, 100, false
		replica.position, replica.hasKeys, replica.offset = lineage.Position{ID: "old", Offset: 200}, true, 200
		if w.choose(false) != replica {
			t.Errorf("the replica is not chosen: %q", replica.inferiority())
		}
	})
}
