package cluster

import (
	"slices"
	"strings"
	"testing"

	"kvorum/base/serving"
	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// Two shards have one ID, and the group, written by an earlier version, does not list its members as nodes. After a failover a replica
// follows the node that has taken its master's slots.
func TestMemberFollowsTheSuccessorAndNotATwin(t *testing.T) {
	own, old, successor, twin := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40), strings.Repeat("d", 40)
	shard := ",,shard-id=" + old
	twinLine := twin + " 127.0.0.1:4@14" + shard + " master - 0 0 3 connected 100-16383\n"
	lines := own + " 127.0.0.1:1@11" + shard + " myself,slave " + old + " 0 0 4 connected\n" + old + " 127.0.0.1:2@12" + shard + " master - 0 0 4 connected 0-99\n" +
		successor + " 127.0.0.1:3@13" + shard + " slave " + old + " 0 0 4 connected\n"
	for _, text := range []string{twinLine + lines, lines + twinLine} {
		m, view := New(Settings{Timeout: 1000}, 1), ServerView{Group: GroupView{InGroup: true}}
		if err := m.Load([]byte(text + "vars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		slots, want := *m.Find([]byte(old)).slots, m.Find([]byte(successor))
		promoted := bus.Header{Type: bus.Ping, Sender: want.ID, Epoch: 5, ConfigEpoch: 5, Flags: bus.Master, Slots: &slots}
		m.Step(100, view, Accepted{Link: Inbound})
		m.Step(100, view, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &promoted))})
		if m.self.master != want {
			t.Errorf("the replica follows %s", m.self.master.ID)
		}
	}
}

// replicaOfTwoShards returns a replica whose master has the slots up to 99, and the ID of the other shard.
func replicaOfTwoShards(t *testing.T) (m *Machine, otherShard string) {
	own, master, other := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	m = New(Settings{Timeout: 1000, ManualTimeout: 5000}, 1)
	err := m.Load([]byte(own + " 127.0.0.1:1@11,,shard-id=" + master + " myself,slave " + master + " 0 0 4 connected\n" +
		master + " 127.0.0.1:2@12,,shard-id=" + master + " master - 0 0 4 connected 0-99\n" +
		other + " 127.0.0.1:3@13,,shard-id=" + other + " master - 0 0 3 connected 100-16383\n" +
		"vars currentEpoch 4 lastVoteEpoch 0\n"))
	if err != nil {
		t.Fatal(err)
	}
	m.Adopt(true, nil)
	return m, other
}

// The master has imported slot 100, and has failed before its replica heard the claim. Only the group's ledger tells of it.
func TestNewMasterClaimsWhatItsGroupHasImported(t *testing.T) {
	m, _ := replicaOfTwoShards(t)
	var imported slot.Set
	imported.Add(100)
	m.Change(100, ServerView{Group: GroupView{InGroup: true, Epoch: 2, Taken: &imported}}, func() {
		if err := m.Failover(false, true); err != nil {
			t.Fatal(err)
		}
	})
	if own := m.self.OwnSlots(); !own.Has(100) || own.Len() != 101 {
		t.Errorf("the new master has the slots %v", own.Ranges())
	}
}

func TestOnlyAnElectionInTheOwnShardLeadsToVotes(t *testing.T) {
	for _, moved := range []bool{false, true} {
		m, other := replicaOfTwoShards(t)
		won := GroupView{InGroup: true, Epoch: 2, Shard: m.self.Shard.String()}
		if moved {
			won.Shard = other
		}
		m.Change(100, ServerView{Group: won}, m.GroupChanged)
		if m.election.asked == moved {
			t.Errorf("moved since its election: %t; asks for votes: %t", moved, m.election.asked)
		}
	}
}

// The cluster may demote a master before its group has heard of that.
func TestDemotedMasterDoesNotAskForItsSlotsBack(t *testing.T) {
	m, successor := impairedMaster(t, serving.OK)
	view := ServerView{Offset: 70, Group: GroupView{InGroup: true, Name: "g", Epoch: 2}}
	slots := *m.self.slots
	promoted := bus.Header{Type: bus.Ping, Sender: successor.ID, Epoch: 7, ConfigEpoch: 7, Flags: bus.Master, Slots: &slots}
	m.Step(200, view, Accepted{Link: Inbound})
	m.Step(200, view, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &promoted))})
	m.Tick(300, view)
	if m.self.master != successor || m.election.asked {
		t.Fatalf("it follows its successor: %t; it asks for votes: %t", m.self.master == successor, m.election.asked)
	}

	view.Group.Epoch = 4
	m.Tick(400, view)
	if !m.election.asked {
		t.Error("it has won a later election, and does not ask for votes")
	}
}

// The group's election waits for the master of a planned failover, so it must not take a silent or a yielding one for such.
func TestGroupIsToldOfAPlannedFailover(t *testing.T) {
	for name, test := range map[string]struct {
		manual  manual
		planned bool
	}{
		"CLUSTER FAILOVER":       {manual{until: 5000, offset: 70, requested: true}, true},
		"CLUSTER FAILOVER FORCE": {manual{until: 5000, offset: -1, requested: true, ready: true}, false},
		"the master yields":      {manual{until: 5000, offset: 70}, false},
	} {
		m, _ := replicaOfTwoShards(t)
		m.manual = test.manual
		m.Tick(100, ServerView{Offset: 70, Linked: true, Group: GroupView{InGroup: true}})
		if actions := take(m).data; !slices.Contains(actions, DataAction{Kind: LeadGroup, Planned: test.planned}) {
			t.Errorf("%s: %+v", name, actions)
		}
	}
}
