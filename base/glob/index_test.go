package glob

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/seed"
)

// validate checks I1 and the links below a node, and returns the number of entries there.
func (n *node[V]) validate(t *testing.T) (entries int) {
	if n.parent != nil && len(n.entries) == 0 && len(n.children) < 2 {
		t.Fatalf("the node %q is needless", n.label)
	}
	for i, e := range n.entries {
		if e.node != n || e.at != i {
			t.Fatalf("%q does not know its place", e.pattern)
		}
	}
	for _, child := range n.children {
		if child.parent != n || n.child(child.label[0]) != child {
			t.Fatalf("the child %q of %q is not linked", child.label, n.label)
		}
		entries += child.validate(t)
	}
	return entries + len(n.entries)
}

// Whatever patterns come and go, the index finds the same ones as trying all, once each.
func TestIndexEqualsScan(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	long := strings.Repeat("a", literalMax-1)
	text := func(parts ...string) (b []byte) {
		for range r.IntN(6) {
			b = append(b, parts[r.IntN(len(parts))]...)
		}
		return b
	}
	var index Index[int]
	var model []*Entry[int]
	matches := 0
	for step := range 10_000 {
		growing := step/500%2 == 0
		if len(model) > 0 && (r.IntN(4) == 0) == growing {
			i := r.IntN(len(model))
			model[i].Remove()
			model = slices.Delete(model, i, i+1)
		} else {
			model = append(model, index.Add(text("a", "b", "ab", "ba", long, "*", "*", "?", "[", "]", "[ab]", "^", "-", `\`), step))
		}
		s := text("a", "a", "b", "b", long, "*", "]", `\`)
		var want []int
		for _, e := range model {
			if Match(e.pattern, s) {
				want = append(want, e.value)
			}
		}
		got := index.AppendMatches(nil, s)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("step %d: %q matches the patterns of the steps %d, not %d", step, s, got, want)
		}
		matches += len(want)
		if filed := index.prefixes.validate(t) + index.infixes.validate(t); filed != len(model) {
			t.Fatalf("step %d: %d of %d patterns are filed", step, filed, len(model))
		}
	}
	if matches < 10_000 {
		t.Errorf("only %d matches", matches)
	}
}

// A literal that many patterns have in common does not make a lookup try them all.
func TestSimilarPatternsAreFiledApart(t *testing.T) {
	for _, format := range []string{"room:%d:*", "*:%d", "*:%d:*", "__keyspace@*__:user:%d", "user:%d:*:events"} {
		var index Index[int]
		for i := range 200 {
			if e := index.Add(fmt.Appendf(nil, format, i), i); len(e.node.entries) != 1 {
				t.Fatalf("%q is one of %d patterns in its node", e.pattern, len(e.node.entries))
			}
		}
	}
}
