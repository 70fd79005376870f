package quorum

import (
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/outage"
)

// The other members are silent, so this one may have the only copy. Only SYNCGROUP LEAVE lets other data replace it.
func TestMemberTakesNoDataFromOutsideItsGroup(t *testing.T) {
	for _, test := range []struct {
		name          string
		group, replID string // "own": those of the member
		accepted      bool
	}{
		{"its own master", "own", "own", true},
		{"the master of another group", "other", "other", false},
		{"a master without a group", "", "other", false},
		{"a master without a replication ID", "own", "", false},
	} {
		master, replica, _ := scriptedGroup(t)
		before, answer := replica.state, master.message("")
		if test.group != "own" {
			answer.Group.Name = test.group
		}
		if test.replID != "own" {
			answer.Term.ReplID = test.replID
		}

		replica.nowMs += 2 * silenceMs
		replica.give(Follow{Master: Address{"elsewhere", 0}})
		copies, _ := lastOf[Replicate](replica.answerPoll(answer))
		if accepted := copies.Any || copies.ReplID != ""; accepted != test.accepted {
			t.Errorf("%s: the member wants %+v", test.name, copies)
		}
		if s := replica.state; s.ID != before.ID || s.Group.Name != before.Group.Name || s.Term != before.Term {
			t.Errorf("%s: the state has become %s", test.name, s.Text())
		}
	}
}

// REPLICAOF at a master first asks the other server. If no member could follow that one, the group would be left without a master.
func TestMasterStaysUnlessItsSuccessorCanBeFollowed(t *testing.T) {
	for _, test := range []struct {
		name    string
		between Event // comes before the answer
		refusal string
		follows bool
	}{
		{"a member answers", nil, "", true},
		{"the password is wrong", nil, "WRONGPASS invalid username-password pair or user is disabled.", false},
		{"REPLICAOF NO ONE comes before the answer", Lead{Call: 8}, "", false},
	} {
		master, replica, _ := scriptedGroup(t)
		actions := master.give(Follow{Call: 7, Master: replica.cfg.At, Validate: true})
		answer := Answered{Call: master.validation.call, Message: replica.message("")}
		if test.refusal != "" {
			answer = Answered{Call: answer.Call, Reason: test.refusal, Refused: true}
		}
		if test.between != nil {
			actions = append(actions, master.give(test.between)...)
		}
		actions = append(actions, master.give(answer)...)

		var reasons []string
		for _, a := range actions {
			if outcome, ok := a.(Outcome); ok && outcome.Call == 7 {
				reasons = append(reasons, outcome.Reason)
			}
		}
		_, demoted := lastOf[Replicate](actions)
		if demoted != test.follows || len(reasons) != 1 || (reasons[0] == "") != test.follows {
			t.Errorf("%s: the master is demoted: %t; REPLICAOF ends with %q", test.name, demoted, reasons)
		}
	}
}

// The winner of an election overwrites the standbys. So a failed copy ends the election, and the next one tries the other standby. Only
// the time limit gives their writes up.
func TestCandidateDoesNotWinWhileAStandbyHasNewerData(t *testing.T) {
	_, candidate, _ := scriptedGroup(t)
	ahead := func(port int, by int64) outage.Standby {
		return outage.Standby{Host: "standby", Port: port, Position: lineage.Position{ID: candidate.sees.ReplID, Offset: candidate.sees.End + by}}
	}
	candidate.sees.Standbys = outage.Standbys{Reported: []outage.Standby{ahead(1, 10), ahead(2, 20)}, MayWait: true}

	// elect returns the actions of an election in which the candidate has the newest data of the members.
	elect := func() []Action {
		epoch := Epoch{candidate.state.Promise.Number + 1, candidate.state.ID}
		candidate.state.Promise = epoch
		candidate.campaign = &campaign{stage: fetching, epoch: epoch, group: candidate.state.Group, beganAt: candidate.nowMs}
		candidate.data.accepted = Term{ReplID: candidate.sees.ReplID, Start: candidate.sees.End}
		return candidate.give(nil)
	}
	for _, port := range []int{2, 1, 2} {
		actions := elect()
		if copies, _ := lastOf[Replicate](actions); copies.From != (Address{"standby", port}) {
			t.Fatalf("the candidate wants %+v instead of the standby at port %d", copies, port)
		}
		stalled := candidate.campaign
		for end := candidate.nowMs + 2*fetchMs; candidate.nowMs < end && candidate.campaign == stalled; candidate.nowMs += 100 {
			actions = append(actions, candidate.give(nil)...)
		}
		if _, won := lastOf[Promote](actions); won || candidate.campaign == stalled {
			t.Fatalf("the copy has stalled; the candidate has won: %t; it still waits: %t", won, candidate.campaign == stalled)
		}
	}

	candidate.sees.Standbys.MayWait = false
	if _, won := lastOf[Promote](elect()); !won {
		t.Error("the candidate does not win after the time limit")
	}
}
