package list

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

// smallNodes are limits for nodes of few entries, so that a list has many nodes.
func smallNodes(depth int) Limits { return Limits{Bytes: 512, Depth: depth} }

// If the depth never changes, exactly the inner nodes must be compressed after any changes of
// the list.
func TestInnerNodesAreCompressed(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	a := mem.NewArena()
	defer a.Close()
	for depth := 1; depth < 6; depth++ {
		rec := New(a, []byte("key"), 0)
		var buf []byte
		var l List
		for step := range 1500 {
			l.Open(rec, smallNodes(depth), &buf)
			changeOnce(&l, r, step/300%2 == 0)
			l.Shrink()
			checkDepth(t, &l, depth, step)
		}
		object.Free(rec)
	}
	if n := a.UsedBytes(); n != 0 {
		t.Fatalf("%d bytes left", n)
	}
}

// changeOnce does one random change of the list. The values are easy to compress.
func changeOnce(l *List, r *rand.Rand, grow bool) {
	value := fmt.Appendf(nil, "some words that are in every entry, and %d", r.IntN(1000))
	n := l.Len()
	at := [...]int{0, n, r.IntN(n + 1), r.IntN(n + 1)}[r.IntN(4)]
	var c Cursor
	switch kind := r.IntN(10); {
	case n == 0 || kind < 3 || grow && kind < 7:
		l.Grow(1, len(value))
		if at == n || at == 0 {
			l.Push(value, at == 0)
			return
		}
		l.At(at, &c)
		c.Insert(value)
	case kind == 7 && at < n:
		l.At(at, &c)
		c.Replace(value)
	case kind == 8:
		l.DeleteRange(at, r.IntN(min(n-at, 30)+1))
	default:
		l.At(at, &c)
		c.Hold()
		for range min(n-at, r.IntN(4)) {
			c.Delete()
			c.Next()
			c.Next()
			if !c.Valid() {
				break
			}
		}
		c.Release()
	}
}

// checkDepth checks that exactly the inner nodes are compressed, and that nodes can be read.
func checkDepth(t *testing.T, l *List, depth, step int) {
	t.Helper()
	if l.pack {
		return
	}
	if err := l.nodes.Validate(); err != nil {
		t.Fatal(err)
	}
	var nodes [][]byte
	var entries []int
	for c := l.nodes.First(); c.Valid(); c.Next() {
		nodes = append(nodes, blockOf(c.Entry()))
		entries = append(entries, int(c.Entry().B))
	}
	for i, block := range nodes {
		inner := i >= depth && i < len(nodes)-depth
		if Compressed(block) && !inner {
			t.Fatalf("step %d: node %d of %d is compressed at depth %d", step, i, len(nodes), depth)
		}
		lp := make([]byte, NodeSize(block))
		ReadNode(lp, block)
		if n := listpack.Count(lp); n != entries[i] {
			t.Fatalf("step %d: node %d has %d entries and weighs %d", step, i, n, entries[i])
		}
		if inner && entries[i] > 3 && !Compressed(block) {
			t.Fatalf("step %d: node %d of %d is not compressed at depth %d", step, i, len(nodes), depth)
		}
	}
}

// After a change of the depth, the list must have the same entries, and nodes must adapt to the
// new depth when commands change them.
func TestDepthChanges(t *testing.T) {
	a := mem.NewArena()
	defer a.Close()
	rec := New(a, []byte("key"), 0)
	var buf []byte
	var l List
	const n = 2000
	push := func(depth int) {
		for i := range n {
			l.Open(rec, smallNodes(depth), &buf)
			value := fmt.Appendf(nil, "an entry with number %d", i)
			l.Grow(1, len(value))
			l.Push(value, false)
		}
	}
	push(0)
	plain := a.UsedBytes()
	if l.Compressed() {
		t.Fatal("nodes are compressed at depth 0")
	}
	push(1)
	if more := a.UsedBytes() - plain; more > plain*3/4 {
		t.Errorf("%d bytes without, %d with compressed nodes", plain, more)
	}
	l.Open(rec, smallNodes(0), &buf)
	var c Cursor
	var digits [20]byte
	i := 0
	for l.At(0, &c); c.Valid(); i++ {
		if got, want := string(c.Take().Bytes(digits[:])), fmt.Sprintf("an entry with number %d", i%n); got != want {
			t.Fatalf("entry %d is %q", i, got)
		}
	}
	for l.Len() > 0 { // at depth 0 a node that is changed is decompressed and stays so
		l.Open(rec, smallNodes(0), &buf)
		if l.pack {
			break
		}
		l.At(l.Len()-1, &c)
		c.Delete()
		if e, ok := l.nodes.Edge(true); ok && Compressed(blockOf(e)) && int(e.B) < 5 {
			t.Fatal("the node at the end was changed, and is compressed")
		}
		l.Shrink()
	}
	object.Free(rec)
	if n := a.UsedBytes(); n != 0 {
		t.Fatalf("%d bytes left", n)
	}
}
