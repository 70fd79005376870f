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
