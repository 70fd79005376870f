package repl_test

import (
	"slices"
	"strings"
	"testing"

	"kvorum/base/lineage"
	"kvorum/rules/repl"
)

// Server b is configured as a replica of a, and has been the master of a and c since a failover.
const atA, atB, atC = "10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"

type (
	fact  func(*repl.Start)
	trait func(*repl.Answer)
)

func startOfB(facts ...fact) *repl.Start {
	stream := lineage.Position{ID: masterID, Offset: 500}
	s := &repl.Start{
		Configured: atA, Role: &repl.RememberedRole{Configured: atA}, Runs: []string{"first", "second"},
		Position: stream, Stream: stream, Replicas: []string{atA, atC}, Address: atB, Files: repl.FilesOwn,
	}
	for _, f := range facts {
		f(s)
	}
	return s
}

func hasMoved(s *repl.Start)   { s.Vacated = []string{atB} }
func isEmpty(s *repl.Start)    { s.Empty = true }
func wasStopped(s *repl.Start) { s.Stopped = true }
func isRunning(s *repl.Start)  { s.Running = true }
func wasWritten(s *repl.Start) { s.Written = true }
func isRestored(s *repl.Start) { s.Files = repl.FilesRestored }
func isPlain(s *repl.Start)    { s.Configured, s.Role = "", nil }
func isDemoted(s *repl.Start) {
	s.Configured, s.Role, s.Replicas = "", &repl.RememberedRole{Master: atA}, nil
}

func answer(address string, traits ...trait) repl.Answer {
	a := repl.Answer{Address: address, Position: lineage.Position{ID: masterID, Offset: 600}}
	for _, t := range traits {
		t(&a)
	}
	return a
}

func follows(master string) trait { return func(a *repl.Answer) { a.Master = master } }
func ran(runs ...string) trait    { return func(a *repl.Answer) { a.Runs = runs } }
func promotedAt(offset int64) trait {
	return func(a *repl.Answer) {
		a.Position = lineage.Position{ID: otherID, Offset: 900, Former: []lineage.Span{span(masterID, offset)}}
	}
}
func ahead(a *repl.Answer)     { a.Position.Offset++ }
func linked(a *repl.Answer)    { a.Linked = true }
func monitored(a *repl.Answer) { a.Sentinels = true }
func unrelated(a *repl.Answer) { a.Position.ID = strings.Repeat("c", repl.IDLen) }
func stranded(a *repl.Answer)  { a.Master, a.MasterIsElsewhere, a.Revertible = atB, true, true }

