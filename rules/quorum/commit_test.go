package quorum

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// commitStory is a server with a lease of 500 ms whose members and master do only what the test says.
type commitStory struct {
	*trackerHost
	t     *testing.T
	epoch uint64
	asks  int
}

func newCommitStory(t *testing.T, s CommitSettings) *commitStory {
	c := &commitStory{trackerHost: newTrackerHost(&timeline{}, s), t: t}
	c.askMaster = func() { c.asks++ }
	return c
}

var storySettings = CommitSettings{Lease: 500 * time.Millisecond}

// masterStory returns a master that needs k members, all of which have acknowledged what it has inherited.
func masterStory(t *testing.T, k int) *commitStory {
	c := newCommitStory(t, storySettings)
	c.lead(k)
	c.ack("B", "C", "D")
	return c
}

// replicaStory returns a replica whose data are committed.
func replicaStory(t *testing.T) *commitStory {
	c := newCommitStory(t, storySettings)
	c.setRule(Rule{Mode: Replica})
	c.confirm()
	return c
}

func (c *commitStory) lead(k int) {
	c.epoch++
	c.setRule(Rule{Mode: Closed})
	c.setRule(c.masterRule(c.epoch, k))
}

// ack lets members acknowledge the whole stream.
func (c *commitStory) ack(members ...string) {
	for _, id := range members {
		c.acknowledge(id, c.epoch, c.end)
	}
}

// confirm lets the master say that all that the replica has is committed.
func (c *commitStory) confirm() {
	c.tracker.Confirmed(c.position, c.generation())
	c.release()
}

func (c *commitStory) readBy(clientID uint64) *heldOutput {
	o := c.hold(&heldOutput{wait: c.replyWait(clientID, c.generation(), false)})
	c.pass(0)
	return o
}

func (c *commitStory) read() *heldOutput { return c.readBy(c.connect()) }

func (c *commitStory) write() *heldOutput {
	c.change()
	o := c.hold(&heldOutput{wait: c.replyWait(c.connect(), c.generation(), true)})
	c.pass(0)
	return o
}

// expect checks what has become of output: "held", "sent", or the code of an error.
func (c *commitStory) expect(want string, outputs ...*heldOutput) {
	c.t.Helper()
	for i, o := range outputs {
		have, _, _ := strings.Cut(o.result, " ")
		if have == "" {
			have = "held"
		}
		if have != want {
			c.t.Fatalf("output %d: %s, want %s", i, have, want)
		}
	}
}

// expectCommands checks whether commands with data "run", "wait", or are "refused".
func (c *commitStory) expectCommands(want string) {
	c.t.Helper()
	have, s := "run", c.quorumState()
	if strings.HasPrefix(s.Refusal, "-NOREPLICAS ") {
		have = "refused"
	} else if s.Waits {
		have = "wait"
	}
	if have != want {
		c.t.Fatalf("commands: %s (%+v), want %s", have, s, want)
	}
}

func (c *commitStory) expectProbes(want int) {
	c.t.Helper()
	if c.probes != want {
		c.t.Fatalf("%d probes, want %d", c.probes, want)
	}
}

func TestWriteAndLaterReadsWaitForKMembers(t *testing.T) {
	c := masterStory(t, 2)
	before, write, after := c.read(), c.write(), c.read()
	c.expect("sent", before)
	c.ack("B", "B", "stranger")
	c.acknowledge("C", c.epoch-1, c.end)
	c.acknowledge("D", c.epoch, c.end-1)
	c.expect("held", write, after)
	if c.tracker.HasCommitted(c.end) || !c.tracker.HasCommitted(c.end-1) {
		t.Fatal("replicas are not told that exactly the write is uncommitted")
	}
	c.ack("C")
	c.expect("sent", write, after)
}

func TestWriteWaitsForTheFsyncOfTheMaster(t *testing.T) {
	c := masterStory(t, 1)
	c.onDisk = c.end
	c.synced()
	write := c.write()
	c.ack("B", "C")
	c.expect("held", write)
	c.onDisk = c.end
	c.pass(hostTickMs)
	c.expect("sent", write)
}

func TestMessageWaitsForTheCommandThatPublishedIt(t *testing.T) {
	c := masterStory(t, 1)
	first := c.hold(&heldOutput{wait: c.messageWait()})
	c.write()
	firstEnd := c.end
	second := c.hold(&heldOutput{wait: c.messageWait()})
	c.write()
	c.expect("held", first, second)
	c.acknowledge("B", c.epoch, firstEnd)
	c.expect("sent", first)
	c.expect("held", second)
	c.ack("B")
	c.expect("sent", second)
}

