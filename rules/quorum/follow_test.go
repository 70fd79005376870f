package quorum

import (
	"strings"
	"testing"
)

// joinFounder returns a new node that has got the first answer of a master that does not know its own host. saveError is why the node
// cannot write its file; "": it can.
func joinFounder(master Address, saveError string) *Machine {
	m := New(Config{K: 1, LeaseMs: leaseMs, Cluster: true}, State{}, 1)
	view := View{Empty: true}
	step := func(e Event, reason string) {
		m.Step(1, view, e)
		for m.next != nil {
			m.Step(1, view, Done{Reason: reason})
		}
		m.Take()
	}
	step(Started{Master: master}, "")

	epoch, at := Epoch{1, "founder"}, Address{Port: master.Port}
	group := Group{Name: "g", Epoch: epoch, Version: 1, Lists: []List{{K: 1, IDs: []string{epoch.By}}}, Members: []Member{{ID: epoch.By, At: at}}}
	answer := Message{ID: epoch.By, At: at, Standing: Leads, Promise: epoch, Term: Term{Epoch: epoch, ReplID: "h"}, Group: group}
	step(Answered{Call: m.following.poll, Message: answer}, saveError)
	return m
}

// The second answer, which would name the host, is late.
func TestFounderIsSoughtWhereItWasFound(t *testing.T) {
	master := Address{"10.0.0.1", 7000}
	m := joinFounder(master, "")
	m.Tick(2*silenceMs, m.view)
	if s := m.following.searches; len(s) != 1 || s[0].at != master {
		t.Errorf("the replica of %s searches at %v", master, s)
	}
}

// The cluster learns the master's announced port, or an operator repeats CLUSTER REPLICATE, while the master adds this node to its group.
func TestJoiningNodeKeepsItsIDAtAnotherOrderToFollow(t *testing.T) {
	for _, port := range []int{7000, 7001} {
		m := joinFounder(Address{"10.0.0.1", 7000}, "")
		id, view := m.state.ID, m.view
		view.Replica = true
		m.Step(2, view, Follow{Master: Address{"10.0.0.1", port}})
		for m.next != nil {
			m.Step(2, view, Done{})
		}
		if m.state.ID != id || m.state.Group.Name != "g" {
			t.Errorf("port %d: the member %s of g has become %s of %q", port, id, m.state.ID, m.state.Group.Name)
		}
	}
}

func TestFullDiskIsNotBlamedOnTheMaster(t *testing.T) {
	const full = "No space left on device"
	trouble := joinFounder(Address{"10.0.0.1", 7000}, full).Status().Trouble
	if !strings.Contains(trouble, full) || !strings.HasSuffix(trouble, "10.0.0.1:7000 waits for this server to write its group file") {
		t.Error(trouble)
	}
}

// carryOut gives a machine an event, and lets all its actions succeed.
func carryOut(m *Machine, e Event) {
	m.Step(2, m.view, e)
	for m.next != nil {
		m.Step(2, m.view, Done{})
	}
	m.Take()
}

// A founder stalls before its first replica is a member, and that replica wins an election. The only list still consists of the founder.
func TestFounderKeepsItsIDAfterAnotherServersElection(t *testing.T) {
	for _, promises := range []bool{true, false} {
		m := New(Config{K: 1, LeaseMs: leaseMs}, State{}, 1)
		m.view = View{Empty: true, ReplID: "h"}
		carryOut(m, Started{})
		id, group, epoch := m.state.ID, m.state.Group, Epoch{2, "winner"}
		if promises {
			carryOut(m, Asked{Call: 1, Message: Message{Kind: Prepare, ID: epoch.By, Promise: epoch, Group: group}})
		}

		group.Epoch, group.Version, group.Members = epoch, group.Version+2, []Member{group.Members[0], {ID: epoch.By}}
		carryOut(m, Asked{Call: 2, Message: Message{Kind: PreVote, ID: epoch.By, Standing: Leads, Promise: epoch, Group: group}})
		if kept := m.state.ID == id; kept != promises { // without its promise, its file must be an old one
			t.Errorf("the founder has promised: %t; it keeps its ID: %t", promises, kept)
		}
	}
}

// A new replica has followed the winner of an election, which has lost the next one. As the replica of a replica it would never be a member.
func TestOnlyAnOrderMakesAReplicaOfAReplica(t *testing.T) {
	founder, other := Address{"10.0.0.1", 7000}, Address{"10.0.0.2", 7000}
	for _, ordered := range []bool{true, false} {
		m := joinFounder(founder, "")
		s := m.state
		m.following.turnTo(other, 1)
		if ordered {
			carryOut(m, Follow{Master: other})
		}
		m.Tick(2, m.view)
		answer := Message{ID: "other", At: other, Standing: Follows, Master: founder, Promise: s.Promise, Term: s.Term, Group: s.Group}
		carryOut(m, Answered{Call: m.following.poll, Message: answer})
		if chained := m.following.master == other; chained != ordered {
			t.Errorf("ordered: %t; the server follows %s", ordered, m.following.master)
		}
	}
}
