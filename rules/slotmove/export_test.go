package slotmove

import (
	"testing"

	"kvorum/base/slot"
	"kvorum/rules/cluster/bus"
)

// A node hands no slots over while its data are frozen: a replica that takes its role then would serve these slots, too. The move
// goes on afterwards.
func TestFrozenNodesHandNothingOver(t *testing.T) {
	m, now, frozen := New(), int64(1), true
	grantedAt := int64(0)
	view := func() ServerView { return ServerView{JobsMax: 10, TimeoutMs: 1000, Frozen: frozen} }
	m.Change(now, view(), func() {
		m.Begin(bus.ID{1}, bus.ID{2}, Order{Slots: []slot.Range{{First: 0, Last: 9}}, Target: bus.ID{3}})
	})
	for ; now < 1000 && grantedAt == 0; now++ {
		frozen = now < 500
		m.Tick(now, view())
		for outs := m.Take(); len(outs) > 0; outs = m.Take() {
			for _, out := range append([]Output(nil), outs...) {
				var events []Event
				switch a := out.Do.(type) {
				case Dial:
					events = []Event{LinkUp{a.Link}}
				case Establish:
					events = []Event{Established{a.Link}}
				case Copy:
					events = []Event{Copied{a.Link, slot.Count}}
				case Follow:
					events = []Event{Followed{Link: a.Link}}
				case CheckOwner:
					events = []Event{OwnerChecked{Link: a.Link, Owned: true, Known: true}}
				case Ask:
					if a.Words[2] == "TAKE" {
						grantedAt = now
					} else {
						events = []Event{Sent{a.Link}, Answered{Link: a.Link, Text: "ACK"}}
					}
				}
				for _, e := range events {
					m.Step(now, view(), e)
				}
			}
		}
	}
	if grantedAt < 500 {
		t.Errorf("the slots are handed over at %d ms, and the data are frozen for 500 ms", grantedAt)
	}
}

// The target is near, and needs 300 ms for each round of changes.
func TestMoveWithoutProgressSaysWhyAndEnds(t *testing.T) {
	m, view := New(), ServerView{JobsMax: 10}
	m.Change(1, view, func() {
		m.Begin(bus.ID{1}, bus.ID{2}, Order{Slots: []slot.Range{{First: 0, Last: 9}}, Target: bus.ID{3}})
	})
	x, waiting := m.jobs[0].exported, ""
	for _, e := range []Event{LinkUp{x.link}, Established{x.link}, Copied{x.link, slot.Count}} {
		m.Step(1, view, e)
	}
	for x.stage == following && m.now < 2*stallMaxMs {
		waiting = x.Waiting
		m.Step(m.now, view, Followed{Link: x.link})
		m.Step(m.now, view, Sent{x.link})
		m.Step(m.now+300, view, Answered{Link: x.link, Text: "ACK"})
	}
	const what = "the target to catch up with the writes"
	if waiting != "Waiting for "+what || x.reason != "Timed out waiting for "+what {
		t.Errorf("the move says %q, and then %q", waiting, x.reason)
	}
}
