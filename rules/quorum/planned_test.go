package quorum

import "testing"

// The master has added something to its stream that the successor has not got, and is slower than the lease and than a request may be.
func TestPlannedElectionTakesTheWholeStreamOfASlowMaster(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	master, successor := w.servers[0], w.servers[1]
	successor.hangUp()
	master.write()
	master.paused = w.now + silenceMs + holdMs
	w.order(successor, Lead{Planned: true})
	if !w.runUntil(orderMs, func() bool { return successor.m.leading != nil }) {
		t.Fatal("no election", w.fault)
	}
	if start := successor.disk.Term.Start; start != master.end() {
		t.Errorf("the new term begins at %d, and the old master's stream ends at %d", start, master.end())
	}
}

func TestPlannedElectionOutlastsAMasterThatIsGone(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	w.isolate(w.servers[0])
	w.order(w.servers[1], Lead{Planned: true})
	if !w.serves(prepareMs + holdMs) {
		t.Error(w.servers[1].m.Status().Trouble, w.fault)
	}
}
