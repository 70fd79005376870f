package acked

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvorum/internal/seed"
)

// parse reads writes such as "a+ b? c-": acknowledged, unknown, refused.
func parse(writes string) (h History[string]) {
	outcomes := map[byte]Outcome{'+': Acknowledged, '?': Unknown, '-': Refused}
	for _, word := range strings.Fields(writes) {
		h.Record(word[:1], outcomes[word[1]])
	}
	return h
}

func describe[V comparable](findings Findings[V]) string {
	var words []string
	for _, f := range findings {
		words = append(words, fmt.Sprintf("%v@%d %s", f.Value, f.Index, f.Kind))
	}
	return strings.Join(words, ", ")
}

func TestEachViolationIsFound(t *testing.T) {
	for _, row := range []struct{ writes, found, want string }{
		{"", "", ""},
		{"a+ b+", "a b", ""},
		{"a+ b? c? d-", "a c", ""},
		{"a+ b+ c+", "b", "a@0 lost, c@2 lost"},
		{"a+ b?", "a a a b b", "a@0 doubled, b@1 doubled"},
		{"a+ b+", "a a", "a@0 doubled, b@1 lost"},
		{"a+ b+", "a b a", "a@0 doubled"},
		{"a+ b+ c+", "b c a", "a@0 out of order"},
		{"a+ b+ c+", "c a b", "a@0 out of order, b@1 out of order"},
		{"a? b+", "b a", "a@0 out of order"},
		{"a-", "a", "a@0 present but refused"},
		{"a-", "a a", "a@0 doubled, a@0 present but refused"},
		{"a+", "x a", "x@-1 present but never sent"},

		// Retries.
		{"a- a+", "a", ""},
		{"a? a-", "a", ""},
		{"a? a-", "", ""},
		{"a- a-", "a", "a@0 present but refused"},
		{"a? a+", "", "a@1 lost"},
		{"a? a+", "a a", "a@1 doubled"},
	} {
		h, found := parse(row.writes), strings.Fields(row.found)
		inList := h.CheckList(found)
		if have := describe(inList); have != row.want {
			t.Errorf("%q in the list %q: have %q, want %q", row.writes, row.found, have, row.want)
		}
		want := describe(inList.Except(func(f Finding[string]) bool { return f.Kind == OutOfOrder }))
		if have := describe(h.CheckSet(found)); have != want {
			t.Errorf("%q in the set %q: have %q, want %q", row.writes, row.found, have, want)
		}
	}
}

func TestFiltersLeaveTheFindingsAlone(t *testing.T) {
	findings := parse("a+ b+ c+").CheckSet([]string{"b", "b"})
	if have := describe(findings.Only(Lost)); have != "a@0 lost, c@2 lost" {
		t.Errorf("only the losses: %s", have)
	}
	if !findings.Has(Doubled, "b") || findings.Has(Lost, "b") || findings.Has(Doubled, "a") {
		t.Errorf("Has disagrees with %s", describe(findings))
	}
}

func TestErrorShowsTheFirstAndLastFindings(t *testing.T) {
	var h History[int]
	for n := range 13 {
		h = append(h, Write[int]{Value: n, Outcome: Acknowledged, Answered: time.Unix(int64(n), 0).UTC()})
	}
	err := h.CheckSet([]int{99}).Err()
	lines := strings.Split(err.Error(), "\n")
	if len(lines) != 11 || !errors.Is(err, Lost) || errors.Is(err, Doubled) {
		t.Fatal(err)
	}
	want := []string{"write 0, acknowledged at 00:00:00.000 UTC, is lost", "(4 more)", "write 99 is present but never sent"}
	if have := []string{lines[0], lines[5], lines[10]}; !slices.Equal(have, want) {
		t.Errorf("have %q, want %q", have, want)
	}
	if err := h[:1].CheckSet([]int{0}).Err(); err != nil {
		t.Errorf("without findings: %v", err)
	}
}

// correctRun returns the history and the list of a correct server, which executes half of the writes of unknown outcome.
func correctRun(r *rand.Rand) (h History[int], list []int) {
	for value := range 50 {
		for r.IntN(5) == 0 { // an attempt that has not arrived
			h.Record(value, []Outcome{Refused, Unknown}[r.IntN(2)])
		}
		outcome := Outcome(r.IntN(3))
		h.Record(value, outcome)
		if outcome == Acknowledged || outcome == Unknown && r.IntN(2) == 0 {
			list = append(list, value)
		}
	}
	return h, list
}

