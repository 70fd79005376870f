package quorum

import "testing"

// A Sentinel has given its order, and an operator asks what a salvage would cost.
func TestSalvageThatOnlyReportsDoesNotCancelTheFailover(t *testing.T) {
	const waitMs = 30_000
	w := everysecWorld(newTimeline(t, 1, 0, 0), 3, 1)
	w.waitMs = waitMs
	w.crashAll()
	w.servers[1].start()
	w.servers[2].start()
	candidate := w.servers[2]
	w.order(candidate, Lead{})
	w.runUntil(waitMs/2, nil)
	w.order(candidate, Salvage{})
	if !w.runUntil(waitMs, func() bool { return w.leader() == candidate }) {
		t.Error(candidate.m.Status().Trouble, w.fault)
	}
}

// A member acknowledges nothing while its group file vouches for an AOF that misses writes.
func TestMemberWithoutItsAOFCeasesToBeIntact(t *testing.T) {
	w := everysecWorld(newTimeline(t, 1, 0, 0), 2, 1)
	replica := w.servers[1]
	if !w.runUntil(5000, func() bool { return replica.disk.Intact != "" }) {
		t.Fatal("the replica does not become intact", w.fault)
	}
	replica.aof.off = true
	if !w.serves(1000) || replica.disk.Intact != "" {
		t.Errorf("writes have stopped, or the group file still vouches for the AOF %q. %s", replica.disk.Intact, w.fault)
	}
}
