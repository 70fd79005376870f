package sentinel

import "testing"

// The restarted master answers before its replicas do, whose last INFO is from before their first keys.
func TestEmptyMasterIsJudgedByFreshInfoOfItsReplicas(t *testing.T) {
	explained(t, func(m *Machine, w *Watch) {
		master, replica := w.master, w.replicas[0]
		master.lostHistory, master.replID, master.foundAt, master.infoAt = "old", "new", m.now, m.now
		w.judgeRestart()
		replica.replID, replica.hasKeys, replica.infoAt = "old", true, m.now
		w.judgeRestart()
		if !master.lostData {
			t.Error("the master does not count as one that has lost data")
		}
	})
}

// kvorum restore restarts a master with a recent backup, which has the replicas' history and a lower offset.
func TestRestoredMemberOfAGroupIsNotFailedOver(t *testing.T) {
	for members, wantLost := range map[int]bool{0: true, 1: true, 3: false} {
		explained(t, func(m *Machine, w *Watch) {
			master, replica := w.master, w.replicas[0]
			master.lostHistory, master.olderID, master.foundAt, master.infoAt = "old", "old", m.now, m.now
			master.hasKeys, master.offset, master.members = true, 100, members
			replica.replID, replica.hasKeys, replica.offset, replica.infoAt = "old", true, 200, m.now
			w.judgeRestart()
			if master.lostData != wantLost {
				t.Errorf("%d members: lostData is %v", members, master.lostData)
			}
		})
	}
}
