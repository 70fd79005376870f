package handover

import "testing"

// A master that has stepped down in its group stays to vote until its slots have another owner, or its time is over.
func TestMasterStaysToVote(t *testing.T) {
	for _, elected := range []bool{true, false} {
		m, view := NewNode(), View{Shard: Shard{Replicas: replicas[:1], HasSlots: true}}
		m.Begin(1, 2*takeoverMs, view)
		m.Step(2, view, Connected{Link: m.lastLink, Ours: true})
		m.Step(3, view, Replied{Text: "OK"})
		m.Take()

		view.IsReplica = true
		m.Tick(4, view)
		m.Tick(takeoverMs+4, view)
		if outs := m.Take(); len(outs) > 0 {
			t.Fatalf("the master does not wait for the votes: %+v", outs)
		}

		if elected {
			view.Shard.HasSlots = false
			m.Tick(takeoverMs+5, view)
		} else {
			m.Step(2*takeoverMs, view, Stopped{})
		}
		outs := m.Take()
		if m.stage != over || (outs[len(outs)-1].Do == Done{}) != elected {
			t.Errorf("the successor is elected: %t; the handover ends with %+v", elected, outs)
		}
	}
}
