package quorum

import (
	"testing"
	"time"
)

// largeBytes is the size of a write that takes longer to arrive than any story lasts.
const largeBytes = 1 << 20

func (c *commitStory) writeLarge(bytes int64) *heldOutput {
	c.end += bytes - 1
	return c.write()
}

// receive lets members report for some time that more and more of the stream arrives, a byte for each tick.
func (c *commitStory) receive(ms int64, members ...string) {
	for ; ms > 0; ms -= hostTickMs {
		c.pass(hostTickMs)
		for _, id := range members {
			c.tracker.Received(c.nowNs(), []byte(id), c.epoch, c.tracker.Tally().Had(id)+c.now/hostTickMs)
		}
	}
}

// expectErrorAfterTimeout checks that output fails when the timeout has passed from now on, and neither earlier nor later.
func (c *commitStory) expectErrorAfterTimeout(code string, o *heldOutput) {
	c.t.Helper()
	c.pass(hostTimeoutMs - hostTickMs)
	c.expect("held", o)
	c.expectCommands("run")
	c.pass(2 * hostTickMs)
	c.expect(code, o)
	c.expectCommands("refused")
}

func TestOutputWaitsForALargeValueThatArrives(t *testing.T) {
	c := masterStory(t, 2)
	before := c.tracker.Watermark()
	write := c.writeLarge(largeBytes)
	message := c.hold(&heldOutput{wait: c.messageWait()})
	c.receive(5*hostTimeoutMs, "B", "C")
	c.expect("held", write, message)
	c.expectCommands("run")
	if after := c.tracker.Watermark(); after.LeaseUntil != before.LeaseUntil || len(c.endedWaits) > 0 {
		t.Fatalf("reports have granted a lease, or waits have ended: %q", c.endedWaits)
	}
	c.ack("B", "C")
	c.expect("sent", write, message)
}

func TestReadWaitsForItsLeaseBehindALargeValue(t *testing.T) {
	c := masterStory(t, 1)
	committed := c.position
	c.writeLarge(largeBytes)
	large := c.end
	c.receive(hostTimeoutMs, "B")
	wait := c.replyWait(c.connect(), c.generation(), false)
	wait.Position = committed // it reads another key
	read := c.hold(&heldOutput{wait: wait})
	c.receive(2*hostTimeoutMs, "B")
	c.acknowledge("B", c.epoch, large)
	c.pass(hostTickMs)
	c.expect("held", read)
	c.ack("B")
	c.expect("sent", read)
}

func TestTimeoutCountsFromTheLastProgressOfEnoughMembers(t *testing.T) {
	c := masterStory(t, 2)
	write := c.writeLarge(largeBytes)
	c.receive(2*hostTimeoutMs, "B", "C")
	c.receive(hostTimeoutMs-hostTickMs, "B", "stranger")
	c.expect("held", write)
	c.receive(2*hostTickMs, "B", "stranger")
	c.expect("-UNCONFIRMED", write)
	c.expectCommands("refused")
}

func TestBothListsOfAJointConfigurationMustMakeProgress(t *testing.T) {
	c := masterStory(t, 1)
	r := c.masterRule(c.epoch, 1)
	r.Lists = []List{{K: 1, IDs: []string{"A", "B"}}, {K: 1, IDs: []string{"A", "C", "D"}}}
	c.setRule(r)
	write := c.writeLarge(largeBytes)
	c.receive(2*hostTimeoutMs, "B", "D")
	c.expect("held", write)
	c.receive(hostTimeoutMs+hostTickMs, "C", "D")
	c.expect("-UNCONFIRMED", write)
}

// A replica of an earlier version reports nothing but its acknowledgements.
func TestAcknowledgementsAreProgress(t *testing.T) {
	c := masterStory(t, 1)
	start := c.end
	write := c.writeLarge(largeBytes)
	for i := range int64(10) {
		c.pass(hostTimeoutMs / 2)
		c.acknowledge("B", c.epoch, start+1+i)
	}
	c.expectErrorAfterTimeout("-UNCONFIRMED", write)
}

