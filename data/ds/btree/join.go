package btree

import "kvorum/data/mem"

// CutRange moves the entries at the positions from .. to-1 to a new tree. 0 <= from <= to
// <= Len; in a sequence, entries must begin at both positions. O(log n).
func (t *Tree) CutRange(a *mem.Arena, from, to uint64) (out Tree) {
	tail := New(t.names)
	if to < t.weight {
		c, _ := t.At(to)
		tail = c.Cut(a)
	}
	c, _ := t.At(from)
	out = c.Cut(a)
	t.Join(a, &tail)
	return out
}

// Join moves all entries of tail, a tree of the same kind, to the end of t. tail is empty
// afterwards. O(log n): the root of the lower tree becomes a child at the edge of the
// higher one.
func (t *Tree) Join(a *mem.Arena, tail *Tree) {
	switch {
	case tail.root == 0:
		return
	case t.root == 0:
		*t = *tail
	case t.height == tail.height && t.absorb(a, tail):
	case t.height >= tail.height:
		t.widen(a)
		tail.widen(a)
		t.attach(a, tail, true)
	default:
		t.widen(a)
		tail.attach(a, t, false)
		*t = *tail
	}
	*tail = New(t.names)
}

// absorb moves the entries of the root of tail to the root of t if they fit there, and
// reports whether they did. Both trees must have the same height.
func (t *Tree) absorb(a *mem.Arena, tail *Tree) bool {
	n, other := node(t.root), node(tail.root)
	if _, capacity := n.stride(); n.len()+other.len() > capacity {
		return false
	}
	other.moveTail(0, n)
	a.Free(tail.root, mem.KindNode)
	t.weight += tail.weight
	return true
}

// widen replaces a small root leaf by a leaf of full size.
func (t *Tree) widen(a *mem.Arena) {
	old := node(t.root)
	if _, capacity := old.stride(); !old.leaf() || capacity == leafMax {
		return
	}
	n := newLeaf(a, leafMax)
	old.moveTail(0, n)
	a.Free(t.root, mem.KindNode)
	t.root = mem.Handle(n)
}

// attach makes the root of another tree, which must not be higher than t, a child at the end
// of t if last is set, else at the start.
func (t *Tree) attach(a *mem.Arena, other *Tree, last bool) {
	c := t.First()
	if last {
		c = t.Last()
	}
	if t.height == other.height {
		c.newRoot(a)
	}
	c.reserve(a, t.height-1-other.height)
	d := t.height - 1 - other.height // after reserve, which may have added a root
	n, at := c.path[d].n, 0
	if last {
		at = n.len()
	}
	n.openGap(at)
	n.setBranch(at, branch{node(other.root), other.weight, first(node(other.root))})
	t.weight += other.weight
	for d--; d >= 0; d-- {
		s := c.path[d]
		s.n.setChildWeight(s.i, s.n.childWeight(s.i)+other.weight)
		if !last {
			s.n.setChildFirst(s.i, first(node(other.root)))
		}
	}
}
