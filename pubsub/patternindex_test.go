package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/base/glob"
	"kvorum/internal/seed"
)

// validate checks I1 and the links below a node, and returns the number of patterns there.
func (n *node) validate(t *testing.T) (patterns int) {
	if n.parent != nil && len(n.patterns) == 0 && len(n.children) < 2 {
		t.Fatalf("the node %q is needless", n.label)
	}
	for i, p := range n.patterns {
		if p.filed != n || p.filedAt != i {
			t.Fatalf("%q does not know its place", p.name)
		}
	}
	for _, child := range n.children {
		if child.parent != n || n.child(child.label[0]) != child {
			t.Fatalf("the child %q of %q is not linked", child.label, n.label)
		}
		patterns += child.validate(t)
	}
	return patterns + len(n.patterns)
}

// TestIndexEqualsScan: whatever patterns come and go, the index finds the same ones as trying all, once each and in the same order.
func TestIndexEqualsScan(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	long := strings.Repeat("a", literalMax-1)
	text := func(parts ...string) (b []byte) {
		for range r.IntN(6) {
			b = append(b, parts[r.IntN(len(parts))]...)
		}
		return b
	}
	var bus Bus
	s, matches := NewSubscriber(&client{}, loops(1)[0], 2), 0
	for step := range 20_000 {
		growing := step/500%2 == 0
		if count := s.Count(Pattern); count > 0 && (r.IntN(4) == 0) == growing {
			bus.Unsubscribe(s, Pattern, []byte(s.Name(Pattern, r.IntN(count))))
		} else {
			bus.Subscribe(s, Pattern, text("a", "b", "ab", "ba", long, "*", "*", "?", "[", "]", "[ab]", "^", "-", `\`))
		}
		channel := text("a", "a", "b", "b", long, "*", "]", `\`)
		want := slices.DeleteFunc(slices.Clone(bus.list), func(p *topic) bool { return !glob.Match(p.glob, channel) })
		if got := bus.patterns.matching(bus.list, channel); !slices.Equal(got, want) {
			t.Fatalf("step %d: %q matches %d patterns, not %d, or in another order", step, channel, len(got), len(want))
		}
		matches += len(want)
		if filed := bus.patterns.prefixes.validate(t) + bus.patterns.infixes.validate(t); filed != len(bus.list) {
			t.Fatalf("step %d: %d of %d patterns are filed", step, filed, len(bus.list))
		}
	}
	if matches < 10_000 {
		t.Errorf("only %d matches", matches)
	}
}

// TestSimilarPatternsAreFiledApart: a literal that many patterns have in common does not make a message try them all.
func TestSimilarPatternsAreFiledApart(t *testing.T) {
	for _, format := range []string{"room:%d:*", "*:%d", "*:%d:*", "__keyspace@*__:user:%d", "user:%d:*:events"} {
		var bus Bus
		s := NewSubscriber(&client{}, loops(1)[0], 2)
		for i := range 200 {
			bus.Subscribe(s, Pattern, fmt.Appendf(nil, format, i))
		}
		for _, p := range bus.list {
			if len(p.filed.patterns) != 1 {
				t.Fatalf("%q is one of %d patterns in its node", p.name, len(p.filed.patterns))
			}
		}
	}
}
