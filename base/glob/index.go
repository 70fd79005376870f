package glob

import (
	"bytes"
	"slices"
	"strings"
)

// Trying thousands of patterns on each string would cost far more than a Pub/Sub message does. So an Index files each pattern in a radix
// tree under one of its literals, and tries it only on strings that contain this literal:
//
//	room:7:*   prefixes: "room:" ─ "7:"     walked once, from the beginning of the string
//	*:7:*      infixes:  ":" ─ "7:"         walked from each byte of the string
//	*          the root of prefixes         always tried
//
// A new pattern takes the literal under which the fewest others are filed, so that a common prefix does not put all of them in one node.
//
// I1: a node other than a root has entries, or at least two children. The labels of its children begin with different bytes.

// literalMax is how many bytes of a literal count.
const literalMax = 64

// Index is a set of patterns, each with a value. The zero value is empty. Not safe for concurrent use, not even by lookups alone.
type Index[V any] struct {
	prefixes, infixes node[V]
	lookups           uint64
}

// Entry is a pattern in an Index.
type Entry[V any] struct {
	value   V
	pattern []byte
	known   int // bytes at the beginning of the pattern that need no comparison when the entry is reached
	node    *node[V]
	at      int // index in node.entries
}

// node is a node of a radix tree. Its literal is the labels on the way from the root.
type node[V any] struct {
	label    string
	parent   *node[V]
	children []*node[V]
	firsts   []byte // the first byte of each child's label
	entries  []*Entry[V]
	triedIn  uint64 // Index.lookups when the entries were last tried: a string may contain the literal many times
}

// Add adds a pattern, whose bytes must not change until Remove.
func (x *Index[V]) Add(pattern []byte, value V) *Entry[V] {
	root, best, fewest := &x.prefixes, "", 0
	literals(pattern, func(from, to int) {
		tree, literal := &x.infixes, string(pattern[from:min(to, from+literalMax)])
		if from == 0 {
			tree = &x.prefixes
		}
		if others := tree.count(literal); best == "" || others < fewest {
			root, best, fewest = tree, literal, others
		}
	})
	n := root.insert(best)
	e := &Entry[V]{value: value, pattern: pattern, node: n, at: len(n.entries)}
	if root == &x.prefixes {
		e.known = max(len(best)-1, 0) // one byte stays, because a star does not match the empty string
	}
	n.entries = append(n.entries, e)
	return e
}

// literals calls each for the runs p[from:to] of bytes that stand for themselves without an escape. A string that matches contains all
// of them, and begins with the one whose from is 0.
func literals(p []byte, each func(from, to int)) {
	for from := 0; from < len(p); {
		size := bytes.IndexAny(p[from:], `*?[\`)
		if size < 0 {
			size = len(p) - from
		}
		if size > 0 {
			each(from, from+size)
		}
		rest, _ := matchOne(p[from+size:], 0, false) // skips a star as any other byte
		from = len(p) - len(rest)
	}
}

// Remove takes the entry out of its Index. Called once.
func (e *Entry[V]) Remove() {
	n := e.node
	last := len(n.entries) - 1
	n.entries[last].at = e.at
	n.entries[e.at], n.entries[last] = n.entries[last], nil
	n.entries = n.entries[:last]
	n.prune()
}

// AppendMatches appends the values of the patterns that s matches, in no order.
//
// Cost: up to literalMax steps, for each byte of s if some patterns are filed as infixes; and a Match for each pattern on the way.
func (x *Index[V]) AppendMatches(dst []V, s []byte) []V {
	x.lookups++
	dst = x.walk(x.prefixes.try(dst, s), &x.prefixes, s, s)
	for i := 0; i < len(s) && len(x.infixes.children) > 0; i++ {
		dst = x.walk(dst, &x.infixes, s[i:], s)
	}
	return dst
}

// walk tries the patterns below n whose literal is a prefix of text, which is an end of s.
func (x *Index[V]) walk(dst []V, n *node[V], text, s []byte) []V {
	for len(text) > 0 {
		n = n.child(text[0])
		if n == nil || len(text) < len(n.label) || string(text[:len(n.label)]) != n.label {
			break
		}
		text = text[len(n.label):]
		if n.triedIn != x.lookups {
			n.triedIn = x.lookups
			dst = n.try(dst, s)
		}
	}
	return dst
}

func (n *node[V]) try(dst []V, s []byte) []V {
	for _, e := range n.entries {
		if Match(e.pattern[e.known:], s[e.known:]) {
			dst = append(dst, e.value)
		}
	}
	return dst
}

// child returns the child whose label begins with a byte, or nil.
func (n *node[V]) child(first byte) *node[V] {
	if i := bytes.IndexByte(n.firsts, first); i >= 0 {
		return n.children[i]
	}
	return nil
}

// count returns how many patterns are filed under a literal below n.
func (n *node[V]) count(literal string) int {
	for literal != "" {
		n = n.child(literal[0])
		if n == nil || !strings.HasPrefix(literal, n.label) {
			return 0
		}
		literal = literal[len(n.label):]
	}
	return len(n.entries)
}

// insert returns the node of a literal below n, a new one if there is none.
func (n *node[V]) insert(literal string) *node[V] {
	for literal != "" {
		next := n.child(literal[0])
		if next == nil {
			next = &node[V]{label: literal}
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
func (n *node[V]) split(size int) *node[V] {
	above := &node[V]{label: n.label[:size]}
	n.parent.attach(above)
	n.label = n.label[size:]
	above.attach(n)
	return above
}

// attach adds a child, in the place of one whose label begins with the same byte.
func (n *node[V]) attach(child *node[V]) {
	child.parent = n
	if i := bytes.IndexByte(n.firsts, child.label[0]); i >= 0 {
		n.children[i] = child
		return
	}
	n.children, n.firsts = append(n.children, child), append(n.firsts, child.label[0])
}

// prune restores I1 after n has lost a pattern or a child.
func (n *node[V]) prune() {
	if len(n.entries) > 0 {
		return
	}
	n.entries = nil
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