// A correct run has no findings. After one random change of its list, exactly that change is found.
func TestRandomViolationIsTheOnlyFinding(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	for range 500 {
		h, list := correctRun(r)
		h.Record(50, Acknowledged)
		h.Record(51, Acknowledged)
		h.Record(52, Refused)
		list = append(list, 50, 51)
		if err := h.CheckList(list).Err(); err != nil {
			t.Fatalf("a correct run: %v", err)
		}

		at, anywhere := r.IntN(len(list)-1), r.IntN(len(list))
		value := list[at]
		without := slices.Delete(slices.Clone(list), at, at+1)
		want := func(kind Kind, value int, changed []int) {
			t.Helper()
			if findings := h.CheckList(changed); len(findings) != 1 || !findings.Has(kind, value) {
				t.Fatalf("%v: have %q, want %d %s", changed, describe(findings), value, kind)
			}
		}
		if slices.ContainsFunc(h, func(w Write[int]) bool { return w.Value == value && w.Outcome == Acknowledged }) {
			want(Lost, value, without)
		} else if err := h.CheckList(without).Err(); err != nil {
			t.Fatalf("without a write of unknown outcome: %v", err)
		}
		want(Doubled, value, slices.Insert(slices.Clone(list), max(at, anywhere), value))
		want(OutOfOrder, value, slices.Insert(slices.Clone(without), max(at+1, anywhere), value))
		want(PresentButRefused, 52, append(slices.Clone(list), 52))
		want(NeverSent, -7, slices.Insert(slices.Clone(list), anywhere, -7))
	}
}

func TestCounterKeepsItsBounds(t *testing.T) {
	// Steps: s sends, aN acknowledges, cN checks, =N settles. Only the last step may fail.
	for steps, want := range map[string]error{
		"c0 s a1 s a2 c2": nil,
		"s c0 c1":         nil,
		"s s a1 s a3":     nil, // the first increment is executed late
		"s s s a3":        nil,
		"s s =1 s a2":     nil,
		"s a0":            Lost,
		"s a1 s a1":       Lost,
		"s a1 c0":         Lost,
		"s =1 c0":         Lost,
		"c1":              Doubled,
		"s a2":            Doubled,
		"s a1 s c3":       Doubled,
		"s s =1 s a3":     Doubled,
	} {
		var c Counter
		var err error
		for _, step := range strings.Fields(steps) {
			if err != nil {
				t.Fatalf("%s: before %s: %v", steps, step, err)
			}
			switch n := int64(step[len(step)-1] - '0'); step[0] {
			case 's':
				c.Send()
			case 'a':
				err = c.Acknowledge(n)
			case 'c':
				err = c.Check(n)
			case '=':
				c.Settle(n)
			}
		}
		if !errors.Is(err, want) {
			t.Errorf("%s: have %v, want %v", steps, err, want)
		}
	}
}

func TestCounterContinuesFromAWrongReply(t *testing.T) {
	for _, wrong := range []int64{2, 9} {
		var c Counter
		c.Settle(5)
		c.Send()
		first := c.Acknowledge(wrong)
		c.Send()
		if second := c.Acknowledge(wrong + 1); first == nil || second != nil || c.Value() != wrong+1 {
			t.Errorf("%d after 5: %v, then %v, and the value is %d", wrong, first, second, c.Value())
		}
	}
}

// A correct server executes increments whose reply is missing at once, later or never.
func TestCounterAcceptsACorrectServer(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	var c Counter
	var value, delayed int64
	for range 5000 {
		c.Send()
		if !c.InDoubt() {
			t.Fatal("an increment without a reply is not in doubt")
		}
		var err error
		switch r.IntN(4) {
		case 0:
			delayed++
		case 1:
			value += delayed + 1
			delayed = 0
		case 2:
			value++
			err = c.Acknowledge(value)
		case 3:
			delayed = 0
			c.Settle(value)
			if c.InDoubt() {
				t.Fatal("a settled counter is in doubt")
			}
		}
		if err := errors.Join(err, c.Check(value)); err != nil {
			t.Fatal(err)
		}
	}
}
