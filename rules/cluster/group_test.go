package cluster

import (
	"strings"
	"testing"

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
		m, sight := New(Settings{Timeout: 1000}, 1), Sight{Group: GroupSight{On: true}}
		if err := m.Load([]byte(text + "vars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
			t.Fatal(err)
		}
		m.Adopt(true, nil)
		slots, want := *m.Find([]byte(old)).slots, m.Find([]byte(successor))
		promoted := bus.Header{Type: bus.Ping, Sender: want.ID, Epoch: 5, ConfigEpoch: 5, Flags: bus.Master, Slots: &slots}
		m.Step(100, sight, Accepted{Link: Inbound})
		m.Step(100, sight, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &promoted))})
		if m.self.master != want {
			t.Errorf("the replica follows %s", m.self.master.ID)
		}
	}
}
