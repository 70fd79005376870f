package quorum

import "testing"

// The member with the newest data starts again while the candidate copies them. It has the same replication ID then, and perhaps
// less of it, so the candidate would wait for ever.
func TestCandidateGivesUpASourceThatHasRestarted(t *testing.T) {
	_, saved := savedState(t)
	m := New(Config{K: 1, LeaseMs: leaseMs}, saved, 1)
	answer := Message{ID: "source", Run: "first", Promise: saved.Promise, Group: saved.Group, Data: Term{History: "h", Start: 500}}
	c := &campaign{stage: fetching, epoch: saved.Promise, group: saved.Group, voters: []voter{{id: answer.ID, call: 1, answer: &answer}}}
	m.campaign, c.source = c, &c.voters[0]

	later := answer
	later.Run, later.Data.Start = "second", 460
	m.Step(1, View{History: "h", End: 400}, Answered{Call: 1, Message: later})
	if m.campaign == c {
		t.Error("the candidate still waits for the offset 500")
	}
}