func TestFsyncsOfTheMasterAreProgress(t *testing.T) {
	c := masterStory(t, 1)
	c.onDisk = c.end
	c.synced()
	write := c.writeLarge(largeBytes)
	c.ack("B")
	for range 10 {
		c.pass(hostTimeoutMs / 2)
		c.onDisk++
		c.synced()
	}
	c.expectErrorAfterTimeout("-UNCONFIRMED", write)
}

func TestMemberThatOnlyReceivesDelaysNoError(t *testing.T) {
	c := masterStory(t, 1)
	first := c.write()
	for range hostTimeoutMs/hostTickMs + 1 {
		c.tracker.Received(c.nowNs(), []byte("B"), c.epoch, c.end)
		c.pass(hostTickMs)
		c.write()
	}
	c.expect("-UNCONFIRMED", first)
	c.expectCommands("refused")
}

func TestRepeatedAndForeignReportsAreNoProgress(t *testing.T) {
	c := masterStory(t, 1)
	start := c.end
	write := c.writeLarge(largeBytes)
	for i := range int64(hostTimeoutMs/hostTickMs + 1) {
		c.tracker.Received(c.nowNs(), []byte("B"), c.epoch, start+1)
		c.tracker.Received(c.nowNs(), []byte("C"), c.epoch-1, start+1+i)
		c.pass(hostTickMs)
	}
	c.expect("-UNCONFIRMED", write)
}

// The later output of a client waits behind its earlier one, under the time of its first part.
func TestJoinedOutputOutlastsSeveralSlowCommits(t *testing.T) {
	c := masterStory(t, 1)
	joined := c.writeLarge(largeBytes)
	for range 3 {
		end := c.end
		c.receive(2*hostTimeoutMs, "B")
		c.end += largeBytes
		c.change()
		later := c.replyWait(1, c.generation(), true)
		joined.wait.Join(&later)
		c.acknowledge("B", c.epoch, end)
	}
	c.pass(hostTickMs)
	c.ack("B")
	c.expect("sent", joined)
}

func TestProgressDoesNotKeepOutputThatWaitsForSomethingElse(t *testing.T) {
	c := masterStory(t, 1)
	since := c.nowNs()
	for range hostTimeoutMs/hostTickMs + 1 {
		c.write()
		c.pass(hostTickMs)
		c.ack("B")
	}
	if before := c.tracker.ExpiredBefore(c.nowNs()); before <= since {
		t.Errorf("output expires before %d, which spares that of %d", before, since)
	}
}

func TestReceivingReplicaOwesItsWitnessedMasterNothing(t *testing.T) {
	c := newCommitStory(t, storySettings)
	r := c.masterRule(c.epoch, 1)
	r.Lists, r.Watched = []List{{K: 1, IDs: []string{"A", "B", "W"}, Witness: "W"}}, []string{"B"}
	c.setRule(r)
	c.ack("B")
	write := c.writeLarge(largeBytes)
	c.receive(2*hostTimeoutMs, "B")
	c.expect("held", write)
	if acks := c.tracker.Acks(c.nowNs()); acks.Members["B"].OwedMs != 0 || !acks.Advances {
		t.Errorf("while the replica receives: %+v", acks)
	}
	c.pass(silenceMs)
	if acks := c.tracker.Acks(c.nowNs()); acks.Members["B"].OwedMs != silenceMs || acks.Advances {
		t.Errorf("after the replica has stopped: %+v", acks)
	}
}

func TestUnansweredWriteIsNoAdvance(t *testing.T) {
	c := masterStory(t, 1)
	c.pass(hostTickMs)
	since := c.nowNs()
	c.pass(hostTickMs)
	c.write()
	if c.tracker.AdvancedSince(c.nowNs(), since) {
		t.Error("the members have advanced without a word")
	}
	c.ack("B")
	if !c.tracker.AdvancedSince(c.nowNs(), since) || c.tracker.AdvancedSince(c.nowNs()+int64(time.Second), c.nowNs()) {
		t.Error("the commit does not count at its time")
	}
}

