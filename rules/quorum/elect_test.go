package quorum

import "testing"

// The member with the newest data starts again while the candidate copies them. It has the same replication ID then, and perhaps
// less of it, so the candidate would wait for ever.
func TestCandidateGivesUpASourceThatHasRestarted(t *testing.T) {
	_, saved := savedState(t)
	m := New(Config{K: 1, LeaseMs: leaseMs}, saved, 1)
	answer := Message{ID: "source", Run: "first", Promise: saved.Promise, Group: saved.Group, Data: Term{ReplID: "h", Start: 500}}
	c := &campaign{stage: fetching, epoch: saved.Promise, group: saved.Group, voters: []voter{{id: answer.ID, call: 1, answer: &answer}}}
	m.campaign, c.source = c, &c.voters[0]

	later := answer
	later.Run, later.Data.Start = "second", 460
	m.Step(1, View{ReplID: "h", End: 400}, Answered{Call: 1, Message: later})
	if m.campaign == c {
		t.Error("the candidate still waits for the offset 500")
	}
}

// The request of the winner comes when this member already loads its snapshot, and so shows no replication ID. With one of its own
// it would never count as caught up.
func TestLateRequestForAPromiseNamesNoDataOfAFollower(t *testing.T) {
	_, saved := savedState(t)
	saved.Promise.By = "winner"
	for _, joined := range []bool{false, true} {
		m := New(Config{K: 1, LeaseMs: leaseMs}, saved, 1)
		m.following.joined = joined
		m.handlePrepare(Asked{Call: 1, Message: Message{ID: "winner", Promise: saved.Promise}})
		if _, named := m.out[0].Do.(AssignReplID); named == joined {
			t.Errorf("follows a master: %v; action %#v", joined, m.out[0].Do)
		}
	}
}

// The source answers, but sends no data. A full resync is no stall.
func TestCandidateGivesUpAStalledFetch(t *testing.T) {
	_, saved := savedState(t)
	for _, resyncs := range []bool{false, true} {
		m := New(Config{K: 1, LeaseMs: leaseMs}, saved, 1)
		m.now, m.view, m.data.accepted = fetchMs+1, View{ReplID: "h", Resyncs: resyncs}, Term{ReplID: "h", Start: 500}
		c := &campaign{stage: fetching, voters: []voter{{id: "source", heardAt: m.now}, {id: "other"}}}
		m.campaign, c.source = c, &c.voters[0]
		m.fetch()
		if waits := m.campaign == c; waits != resyncs {
			t.Fatalf("full resync: %v; the candidate waits: %v", resyncs, waits)
		}

		m.campaign = c
		m.beginPrepare(Epoch{})
		if last := c.voters[0].askAt > c.voters[1].askAt; last == resyncs {
			t.Errorf("full resync: %v; the source is asked last: %v", resyncs, last)
		}
	}
}
