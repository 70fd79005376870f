package quorum

import (
	"strings"
	"testing"
)

// salvageScene is a group whose master is gone. The other survivor has more data than the candidate.
type salvageScene struct {
	candidate, survivor *scripted
	fails               func(request *Message) bool // whether a request to the survivor fails
}

func newSalvageScene(t *testing.T) *salvageScene {
	_, candidate, survivor := scriptedGroup(t)
	survivor.sees.End += 5000
	return &salvageScene{candidate, survivor, failing(anyKind, 0)}
}

// failing returns a function by which the first n requests of a kind fail; anyKind: of both rounds.
func failing(kind Kind, n int) func(*Message) bool {
	return func(request *Message) bool {
		if kind != anyKind && request.Kind != kind {
			return false
		}
		n--
		return n >= 0
	}
}

const (
	anyKind Kind = ""
	always       = 1 << 30
)

// salvage gives the order, and returns its outcome: why the candidate has not won.
func (s *salvageScene) salvage(t *testing.T, accepted bool) (reason string) {
	t.Helper()
	const call = 1 << 20
	c := s.candidate
	events := []Event{Salvage{Call: call, Accepted: accepted}}
	for end := c.nowMs + 4*orderMs; c.nowMs < end; events = events[1:] {
		for _, action := range c.give(events[0]) {
			switch a := action.(type) {
			case Ask:
				events = append(events, s.answer(t, a))
			case Replicate:
				if a.From == s.survivor.ownAddress() && c.campaign != nil && c.campaign.stage == fetching {
					c.sees.End = s.survivor.sees.End
				}
			case Outcome:
				return a.Reason
			}
		}
		if len(events) == 1 {
			c.nowMs += fastTickMs
			events = append(events, nil)
		}
	}
	t.Fatal("the salvage does not end")
	return ""
}

func (s *salvageScene) answer(t *testing.T, a Ask) Answered {
	if a.To != s.survivor.ownAddress() || a.Message.Kind == Poll || s.fails(&a.Message) {
		return Answered{Call: a.Call, Reason: "timeout"}
	}
	return Answered{Call: a.Call, Message: s.survivor.answerTo(t, a.Message)}
}

func (s *salvageScene) report(t *testing.T, want string) {
	t.Helper()
	if risk := s.salvage(t, false); !strings.Contains(risk, want) {
		t.Fatalf("the report says: %s", risk)
	}
}

const nothingLost = "have all writes acknowledged so far"

func TestSalvageWaitsForASlowSurvivor(t *testing.T) {
	for _, test := range []struct {
		name     string
		reported bool
		round    Kind
	}{
		{"slow promise", true, Prepare},
		{"slow promise without a report", false, Prepare},
		{"silence at the second command", true, anyKind},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSalvageScene(t)
			if test.reported {
				s.report(t, nothingLost)
			}
			s.fails = failing(test.round, 15)
			reason := s.salvage(t, true)
			if state := s.candidate.state; reason != "" || state.Term.Start != s.survivor.sees.End || len(state.Group.Members) != 2 {
				t.Errorf("the term begins at %d of %d, with %d members. %s", state.Term.Start, s.survivor.sees.End, len(state.Group.Members), reason)
			}
		})
	}
}

func TestOnlyANewReportGivesUpASurvivor(t *testing.T) {
	for _, test := range []struct {
		name     string
		reported bool
		fault    func(s *salvageScene)
		says     string
	}{
		{"no promise", true, func(s *salvageScene) { s.fails = failing(Prepare, always) }, " does not answer (timeout)"},
		{"no promise without a report", false, func(s *salvageScene) { s.fails = failing(Prepare, always) }, " does not answer (timeout)"},
		{"no answer to the second PreVote", true, func(s *salvageScene) { s.fails = failing(PreVote, always) }, " does not answer (timeout)"},
		{"restart with less data", true, func(s *salvageScene) { s.survivor.run, s.survivor.sees.End = "second", 0 }, " has restarted"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := newSalvageScene(t)
			if test.reported {
				s.report(t, nothingLost)
			}
			test.fault(s)
			name := s.survivor.ownAddress().String()
			if reason := s.salvage(t, true); !strings.Contains(reason, name+test.says) || s.candidate.leading != nil {
				t.Fatalf("the salvage ends with %q", reason)
			}

			s.fails = failing(anyKind, always)
			if reason := s.salvage(t, true); !strings.Contains(reason, name) || s.candidate.leading != nil {
				t.Fatalf("the repeated salvage ends with %q", reason)
			}

			s.report(t, "are lost")
			if reason := s.salvage(t, true); reason != "" || len(s.candidate.state.Group.Members) != 1 {
				t.Errorf("after a new report: %d members. %s", len(s.candidate.state.Group.Members), reason)
			}
		})
	}
}

// The candidate learns from the answer that its sender has left the group. Nobody will copy its data.
func TestReportCountsOnNoFormerMember(t *testing.T) {
	_, candidate, former := scriptedGroup(t)
	former.sees.End += 5000
	own, answer := candidate.message(""), former.message("")
	c := &campaign{salvage: true, voters: []voter{{id: answer.ID, answer: &answer}}, group: Group{Members: []Member{{ID: own.ID}}}}
	if newest := c.newest(candidate.Machine, &own); newest != &own {
		t.Errorf("the newest data end at %d", newest.Data.Start)
	}
}
