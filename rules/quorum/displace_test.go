package quorum

import "testing"

// A replica loses its disk, and its successor at the same address becomes a member. Then the network delivers a poll of the old process.
func TestLatePollDoesNotDisplaceTheSuccessor(t *testing.T) {
	w := &world{timeline: newTimeline(t, 1, 0, 0), k: 1, cut: map[[2]int]bool{}}
	for range 3 {
		w.addServer(0)
	}
	if !w.runUntil(20_000, w.isWhole) {
		t.Fatal("the group does not form", w.fault)
	}
	master, replica := w.leader(), w.servers[2]
	late := master.m.leading.follower(replica.disk.ID).last
	replica.crash(true)
	replica.start()
	isForgotten := func() bool { return w.isWhole() && master.m.leading.follower(late.ID) == nil }
	if !w.runUntil(20_000, isForgotten) {
		t.Fatal("the old member is not replaced", w.fault)
	}

	version := master.disk.Group.Version
	master.m.polledAsMaster(&Asked{Message: late})
	if !master.m.isPresent(replica.disk.ID) || w.runUntil(2*silenceMs, func() bool { return master.disk.Group.Version != version }) {
		t.Errorf("the late poll has displaced the new member: %+v", master.disk.Group.Lists)
	}
}
