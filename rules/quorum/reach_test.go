package quorum

import "testing"

func TestMasterThatHearsNobodyDoesNotMarkItsReplica(t *testing.T) {
	for phase := int64(0); phase < holdMs; phase += 50 {
		w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
		master, replica := w.servers[0], w.servers[1]
		isMarked := func() bool { return master.disk.Group.Behind() != "" }
		w.runUntil(1000+phase, nil)
		for flap := range 4 {
			w.isolate(master)
			markedInOutage := w.runUntil(1300, isMarked)
			clear(w.cut)
			if markedInOutage || w.runUntil(600, isMarked) {
				t.Fatalf("phase %d: the replica is marked in outage %d", phase, flap)
			}
		}

		w.isolate(master)
		master.crash(false)
		w.order(replica, Lead{})
		if !w.serves(orderMs) {
			t.Errorf("phase %d: %s %s", phase, replica.m.Status().Trouble, w.fault)
		}
	}
}

func TestSilentReplicaIsMarkedOnTimeWheneverTheWitnessWasLastAsked(t *testing.T) {
	for phase := int64(0); phase < holdMs; phase += 50 {
		w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
		w.runUntil(1000+phase, nil)
		master, replica := w.servers[0], w.servers[1]
		w.isolate(replica)
		marked := w.runUntil(3*behindMs, func() bool { return master.disk.Group.Behind() != "" })
		if owedMs := master.m.view.Acks.Members[replica.disk.ID].OwedMs; !marked || owedMs > behindMs+100 {
			t.Errorf("phase %d: marked: %v, after %d ms. %s", phase, marked, owedMs, w.fault)
		}
	}
}

func TestDistantWitnessProvesTheMastersNetwork(t *testing.T) {
	const roundTripMs = 800
	var r reach
	now := int64(10_000)
	for range 2 {
		now += holdMs + roundTripMs
		r.hear(now, roundTripMs)
	}
	if proven := r.provenMs(now, 5000); proven < behindMs {
		t.Errorf("%d ms are proven", proven)
	}
}

// Only a replica that could rejoin may slow the writers. In some worlds it has caught up before the master notices that it is back.
func TestMarkedReplicaCatchesUpOnlyOnceItIsBack(t *testing.T) {
	paced := 0
	for number := uint64(1); number <= 20; number++ {
		w := witnessWorld(newTimeline(t, number, 0, 0), 0)
		master, replica := w.servers[0], w.servers[1]
		catchesUp := func() bool { return master.m.Status().CatchingUp != "" }
		isInSync := func() bool { return w.inSync() != nil }
		w.isolate(replica)
		if w.runUntil(5000, catchesUp) || !master.m.Status().Witness.Alone {
			t.Fatalf("seed %d: while the replica is away, the master says: %+v", number, master.m.Status())
		}

		clear(w.cut)
		w.runUntil(5000, func() bool { return catchesUp() || isInSync() })
		if master.m.Status().CatchingUp == replica.disk.ID {
			paced++
		} else if !isInSync() {
			t.Fatalf("seed %d: when the replica is back, the master says: %+v", number, master.m.Status())
		}
		if !w.runUntil(20_000, isInSync) || catchesUp() {
			t.Errorf("seed %d: in the end, the master says: %+v", number, master.m.Status())
		}
	}
	if paced == 0 {
		t.Error("the master never reports a replica that catches up")
	}
}
