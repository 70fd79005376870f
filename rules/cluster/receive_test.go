package cluster

import (
	"strings"
	"testing"

	"kvorum/rules/cluster/bus"
)

// newReplica returns a replica of old, whose other replica is successor, and a function that gives it a packet with a claim of all slots.
func newReplica(t *testing.T) (m *Machine, old, successor *Node, hear func(bus.Header)) {
	a, b, c := strings.Repeat("a", 40), strings.Repeat("b", 40), strings.Repeat("c", 40)
	m = New(Settings{Timeout: 1000, MovesReplicas: true}, 1)
	shard := ",,shard-id=" + b
	if err := m.Load([]byte(a + " 127.0.0.1:1@11" + shard + " myself,slave " + b + " 0 0 4 connected\n" + b + " 127.0.0.1:2@12" + shard + " master - 0 0 4 connected 0-16383\n" +
		c + " 127.0.0.1:3@13" + shard + " slave " + b + " 0 0 4 connected\nvars currentEpoch 4 lastVoteEpoch 0\n")); err != nil {
		t.Fatal(err)
	}
	m.Adopt(true, nil)
	old, successor = m.Find([]byte(b)), m.Find([]byte(c))
	all := *old.slots
	hear = func(h bus.Header) {
		m.Step(100, ServerView{}, Accepted{Link: Inbound})
		h.Type, h.Epoch, h.Slots = bus.Ping, 5, &all
		m.Step(100, ServerView{}, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &h))})
	}
	return m, old, successor, hear
}

// A replica has replaced a master that is dead, and one of its older packets comes late. Nothing would lead its sibling back to it.
func TestLatePacketSendsNoReplicaToADeadMaster(t *testing.T) {
	m, old, successor, hear := newReplica(t)
	promoted := bus.Header{Sender: successor.ID, ConfigEpoch: 5, Flags: bus.Master}
	hear(promoted)
	hear(bus.Header{Sender: successor.ID, ConfigEpoch: 4, Flags: bus.Replica, Master: old.ID}) // late
	hear(promoted)
	if m.self.master != successor || m.OwnerOf(0) != successor {
		t.Errorf("the replica follows %s, slot 0 belongs to %s", m.self.master.ID, m.OwnerOf(0).ID)
	}
}

// The master of a replica has just replaced its own master, and older packets of both come late, through the other one of the two
// connections to each of them. The replica follows the new master all the same.
func TestLatePacketsDoNotMoveAReplica(t *testing.T) {
	m, old, successor, hear := newReplica(t)
	promoted := bus.Header{Sender: successor.ID, ConfigEpoch: 5, Flags: bus.Master}
	hear(promoted)
	hear(bus.Header{Sender: old.ID, ConfigEpoch: 5, Flags: bus.Replica, Master: successor.ID})
	hear(bus.Header{Sender: successor.ID, ConfigEpoch: 4, Flags: bus.Replica, Master: old.ID}) // late
	if m.self.master != successor {
		t.Errorf("the replica follows its old master")
	}
	hear(bus.Header{Sender: old.ID, ConfigEpoch: 4, Flags: bus.Master}) // late
	hear(bus.Header{Sender: old.ID, ConfigEpoch: 5, Flags: bus.Replica, Master: successor.ID})
	hear(promoted)
	if m.self.master != successor || m.OwnerOf(0) != successor {
		t.Errorf("the replica follows %s, slot 0 belongs to %s", m.self.master.ID, m.OwnerOf(0).ID)
	}
}

// A node that has just joined may be made a replica before its master knows it. The first Pong has to tell it the shard.
func TestStrangerLearnsTheShardFromItsFirstPong(t *testing.T) {
	m, _, _, _ := newReplica(t)
	m.Step(100, ServerView{}, Accepted{Link: Inbound})
	h := bus.Header{Type: bus.Ping, Sender: bus.ID{'d'}, Flags: bus.Master, Marks: bus.Extensions, Slots: &noSlots}
	m.Step(100, ServerView{}, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &h))})
	var pong bus.Packet
	for _, out := range m.Take() {
		if send, ok := out.Do.(Send); ok {
			if _, err := pong.Parse(send.Packet); err != nil {
				t.Fatal(err)
			}
		}
	}
	if pong.Type != bus.Pong || pong.Shard != m.self.Shard {
		t.Errorf("the answer has the type %v and the shard %s", pong.Type, pong.Shard)
	}
}

func TestSlotsStayServedIfTheOldMasterReportsItsFailoverFirst(t *testing.T) {
	m, old, successor, hear := newReplica(t)
	hear(bus.Header{Sender: old.ID, ConfigEpoch: 5, Flags: bus.Replica, Master: successor.ID})
	if !m.covered() || m.OwnerOf(0) != successor || m.self.master != successor {
		t.Errorf("the successor has %d slots, and the replica follows %s", successor.slotCount, m.self.master.ID)
	}
}

// The replica cannot know whether its master was replaced before it moved, or gave its slots up.
func TestReplicaAwaitsASuccessorForOneNodeTimeout(t *testing.T) {
	m, old, other, _ := newReplica(t)
	m.setMaster(other)
	other.Shard = other.ID
	moved := bus.Header{Type: bus.Ping, Sender: old.ID, Epoch: 5, ConfigEpoch: 5, Flags: bus.Replica, Master: other.ID, Slots: &noSlots}
	for _, step := range []struct {
		now   int64
		waits bool
	}{{100, true}, {99 + m.settings.Timeout, true}, {100 + m.settings.Timeout, false}} {
		m.Step(step.now, ServerView{}, Accepted{Link: Inbound})
		m.Step(step.now, ServerView{}, &Received{Link: Inbound, Packet: bus.Finish(bus.AppendHeader(nil, &moved))})
		if waits := !old.IsReplica(); waits != step.waits {
			t.Errorf("at %d ms the replica waits for a successor: %t", step.now, waits)
		}
	}
}
