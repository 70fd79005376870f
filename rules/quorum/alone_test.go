package quorum

import (
	"strings"
	"testing"
)

// When a master with a witness continues alone, and when it must not.

// loneMaster returns a world whose master has continued without its crashed replica.
func loneMaster(t *testing.T) (*world, *server) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	w.servers[1].crash(false)
	if !w.runUntil(5000, w.servers[0].tracker.Alone) {
		t.Fatal("the master does not continue alone", w.fault)
	}
	return w, w.servers[0]
}

// outcomeOf gives a machine an event at once, and returns the reason in the Outcome that follows.
func (s *server) outcomeOf(t *testing.T, e Event) string {
	t.Helper()
	s.m.Step(s.clock(), s.view(), e)
	for _, o := range s.m.Take() {
		if outcome, ok := o.Do.(Outcome); ok {
			return outcome.Reason
		}
	}
	t.Fatalf("%+v has no outcome", e)
	return ""
}

// awaitRest lets time pass until the server's machine is not in the middle of an action.
func (s *server) awaitRest() { s.w.runUntil(1000, func() bool { return !s.busy }) }

func TestLoneMasterReadsWithoutALease(t *testing.T) {
	w, master := loneMaster(t)
	w.runUntil(1000, nil)
	if until := master.tracker.Watermark().LeaseUntil; until < master.clockNs()+100*int64(master.tracker.settings.Lease) {
		t.Errorf("at %d ns the lease ends at %d", master.clockNs(), until)
	}
}

// Only the witness can tell the master of the salvage, and no lease runs out.
func TestLoneMasterStopsAtTheNewsOfASalvage(t *testing.T) {
	w, master := loneMaster(t)
	replica := w.servers[1]
	w.cut[[2]int{0, 1}], w.cut[[2]int{1, 0}] = true, true
	w.everysec.strict = false
	clear(w.everysec.mustBeOnDisk)
	replica.start()
	w.runUntil(3000, nil)
	w.order(replica, Salvage{Accepted: true})
	if !w.runUntil(10_000, func() bool { return master.m.leading == nil || master.m.isOvertaken() }) {
		t.Fatal("the master does not hear of the salvage", w.fault)
	}
	if !w.runUntil(fastTickMs, func() bool { return !master.tracker.Alone() }) {
		t.Error("the master goes on committing alone", w.fault)
	}
}

// A mark would leave a master that cannot fsync, and a replica that cannot be elected.
func TestMasterWithoutACurrentAOFMarksNobody(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	master := w.servers[0]
	master.fsync()
	master.aof.off = true
	w.runUntil(1000, nil)
	w.servers[1].crash(false)
	if w.runUntil(5*behindMs, func() bool { return master.fsyncs || master.disk.Group.Behind() != "" }) || w.fault != "" {
		t.Error("the master prepares to continue alone", w.fault)
	}
}

func TestSlowCommandOfTheMasterIsNotOwedByItsReplica(t *testing.T) {
	c := newCommitStory(t, storySettings)
	c.epoch++
	rule := c.masterRule(c.epoch, 1)
	rule.Watched = []string{"B"}
	c.setRule(rule)
	c.ack("B")

	c.write()
	began := c.nowNs()
	c.pass(behindMs)
	c.tracker.Stalled(c.nowNs(), began)
	c.pass(hostTickMs)
	if owed := c.tracker.Acks(c.nowNs()).Members["B"].OwedMs; owed != hostTickMs {
		t.Errorf("%d ms after the end of the command, the replica owes an acknowledgement for %d ms", hostTickMs, owed)
	}
}

func TestOrdersThatWouldBreakAWitnessGroupAreRefused(t *testing.T) {
	w, master := loneMaster(t)
	w.runUntil(2*silenceMs, nil)
	master.awaitRest()
	if reason := master.outcomeOf(t, Forget{Call: 1, Name: w.servers[1].disk.ID}); !strings.Contains(reason, "keeps two data members") {
		t.Errorf("FORGET of the replica: %q", reason)
	}

	master.m.Step(master.clock(), master.view(), Follow{Call: 2, Master: w.witness.address(), Validate: true})
	answer := Answered{Call: master.m.validation.call, Message: Message{Standing: Witnesses}}
	if reason := master.outcomeOf(t, answer); !strings.Contains(reason, "is a witness") {
		t.Errorf("REPLICAOF the witness: %q", reason)
	}
}

// Both others have left in good order, which in a group of three data members lets the master go on without them.
func TestNobodyIsExcludedFromAWitnessGroup(t *testing.T) {
	x := exclusion{gone: []string{"B", "C"}, excused: []string{"B", "C"}}
	answerOf := func(id string) *Message { return map[string]*Message{"A": {Complete: true}}[id] }
	for witness, want := range map[string]bool{"": true, "C": false} {
		g := Group{Lists: []List{{K: 1, IDs: []string{"A", "B", "C"}, Witness: witness}}, Members: []Member{{ID: "A"}, {ID: "B"}, {ID: "C"}}}
		if have := x.allows(&g, 1, answerOf); have != want {
			t.Errorf("with the witness %q, an exclusion is allowed: %t", witness, have)
		}
	}
}

// A witness follows nobody, as a member does that stands for election.
func TestVolunteerDoesNotGiveWayToAWitness(t *testing.T) {
	for standing, want := range map[Standing]bool{Idle: true, Witnesses: false} {
		c := campaign{voters: []voter{{answer: &Message{Standing: standing}}}}
		if have := c.hasOtherCandidate(); have != want {
			t.Errorf("%s: the volunteer gives way: %t", standing, have)
		}
	}
}