// The data were committed when the server was a replica, but it has no lease yet, and another member may have a newer tail.
func TestNewMasterShowsNothingBeforeMembersHaveItsData(t *testing.T) {
	c := replicaStory(t)
	c.apply(false)
	c.lead(1)
	read, message := c.read(), c.hold(&heldOutput{wait: c.messageWait()})
	c.acknowledge("B", c.epoch, c.end-1)
	c.pass(0)
	c.expect("held", read, message)
	c.ack("B")
	c.expect("sent", read, message)
}

func TestReadsRenewTheLeaseWhenHalfOfItIsOver(t *testing.T) {
	c := masterStory(t, 1)
	c.pass(240)
	c.expect("sent", c.read())
	c.expectProbes(0)
	c.pass(20)
	c.expect("sent", c.read(), c.read())
	c.expectProbes(1)
	c.pass(241)
	late := c.read()
	c.expect("held", late)
	c.ack("B")
	c.expect("sent", late)
	c.expectProbes(1)
}

func TestLeaseCountsFromTheSendingNotFromTheAcknowledgement(t *testing.T) {
	c := masterStory(t, 1)
	write := c.write()
	writeEnd := c.end
	c.pass(600)
	c.acknowledge("B", c.epoch, writeEnd)
	read := c.read()
	c.expect("sent", write)
	c.expect("held", read)
	c.ack("B")
	c.expect("sent", read)
}

func TestChangeOfTheMembersEndsTheLease(t *testing.T) {
	c := masterStory(t, 1)
	c.setRule(c.masterRule(c.epoch, 2))
	read := c.read()
	c.expectProbes(1)
	c.ack("B")
	c.expect("held", read)
	c.ack("C")
	c.expect("sent", read)
}

func TestMasterWithoutMembersRefusesUntilTheyAreBack(t *testing.T) {
	c := masterStory(t, 1)
	write, read := c.write(), c.read()
	c.pass(hostTimeoutMs)
	c.expect("held", write, read)
	c.expectCommands("run")

	c.status = Status{Trouble: "B is down", QuorumLost: true}
	c.pass(5 * hostTickMs)
	c.expect("-UNCONFIRMED", write)
	c.expect("-NOREPLICAS", read)
	want := QuorumState{Refusal: "-NOREPLICAS Not enough good replicas: B is down.", QuorumLost: true}
	if c.quorumState() != want || !slices.Equal(c.endedWaits, []string{want.Refusal}) || c.tracker.Commits() {
		t.Fatalf("the engine is told %+v, and blocked clients %q", c.quorumState(), c.endedWaits)
	}
	if c.tracker.Drain(c.nowNs(), Rule{Mode: Closed}) {
		t.Fatal("a failover would wait for members that are down")
	}

	c.ack("B")
	c.pass(0)
	c.expectCommands("run")
}

func TestIdleMasterNoticesTheLossOfItsMembers(t *testing.T) {
	c := masterStory(t, 1)
	c.pass(1000 + hostTimeoutMs + 2*hostTickMs)
	c.expectProbes(1)
	c.expectCommands("refused")
}

func TestBootstrappingMasterRefusesUntilItHasAMember(t *testing.T) {
	c := newCommitStory(t, storySettings)
	r := c.masterRule(c.epoch, 1)
	r.Bootstrapping = true
	c.setRule(r)
	c.expectCommands("refused")
	c.pass(hostTickMs)
	c.expectCommands("refused")
	c.ack("B")
	c.pass(0)
	c.expectCommands("run")
}

func TestMasterOfAClusterWaitsForItsSlots(t *testing.T) {
	c := newCommitStory(t, CommitSettings{Lease: storySettings.Lease, Cluster: true})
	c.lead(1)
	c.grown = func() { c.after(1, func() { c.ack("B") }) }
	c.ack("B")
	c.tracker.Open(0, "the ledger is not read yet")
	c.expectCommands("wait")
	c.pass(hostTimeoutMs + 1)
	if s := c.quorumState(); !strings.Contains(s.Refusal, "the ledger is not read yet") || c.tracker.Commits() {
		t.Fatalf("the engine is told %+v", s)
	}
	c.tracker.Open(c.epoch, "")
	c.expectCommands("run")
}

