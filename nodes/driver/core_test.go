package driver

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvorum/rules/machine"
)

// out is an output of the machine of these tests: its actions and events are texts.
type out = machine.Output[string]

// puppet is a machine whose outputs the test writes.
type puppet struct {
	outs     []out
	state    uint64
	deadline int64
}

func (p *puppet) Step(int64, machine.Nothing, any) {}
func (p *puppet) Tick(int64, machine.Nothing)      {}
func (p *puppet) Deadline() int64                  { return p.deadline }
func (p *puppet) Version() uint64                  { return p.state }
func (p *puppet) Take() (outs []out) {
	outs, p.outs = p.outs, nil
	return outs
}

// diary is a World that writes down what it is told to do.
type diary struct {
	m       *puppet
	entries []string
}

func (d *diary) View() machine.Nothing { return machine.Nothing{} }
func (d *diary) Do(a string)           { d.entries = append(d.entries, a) }
func (d *diary) Write()                { d.Do(fmt.Sprint("write ", d.m.state)) }
func (d *diary) Sync()                 { d.Do("sync") }
func (d *diary) Hasten()               { d.Do("hasten") }

// expect compares what has been done since the last call.
func (d *diary) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(d.entries, want) {
		t.Fatalf("done:\n  %s\nwant:\n  %s", strings.Join(d.entries, "\n  "), strings.Join(want, "\n  "))
	}
	d.entries = nil
}

func start(writesSync bool) (*Core[machine.Nothing, any, string], *puppet, *diary) {
	m := &puppet{}
	w := &diary{m: m}
	return New[machine.Nothing, any](m, w, writesSync), m, w
}

// linkDown is an event that ends a link.
type linkDown machine.LinkID

func (l linkDown) EndedLink() machine.LinkID { return machine.LinkID(l) }

// A vote must not leave before it is on disk, and nothing may overtake it on its link. A write that is under way when
// the vote is made has an older state, so the next one counts.
func TestVoteLeavesAfterItIsOnDisk(t *testing.T) {
	const writesSync = true
	c, m, w := start(writesSync)
	step := func(state uint64, outs ...out) {
		m.state, m.outs = state, outs
		c.Step(1, nil)
	}
	vote := func(link machine.LinkID, word string) out { return out{Link: link, Do: word, After: machine.Synced} }
	ping := func(link machine.LinkID) out { return out{Link: link, Do: fmt.Sprint("ping ", link)} }

	step(1, ping(1))
	w.expect(t, "ping 1", "write 1")
	step(2, vote(1, "A"), ping(1), ping(2), vote(3, "B"), out{Do: "log"})
	w.expect(t, "ping 2", "log")
	c.Written(2, nil)
	w.expect(t, "write 2")
	step(2, vote(4, "C"))
	step(3, vote(1, "D"), ping(4))
	w.expect(t)
	c.Step(3, linkDown(3))
	c.Written(3, nil)
	w.expect(t, "A", "ping 1", "C", "ping 4", "write 3")
	c.Written(4, nil)
	w.expect(t, "D")
	step(3, vote(5, "E"))
	w.expect(t, "E")
	step(4, vote(5, "F"), out{Link: 5, Do: "hang up", Ends: true})
	w.expect(t, "hang up", "write 4")
	c.Written(5, nil)
	w.expect(t)
}

// Without a sync at each write, an output waits for as much as it needs.
func TestOutputsWaitForTheirLevel(t *testing.T) {
	c, m, w := start(false)
	m.state, m.outs = 1, []out{{Link: 1, Do: "A", After: machine.Written}, {Link: 2, Do: "B", After: machine.Synced}}
	c.Step(1, nil)
	w.expect(t, "write 1")
	c.Written(1, nil)
	w.expect(t, "A", "sync")
	m.state = 2
	c.Step(1, nil)
	w.expect(t, "write 2") // during the sync
	c.Synced(1, nil)
	w.expect(t, "B")
	c.Written(10, nil)
	w.expect(t) // nobody needs the second state on disk yet
	c.Tick(10 + syncMs)
	w.expect(t, "sync")
}