func TestDrainLastsWhileTheMembersReceiveButNotForEver(t *testing.T) {
	c := masterStory(t, 1)
	expectDrain := func(want bool) {
		t.Helper()
		if have := c.tracker.DrainGoesOn(c.nowNs()); have != want {
			t.Fatalf("at %d ms the drain goes on: %v", c.now, have)
		}
	}
	c.writeLarge(largeBytes)
	c.tracker.Drain(c.nowNs(), Rule{Mode: Closed})
	c.receive(DrainMax.Milliseconds()/2, "B")
	expectDrain(true)
	c.pass(DrainIdleMax.Milliseconds())
	expectDrain(false)
	c.receive(DrainMax.Milliseconds()/2, "B")
	expectDrain(false)
}

func TestWriteLimitFollowsTheCommitsAndEndsWithARefusal(t *testing.T) {
	c := newCommitStory(t, storySettings)
	expectLimit := func(want int64) {
		t.Helper()
		if have := c.tracker.WriteLimit(); have != want {
			t.Fatalf("limit %d, want %d", have, want)
		}
	}
	expectLimit(NoWriteLimit)
	c.end = 3 * uncommittedMax
	c.lead(1)
	start := c.end
	expectLimit(start + uncommittedMax)

	c.writeLarge(2 * uncommittedMax)
	c.acknowledge("B", c.epoch, start+10)
	c.receive(hostTickMs, "B")
	expectLimit(start + 10 + uncommittedMax)
	c.pass(hostTimeoutMs + hostTickMs)
	expectLimit(NoWriteLimit)

	acknowledged := c.end
	c.ack("B")
	c.pass(0)
	expectLimit(acknowledged + uncommittedMax)
	c.tracker.Drain(c.nowNs(), Rule{Mode: Closed})
	expectLimit(NoWriteLimit)
}

func TestMasterWhosePollsWaitBehindTheStreamKeepsItsQuorum(t *testing.T) {
	w := witnessWorld(newTimeline(t, 1, 0, 0), 0)
	master := w.servers[0]
	isLost := func() bool { return master.m.Status().QuorumLost }
	w.jammed = true
	before := w.writes
	if w.runUntil(10*silenceMs, isLost) || w.writes == before || master.m.leading == nil {
		t.Fatalf("%d writes, and then: %s %s", w.writes-before, master.m.Status().Trouble, w.fault)
	}
	w.isolate(master)
	if !w.runUntil(2*silenceMs, isLost) {
		t.Error("the master does not notice that the stream has stopped, too")
	}
}

// receiveAnew lets B report for some time that it receives the stream from its last acknowledgement on, as on a new link.
func (c *commitStory) receiveAnew(ms int64) {
	for i := range ms / hostTickMs {
		c.pass(hostTickMs)
		c.tracker.Received(c.nowNs(), []byte("B"), c.epoch, c.tracker.Tally().Had("B")+1+i)
	}
}

func TestReceivingAgainOnANewLinkIsProgress(t *testing.T) {
	c := masterStory(t, 1)
	write := c.writeLarge(largeBytes)
	for attempt := range int64(3 * restartsMax) {
		c.receiveAnew(2*hostTimeoutMs + attempt/restartsMax*hostTickMs) // only some attempts get further
		c.expect("held", write)
	}
	c.ack("B")
	c.expect("sent", write)
}

func TestMemberThatReconnectsWithoutGettingFurtherDelaysAnErrorOnlyAFewTimes(t *testing.T) {
	c := masterStory(t, 1)
	write := c.writeLarge(largeBytes)
	for range 1 + restartsMax {
		c.receiveAnew(hostTimeoutMs / 2)
	}
	c.expect("held", write)
	for range 3 {
		c.receiveAnew(hostTimeoutMs / 2)
	}
	c.expect("-UNCONFIRMED", write)
}