func TestStartDecides(t *testing.T) {
	stays := repl.Decision{Verdict: repl.Remembered, Recovers: true}
	staysReplica := repl.Decision{Verdict: repl.Remembered, Master: atA, Recovers: true}
	plain := repl.Decision{Recovers: true}
	resigns := repl.Decision{Verdict: repl.Moved, Master: atA, Witness: atA, Resigns: true, Recovers: true}
	forgets := repl.Decision{Verdict: repl.Unconfirmed, Recovers: true}
	isolated := repl.Decision{Verdict: repl.Copied, Witness: atB, Isolated: true}
	yieldsTo := func(witness string) repl.Decision {
		return repl.Decision{Verdict: repl.Succeeded, Master: atA, Witness: witness, Recovers: true}
	}
	says := func(answers ...repl.Answer) []repl.Answer { return answers }

	for _, c := range []struct {
		name    string
		start   *repl.Start
		answers []repl.Answer
		want    repl.Decision
	}{
		{"no remembered role", startOfB(isPlain), nil, plain},
		{"restored files", startOfB(isPlain, isRestored), nil, repl.Decision{}},
		{"a lost nodes.conf", startOfB(isPlain, func(s *repl.Start) { s.NewNode = true }), nil, repl.Decision{}},
		{"a changed replicaof", startOfB(func(s *repl.Start) { s.Configured = atC }), nil, repl.Decision{Verdict: repl.Reconfigured, Master: atC, Resigns: true, Recovers: true}},
		{"a placeholder", startOfB(func(s *repl.Start) { s.Placeholder = true }), nil, repl.Decision{Verdict: repl.Managed, Master: atA, Recovers: true}},
		{"a group file", startOfB(isDemoted, func(s *repl.Start) { s.Grouped = true }), nil, plain},

		{"silent peers", startOfB(wasStopped, hasMoved), nil, stays},
		{"the configured master was promoted", startOfB(), says(answer(atA, promotedAt(500))), yieldsTo(atA)},
		{"another replica was promoted", startOfB(), says(answer(atC, promotedAt(500))), yieldsTo(atC)},
		{"a replica follows the successor", startOfB(), says(answer(atC, promotedAt(500), follows("x:1"), linked)), yieldsTo(atC)},
		{"the successor is gone", startOfB(), says(answer(atC, promotedAt(500), follows("x:1"))), stays},
		{"a replica was detached earlier", startOfB(), says(answer(atA, promotedAt(400))), stays},
		{"a replica was detached meanwhile", startOfB(), says(answer(atA, follows(atB)), answer(atC, promotedAt(500))), stays},
		{"Sentinels failed over during a partition", startOfB(), says(answer(atC, promotedAt(400), monitored)), yieldsTo(atC)},
		{"Sentinels are failing over", startOfB(hasMoved), says(answer(atA, stranded), answer(atC, promotedAt(500), monitored)), yieldsTo(atC)},
		{"an unrelated master", startOfB(), says(answer(atA, unrelated, monitored)), stays},
		{"a late successor", startOfB(isRunning), says(answer(atA, promotedAt(500))), yieldsTo(atA)},
		{"a successor after a client's write", startOfB(isRunning, wasWritten), says(answer(atA, promotedAt(500))), stays},

		{"moved", startOfB(hasMoved), says(answer(atA, stranded)), resigns},
		{"moved, with a record of 0.2.0", startOfB(func(s *repl.Start) { s.Address = "" }), says(answer(atA, stranded)), resigns},
		{"moved, and written since", startOfB(isRunning, wasWritten), says(answer(atA, stranded)), resigns},
		{"crashed and moved, and a third server has most", startOfB(hasMoved), says(answer(atA, stranded), answer(atC, stranded, ahead)), stays},
		{"that server follows the configured master", startOfB(hasMoved), says(answer(atA, stranded), answer(atC, follows(atA), ahead)), resigns},
		{"moved and restored", startOfB(hasMoved, isRestored), says(answer(atA, stranded)), repl.Decision{Verdict: repl.Remembered}},
		{"the old address may still work", startOfB(hasMoved), says(answer(atA, stranded, linked)), stays},
		{"address translation", startOfB(hasMoved), says(answer(atA, stranded, follows("1.1.1.1:1"))), stays},
		{"the other would stay a replica", startOfB(hasMoved), says(answer(atA, stranded, func(a *repl.Answer) { a.Revertible = false })), stays},

		{"a replica with data", startOfB(isDemoted, wasStopped), nil, staysReplica},
		{"an empty replica after a crash", startOfB(isDemoted, isEmpty), nil, staysReplica},
		{"an empty replica whose master runs", startOfB(isDemoted, isEmpty, wasStopped), says(answer(atA)), staysReplica},
		{"an empty replica alone", startOfB(isDemoted, isEmpty, wasStopped), nil, forgets},
		{"an empty replica and a new server", startOfB(isDemoted, isEmpty, wasStopped), says(answer(atA, unrelated)), forgets},
		{"an empty replica of its replica", startOfB(isDemoted, isEmpty, wasStopped), says(answer(atA, follows(atB))), forgets},
		{"its master answers late", startOfB(isDemoted, isEmpty, wasStopped, isRunning, wasWritten), says(answer(atA)), staysReplica},
		{"a new server answers late", startOfB(isDemoted, isEmpty, wasStopped, isRunning), says(answer(atA, unrelated)), forgets},
		{"an empty master after a crash", startOfB(isEmpty), nil, stays},
		{"an empty master whose replica runs", startOfB(isEmpty, wasStopped), says(answer(atC, follows(atB))), stays},
		{"an empty master alone", startOfB(isEmpty, wasStopped), nil, repl.Decision{Verdict: repl.Unconfirmed, Master: atA, Resigns: true, Recovers: true}},

		{"a copy", startOfB(hasMoved), says(answer(atB, ran("second"))), repl.Decision{Verdict: repl.Copied, Master: atA, Witness: atB}},
		{"a copy from before a restart", startOfB(isPlain, hasMoved), says(answer(atB, ran("second", "third"))), repl.Decision{Verdict: repl.Copied, Witness: atB}},
		{"the original is shutting down", startOfB(hasMoved), says(answer(atB, ran("second"), func(a *repl.Answer) { a.Stopping = true })), stays},
		{"swapped with an earlier copy", startOfB(hasMoved), says(answer(atB, ran("first", "other"))), stays},
		{"a replica was seeded from this directory", startOfB(), says(answer(atC, ran("second", "other"), follows(atB))), stays},
		{"a copied node", startOfB(isPlain, hasMoved, func(s *repl.Start) { s.Node = "n" }), says(answer(atB, func(a *repl.Answer) { a.Node = "n" })), isolated},
		{"a copied member", startOfB(isPlain, hasMoved, func(s *repl.Start) { s.Member = "m" }), says(answer(atB, func(a *repl.Answer) { a.Member = "m" })), isolated},
		{"swapped nodes", startOfB(isPlain, hasMoved, func(s *repl.Start) { s.Node = "n" }), says(answer(atB, func(a *repl.Answer) { a.Node = "o" })), plain},
	} {
		if have := c.start.Decide(c.answers); have != c.want {
			t.Errorf("%s:\nhave %+v\nwant %+v", c.name, have, c.want)
		}
		for _, a := range c.answers {
			if !slices.Contains(c.start.Questions(), a.Address) {
				t.Errorf("%s: %s is not asked", c.name, a.Address)
			}
		}
	}
}

func TestOrdinaryRestartAsksNobody(t *testing.T) {
	for _, s := range []*repl.Start{startOfB(isPlain), startOfB(isDemoted, wasStopped)} {
		if addresses := s.Questions(); len(addresses) > 0 {
			t.Errorf("%+v asks %v", s, addresses)
		}
	}
}