// Changes that come before the World reads the state are saved by the write that has begun.
func TestOneWriteSavesAllChangesSoFar(t *testing.T) {
	c, m, w := start(false)
	m.state = 1
	c.Step(1, nil)
	m.state, m.outs = 2, []out{{Link: 1, Do: "A", After: machine.Written}}
	c.Step(2, nil)
	w.expect(t, "write 1")
	c.StateTaken()
	m.state = 3
	c.Step(3, nil)
	c.Written(4, nil)
	w.expect(t, "A", "write 3")
}

// After a sealed state an output that needs no state on disk waits, too, until the sealed one is there.
func TestNothingLeavesBeforeASealedState(t *testing.T) {
	c, m, w := start(false)
	ping := func(link machine.LinkID) { m.outs = append(m.outs, out{Link: link, Do: fmt.Sprint("ping ", link)}) }
	m.state, m.outs = 1, []out{{Do: "log", Seals: true}}
	ping(1)
	c.Step(1, nil)
	w.expect(t, "log", "write 1")
	c.Written(1, nil)
	w.expect(t, "sync")
	c.Synced(1, errors.New("disk full"))
	m.state = 2
	ping(2)
	c.Step(2, nil)
	w.expect(t, "write 2")
	c.Written(2, nil)
	w.expect(t, "sync")
	c.Synced(2, nil)
	w.expect(t, "ping 1", "ping 2")
}

func TestFailedWriteIsTriedAgain(t *testing.T) {
	const writesSync = true
	c, m, w := start(writesSync)
	failure := errors.New("disk full")
	var answers []error
	done := func(err error) { answers = append(answers, err) }
	c.Change(1, func() { m.state, m.outs = 1, []out{{Link: 1, Do: "vote", After: machine.Synced}} }, done)
	w.expect(t, "write 1")
	c.Written(10, failure)
	w.expect(t)
	if !slices.Equal(answers, []error{failure}) {
		t.Fatalf("answers %v", answers)
	}
	c.Tick(10 + retryMs - 1)
	w.expect(t)
	c.Tick(10 + retryMs)
	w.expect(t, "write 1")
	c.Written(2000, failure)
	answers = nil
	c.Change(2001, func() {}, done) // somebody waits: now is better than later
	w.expect(t, "write 1")
	c.Written(2002, nil)
	w.expect(t, "vote")
	c.Change(2003, func() {}, done)
	w.expect(t)
	if !slices.Equal(answers, []error{nil, nil}) {
		t.Fatalf("answers %v", answers)
	}
}

// The World learns when the machine wants to be called earlier than it said after the last Tick.
func TestEarlierTickIsAnnounced(t *testing.T) {
	c, m, w := start(false)
	m.deadline = 100
	c.Tick(1)
	w.expect(t)
	m.deadline = 50
	c.Step(2, nil)
	w.expect(t, "hasten")
	m.deadline = 200
	c.Step(3, nil)
	if c.Deadline() != 50 {
		t.Errorf("due at %d, want 50", c.Deadline())
	}
	w.expect(t)
}

func TestWritesAreDeferredOnlyWhileNobodyWaits(t *testing.T) {
	c, m, w := start(true)
	c.DeferWrites(100)
	for _, urge := range []func(){
		func() { c.AwaitWritten(1, func(error) {}) },
		func() { c.Change(1, func() { m.outs = []out{{Do: "vote", Link: 1, After: machine.Synced}} }, nil) },
		func() { c.Tick(100) },
	} {
		m.state++
		c.Tick(1)
		w.expect(t)
		urge()
		w.expect(t, fmt.Sprint("write ", m.state))
		c.Written(1, nil)
		w.entries = nil
	}
}