func TestPlannedFailoverDrainsTheLastReplies(t *testing.T) {
	c := masterStory(t, 1)
	first := c.write()
	firstEnd := c.end
	second := c.write()
	if !c.tracker.Drain(c.nowNs(), Rule{Mode: Closed}) {
		t.Fatal("the master does not drain")
	}
	c.expectCommands("wait")
	c.acknowledge("B", c.epoch, firstEnd)
	c.expect("sent", first)
	c.setRule(Rule{Mode: Closed})
	c.expect("-UNCONFIRMED", second)
	c.pass(hostTimeoutMs + 1)
	c.expectCommands("refused")
}

func TestFormerMasterRefusesItsOldClients(t *testing.T) {
	for cluster, want := range map[bool]string{false: "-READONLY", true: "sent"} { // a cluster redirects them instead
		c := newCommitStory(t, CommitSettings{Cluster: cluster})
		c.lead(1)
		old := c.connect()
		c.setRule(Rule{Mode: Closed})
		c.setRule(Rule{Mode: Replica})
		c.confirm()
		c.expect(want, c.readBy(old))
		c.expect("sent", c.read())
		if !slices.Equal(c.endedWaits, []string{""}) {
			t.Fatalf("waits ended with %q, want only the caches dropped", c.endedWaits)
		}

		c.lead(1)
		read := c.readBy(old)
		c.ack("B")
		c.expect("sent", read)
	}
}

func TestAwaitedReplicaPostponesCommandsAndThenRefusesItsClients(t *testing.T) {
	c := newCommitStory(t, storySettings)
	c.setRule(Rule{Mode: Replica, Awaited: true})
	old := c.connect()
	c.expectCommands("wait")
	c.setRule(Rule{Mode: Replica})
	c.expectCommands("run")
	c.expect("-READONLY", c.readBy(old))
}

func TestReplicaAsksItsMasterOnlyAboutChanges(t *testing.T) {
	c := replicaStory(t)
	c.apply(false)
	c.pass(10_000)
	c.expect("sent", c.read())
	if c.asks != 0 {
		t.Fatalf("%d questions about committed data", c.asks)
	}
	c.apply(true)
	c.apply(false)
	read := c.read()
	c.expect("held", read)
	if c.asks != 1 {
		t.Fatalf("%d questions, want 1", c.asks)
	}
	c.confirm()
	c.expect("sent", read)
}

func TestFullResyncAbortsReadsOfTheOldData(t *testing.T) {
	c := replicaStory(t)
	c.apply(true)
	old, generation := c.read(), c.generation()
	c.resync()
	c.expect("-NOREPLICAS", old)
	read := c.read()
	c.tracker.Confirmed(c.position, generation) // the answer to a question about the old data
	c.release()
	c.expect("held", read)
	c.confirm()
	c.expect("sent", read)
}

func TestReplyOfAnEndedGenerationDoesNotLeaveWithALaterMessage(t *testing.T) {
	c := replicaStory(t)
	c.apply(true)
	client, began := c.connect(), c.generation()
	c.resync()
	both := c.hold(&heldOutput{wait: c.messageWait()})
	reply := c.replyWait(client, began, false)
	both.wait.Join(&reply)
	c.pass(0)
	c.confirm()
	c.expect("-NOREPLICAS", both)
}

func TestTurningTheSettingOffReleasesOnlyTheCurrentGeneration(t *testing.T) {
	c := masterStory(t, 1)
	write := c.write()
	c.setRule(Rule{Mode: Plain})
	c.expect("sent", write)

	c.lead(1)
	lost := c.write().wait // held by an event loop that is slow to look at it
	c.setRule(Rule{Mode: Replica})
	c.resync()
	c.setRule(Rule{Mode: Plain})
	c.expect("-UNCONFIRMED", c.hold(&heldOutput{wait: lost}))
}

func TestCommitOfAWriteAllocatesNothing(t *testing.T) {
	c := masterStory(t, 1)
	member := []byte("B")
	allocations := testing.AllocsPerRun(100, func() {
		c.change()
		w := c.replyWait(1, c.generation(), true)
		c.tracker.Acknowledged(c.nowNs(), member, c.epoch, c.end)
		m := c.tracker.Watermark()
		if ok, _ := w.Releasable(&m); !ok {
			t.Fatal("an acknowledged write is held")
		}
	})
	if allocations != 0 {
		t.Fatalf("%v allocations for each write", allocations)
	}
}
