package slotmove

import (
	"slices"
	"testing"

	"kvorum/base/slot"
)

func TestLedgerFollowsMovesAndOperators(t *testing.T) {
	span := func(first, last int) []slot.Range { return []slot.Range{{First: first, Last: last}} }
	var l Ledger
	l.Take("in", Set(span(10, 19)))
	l.Grants = []Grant{{Name: "done", Slots: span(10, 11)}, {Name: "failed", Slots: span(12, 12)}, {Name: "open", Slots: span(13, 13)}}
	l.Follow(&Standing{Own: *Set(span(12, 18))}, []string{"open"}, new(Slots)) // an operator has taken slot 19 away
	if l = ParseLedger(l.Text()); len(l.Grants) != 1 || !slices.Equal(l.Gone, span(10, 11)) || !slices.Equal(l.Taken, span(12, 18)) {
		t.Fatalf("the ledger is %s", l.Text())
	}
	l.Take("back", Set(span(11, 11)))
	if !slices.Equal(l.Gone, span(10, 10)) || !slices.Equal(l.Spent, l.Gone) || !slices.Equal(l.Taken, span(11, 18)) {
		t.Fatalf("the ledger is %s", l.Text())
	}
	for _, text := range []string{`{"gone":[{"First":0,"Last":99999}]}`, `{"coming":{"a":[{"First":-1,"Last":0}]}}`} {
		if damaged := ParseLedger(text); damaged.Text() != "" {
			t.Errorf("slots that do not exist are accepted: %s", damaged.Text())
		}
	}
}
