package pubsub

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"kvorum/base/glob"
)

// A message goes to each pattern that matches its channel, and trying thousands of patterns would cost far more than the message. So each
// pattern is filed in a radix tree under one of its literals, and only tried on channels that contain this literal:
//
//	room:7:*   prefixes: "room:" ─ "7:"     walked once, from the beginning of the channel
//	*:7:*      infixes:  ":" ─ "7:"         walked from each byte of the channel
//	*          the root of prefixes         always tried
//
// A new pattern takes the literal under which the fewest others are filed, so that a common prefix does not put all of them in one node.
//
// I1: a node other than a root has patterns, or at least two children. The labels of its children begin with different bytes.
//
// Cost of a lookup: at most literalMax steps, for each byte of the channel if there are infixes; and a match for each pattern on the way.

const (
	literalMax = 64 // bytes of a literal that count
	scanMax    = 4  // up to so many patterns, trying all is faster than the lookup
)

// patternIndex finds the patterns that match a channel. Guarded by Bus.mu.
type patternIndex struct {
	prefixes, infixes node
	lookups           uint64
	found             []*topic // memory for the result of matching
}

// node is a node of a radix tree. Its literal is the labels on the way from the root.
type node struct {
	label    string
	parent   *node
	children []*node
	firsts   []byte   // the first byte of each child's label
	patterns []*topic // a pattern stands at topic.filedAt
	triedIn  uint64   // patternIndex.lookups when the patterns were last tried: a channel may contain the literal many times
}

// add files a pattern.
func (x *patternIndex) add(t *topic) {
	root, best, fewest := &x.prefixes, "", 0
	glob.Literals(t.glob, func(from, to int) {
		tree, literal := &x.infixes, t.name[from:min(to, from+literalMax)]
		if from == 0 {
			tree = &x.prefixes
		}
		if others := tree.count(literal); best == "" || others < fewest {
			root, best, fewest = tree, literal, others
		}
	})
	n := root.insert(best)
	t.filed, t.filedAt = n, len(n.patterns)
	n.patterns = append(n.patterns, t)
}

// remove undoes add.
func (x *patternIndex) remove(t *topic) {
	n := t.filed
	last := len(n.patterns) - 1
	n.patterns[last].filedAt = t.filedAt
	n.patterns[t.filedAt], n.patterns[last] = n.patterns[last], nil
	n.patterns = n.patterns[:last]
	n.prune()
}

// matching returns those of all patterns that match a channel, in their order. The caller clears the result, and is done with it before
// the next call.
func (x *patternIndex) matching(all []*topic, channel []byte) []*topic {
	x.found = x.found[:0]
	if len(all) <= scanMax {
		x.try(all, channel)
		return x.found
	}
	x.lookups++
	x.try(x.prefixes.patterns, channel)
	x.walk(&x.prefixes, channel, channel)
	for i := 0; i < len(channel) && len(x.infixes.children) > 0; i++ {
		x.walk(&x.infixes, channel[i:], channel)
	}
	slices.SortFunc(x.found, func(a, b *topic) int { return cmp.Compare(a.at, b.at) })
	return x.found
}

// walk tries the patterns below n whose literal is a prefix of text, which is an end of the channel.
func (x *patternIndex) walk(n *node, text, channel []byte) {
	for len(text) > 0 {
		n = n.child(text[0])
		if n == nil || len(text) < len(n.label) || string(text[:len(n.label)]) != n.label {
			return
		}
		text = text[len(n.label):]
		if n.triedIn != x.lookups {
			n.triedIn = x.lookups
			x.try(n.patterns, channel)
		}
	}
}

func (x *patternIndex) try(patterns []*topic, channel []byte) {
	for _, t := range patterns {
		if glob.Match(t.glob, channel) {
			x.found = append(x.found, t)
		}
	}
}

// child returns the child whose label begins with a byte, or nil.
func (n *node) child(first byte) *node {
	if i := bytes.IndexByte(n.firsts, first); i >= 0 {
		return n.children[i]
	}
	return nil
}

// count returns how many patterns are filed under a literal below n.
func (n *node) count(literal string) int {
	for literal != "" {
		n = n.child(literal[0])
		if n == nil || !strings.HasPrefix(literal, n.label) {
			return 0
		}
		literal = literal[len(n.label):]
	}
	return len(n.patterns)
}

// insert returns the node of a literal below n, a new one if there is none.
func (n *node) insert(literal string) *node {
	for literal != "" {
		next := n.child(literal[0])
		if next == nil {
			next = &node{label: strings.Clone(literal)} // the node may outlive the pattern, which may be long
			n.attach(next)
		}
		common := 1
		for common < min(len(literal), len(next.label)) && literal[common] == next.label[common] {
			common++
		}
		if common < len(next.label) {
			next = next.split(common)
		}
		n, literal = next, literal[common:]
	}
	return n
}

// split gives the first bytes of the label to a new parent, and returns that.
func (n *node) split(size int) *node {
	above := &node{label: n.label[:size]}
	n.parent.attach(above)
	n.label = n.label[size:]
	above.attach(n)
	return above
}

// attach adds a child, in the place of one whose label begins with the same byte.
func (n *node) attach(child *node) {
	child.parent = n
	if i := bytes.IndexByte(n.firsts, child.label[0]); i >= 0 {
		n.children[i] = child
		return
	}
	n.children, n.firsts = append(n.children, child), append(n.firsts, child.label[0])
}

// prune restores I1 after n has lost a pattern or a child.
func (n *node) prune() {
	if len(n.patterns) > 0 {
		return
	}
	n.patterns = nil
	parent := n.parent
	if parent == nil || len(n.children) > 1 {
		return
	}
	if len(n.children) == 1 {
		only := n.children[0]
		only.label = n.label + only.label
		parent.attach(only)
		return
	}
	i := bytes.IndexByte(parent.firsts, n.label[0])
	parent.children, parent.firsts = slices.Delete(parent.children, i, i+1), slices.Delete(parent.firsts, i, i+1)
	parent.prune()
}
