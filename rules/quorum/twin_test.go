package quorum

import (
	"slices"
	"testing"
)

// Two processes with one ID, as after a member's files were copied. Their promises and acknowledgements would count as those of one member.

// scripted is a member of a settled group of three, whose events come from a test instead of the world.
type scripted struct {
	*Machine
	nowMs int64
	sees  View
}

// scriptedGroup returns the master and the two replicas.
func scriptedGroup(t *testing.T) (master, replica, other *scripted) {
	t.Helper()
	w := &world{timeline: newTimeline(t, 1, 0, 0), k: 1, cut: map[[2]int]bool{}}
	for range 3 {
		w.addServer(0)
	}
	w.clients()
	atRest := func() bool {
		return w.writes > 0 && w.isWhole() && !slices.ContainsFunc(w.servers, func(s *server) bool { return s.busy })
	}
	if !w.runUntil(20_000, atRest) {
		t.Fatal("the group does not form", w.fault)
	}

	detach := func(s *server) *scripted { return &scripted{s.m, s.clock(), s.view()} }
	return detach(w.servers[0]), detach(w.servers[1]), detach(w.servers[2])
}

// give gives the machine an event, or a tick for nil, lets all actions succeed, and returns them.
func (s *scripted) give(e Event) (actions []Action) {
	if e == nil {
		s.Tick(s.nowMs, s.sees)
	} else {
		s.Step(s.nowMs, s.sees, e)
	}
	for s.next != nil {
		s.Step(s.nowMs, s.sees, Done{})
	}
	for _, o := range s.Take() {
		actions = append(actions, o.Do)
	}
	return actions
}

// lastOf returns the last action of a type.
func lastOf[A Action](actions []Action) (last A, found bool) {
	for _, action := range actions {
		if a, ok := action.(A); ok {
			last, found = a, true
		}
	}
	return last, found
}

// answerTo returns the answer to a request, which must not wait.
func (s *scripted) answerTo(t *testing.T, request Message) Message {
	t.Helper()
	answer, ok := lastOf[Answer](s.give(Asked{Call: 1, Message: request}))
	if !ok {
		t.Fatalf("no answer to %s", request.Text())
	}
	return answer.Message
}

// Otherwise both processes would win the same epoch.
func TestEpochIsPromisedToOneProcessOnly(t *testing.T) {
	_, candidate, voter := scriptedGroup(t)
	request := candidate.message(Prepare)
	request.Promise = Epoch{request.Promise.Number + 1, request.ID}
	for _, run := range []string{"first", "first", "copy", "first"} {
		request.Run = run
		if answer := voter.answerTo(t, request); answer.Twin != (run == "copy") || answer.Promise != request.Promise {
			t.Errorf("the %s process is answered %s", run, answer.Text())
		}
	}
}

func TestCandidateWithATwinGivesUpItsID(t *testing.T) {
	saysTwin := func(answer *Message, _ string) { answer.Twin = true }
	for _, test := range []struct {
		name         string
		reveal       func(answer *Message, id string)
		moved        bool // the server has taken the group file of another port
		staysInGroup bool
	}{
		{"the voter says so", saysTwin, false, true},
		{"the voter has promised an epoch that the candidate never asked for", func(answer *Message, id string) {
			answer.Promise = Epoch{answer.Promise.Number + 1, id}
		}, false, true},
		{"the candidate has the file of another port", saysTwin, true, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			_, candidate, other := scriptedGroup(t)
			candidate.state.Moved = test.moved
			before := candidate.state
			candidate.give(Lead{Call: 7})
			i := slices.IndexFunc(candidate.campaign.voters, func(v voter) bool { return v.id == other.state.ID })

			answer := other.message("")
			test.reveal(&answer, before.ID)
			actions := candidate.give(Answered{Call: candidate.campaign.voters[i].call, Message: answer})
			if outcome, _ := lastOf[Outcome](actions); outcome.Call != 7 || outcome.Reason == "" {
				t.Errorf("the election ends with %+v", outcome)
			}
			after := candidate.state
			if after.ID == before.ID || (after.Group.Name == before.Group.Name) != test.staysInGroup {
				t.Errorf("the member %s of %s has become %s of %q", before.ID, before.Group.Name, after.ID, after.Group.Name)
			}
			if saved, _ := lastOf[Save](actions); test.staysInGroup && saved.State.ID != after.ID {
				t.Error("the server stays in the group, and has not saved its new ID")
			}
		})
	}
}

// A poll of the older process may only be late, so the newer one is no copy before twinMs have passed.
func TestReplicaThatPollsWithTheIDOfAnotherGivesItUp(t *testing.T) {
	master, replica, _ := scriptedGroup(t)
	id := replica.state.ID
	copied := replica.message(Poll)
	original := master.leading.follower(id).last
	original.Run = "original"
	master.leading.follower(id).last = original
	refusal := func(poll Message) (answer Message, twin bool) {
		a, _ := lastOf[Answer](master.give(Asked{Call: 1, Message: poll}))
		return a.Message, a.Message.Twin
	}

	for _, poll := range []Message{copied, original, copied} {
		if _, twin := refusal(poll); twin {
			t.Fatal("a late poll makes a process count as a copy")
		}
	}
	master.nowMs += twinMs
	if _, twin := refusal(original); twin {
		t.Error("the older process counts as the copy")
	}
	answer, twin := refusal(copied)
	if !twin {
		t.Fatal("the newer process does not count as a copy")
	}

	replica.answerPoll(answer)
	if replica.state.ID == id {
		t.Error("the copy keeps the ID")
	}
}

// answerPoll has a replica poll its master, and returns what follows from an answer.
func (s *scripted) answerPoll(answer Message) []Action {
	s.following.pollNow()
	s.give(nil)
	return s.give(Answered{Call: s.following.poll, Message: answer})
}
