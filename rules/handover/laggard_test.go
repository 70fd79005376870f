package handover

import "testing"

func TestStoppedSentinelIsNotAwaited(t *testing.T) {
	local := Sentinel{Address: "a:26379", Master: "m", MasterHost: "a", MasterPort: 6379}
	view := View{IsReplica: true, Sentinels: []Sentinel{local}}
	for outcome, ends := range map[Event]bool{Broken{Refused: true}: true, Broken{Reason: "timeout"}: false, Connected{Link: 1}: false} {
		m := New()
		m.best = &leader{Sentinel: local}
		m.learn()
		m.Tick(laggardMs, view)
		if outs := m.Take(); len(outs) != 1 || outs[0].Do != (Connect{1, local.Address}) {
			t.Fatalf("the machine does %+v", outs)
		}
		m.Step(laggardMs+1, view, outcome)
		if (m.stage == over) != ends {
			t.Errorf("after %+v the stage is %d", outcome, m.stage)
		}
	}
}
