package btree

import (
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// Insert inserts the entry e before the entry that the cursor is on; the cursor is on e
// afterwards. In a keyed tree the cursor must come from Seek for the key of e.
func (c *Cursor) Insert(a *mem.Arena, e Entry) {
	t := c.t
	if t.root == 0 {
		n := newLeaf(a, leafMin)
		t.root = mem.Handle(n)
		c.path[0] = step{n, 0}
	}
	c.reserve(a, t.height)
	l := c.leaf()
	l.n.openGap(l.i)
	l.n.setEntry(l.i, e)
	w := t.weightOf(e)
	t.weight += w
	for d := t.height - 1; d >= 0; d-- {
		s := c.path[d]
		s.n.setChildWeight(s.i, s.n.childWeight(s.i)+w)
	}
	if l.i == 0 {
		c.firstChanged()
	}
}

// firstChanged updates the inner nodes after the first entry of the cursor's leaf changed.
func (c *Cursor) firstChanged() {
	for d := c.t.height - 1; d >= 0; d-- {
		s := c.path[d]
		s.n.setChildFirst(s.i, first(c.path[d+1].n))
		if s.i > 0 {
			return
		}
	}
}

// reserve makes sure that the node at level d of the path has room for one more entry. It
// splits the node if needed, and the nodes above it. The cursor keeps its place.
func (c *Cursor) reserve(a *mem.Arena, d int) {
	n := c.path[d].n
	_, capacity := n.stride()
	count := n.len()
	if count < capacity {
		return
	}
	if n.leaf() && capacity < leafMax {
		c.growLeaf(a)
		return
	}
	if d == 0 {
		c.newRoot(a)
	} else {
		c.reserve(a, d-1)
	}
	if c.path[d].n != n {
		d++ // there is a new root
	}
	s := &c.path[d]
	last := count // s.i if the cursor is at the right edge of the node
	if !s.n.leaf() {
		last--
	}
	at := count / 2
	switch {
	case s.i == last && c.rightmost(d):
		at = count - 1 // entries seem to arrive in order, so leave the left node full
	case s.i == 0 && c.leftmost(d):
		at = 1
	}
	c.split(a, d, at)
}

// growLeaf replaces a root that is a leaf by a leaf with twice the room.
func (c *Cursor) growLeaf(a *mem.Arena) {
	old := c.path[0].n
	_, capacity := old.stride()
	n := newLeaf(a, 2*capacity+1)
	old.moveTail(0, n)
	a.Free(mem.Handle(old), mem.KindNode)
	c.path[0].n, c.t.root = n, mem.Handle(n)
}

// rightmost tells whether the node at level d of the path is the last one of its level.
func (c *Cursor) rightmost(d int) bool {
	for i := range d {
		if c.path[i].i != c.path[i].n.len()-1 {
			return false
		}
	}
	return true
}

// leftmost tells whether the node at level d of the path is the first one of its level.
func (c *Cursor) leftmost(d int) bool {
	for i := range d {
		if c.path[i].i != 0 {
			return false
		}
	}
	return true
}

// newRoot puts an inner node above the root, which becomes its only child.
func (c *Cursor) newRoot(a *mem.Arena) {
	t := c.t
	if t.height+2 > heightMax {
		invariants.Fail("btree: height %d", t.height)
	}
	n := newNode(a, kindInner)
	n.setLen(1)
	n.setBranch(0, branch{node(t.root), t.weight, first(node(t.root))})
	t.root = mem.Handle(n)
	t.height++
	copy(c.path[1:], c.path[:heightMax-1])
	c.path[0] = step{n, 0}
}

// split moves the entries from at on of the node at level d to a new node after it. The
// node must have a parent with room for one more entry.
func (c *Cursor) split(a *mem.Arena, d, at int) {
	s, up := &c.path[d], &c.path[d-1]
	kind := uint8(kindInner)
	if s.n.leaf() {
		kind = kindLeaf
	}
	right := newNode(a, kind)
	s.n.moveTail(at, right)
	w := c.t.weigh(right)
	up.n.openGap(up.i + 1)
	up.n.setBranch(up.i+1, branch{right, w, first(right)})
	up.n.setChildWeight(up.i, up.n.childWeight(up.i)-w)
	if s.i >= at {
		s.n, s.i = right, s.i-at
		up.i++
	}
}

// Delete removes and returns the entry that the cursor is on. The cursor is on the next
// entry afterwards.
func (c *Cursor) Delete(a *mem.Arena) Entry {
	t := c.t
	l := c.leaf()
	e := l.n.entry(l.i)
	l.n.removeEntry(l.i)
	w := t.weightOf(e)
	t.weight -= w
	for d := t.height - 1; d >= 0; d-- {
		s := c.path[d]
		s.n.setChildWeight(s.i, s.n.childWeight(s.i)-w)
	}
	if l.i == 0 && l.n.len() > 0 {
		c.firstChanged()
	}
	c.shrink(a, t.height)
	return e
}

// shrink is called when the node at level d has lost an entry. It drops the node if it is
// empty, and merges it with a neighbour if it has few entries and both fit in one node. The
// cursor stays on its entry, or moves to the next one if its leaf ends there.
func (c *Cursor) shrink(a *mem.Arena, d int) {
	s := &c.path[d]
	count := s.n.len()
	_, capacity := s.n.stride()
	switch {
	case d == 0:
		c.shrinkRoot(a)
		return
	case count == 0:
		c.drop(a, d)
		c.shrink(a, d-1)
	case count < capacity/mergeShare && c.merge(a, d):
		c.shrink(a, d-1)
	}
	c.repairPath()
}

// shrinkRoot removes a root with one child, or an empty one.
func (c *Cursor) shrinkRoot(a *mem.Arena) {
	t := c.t
	if node(t.root).len() > 0 {
		c.repairPath()
	}
	for t.height > 0 && node(t.root).len() == 1 {
		n := node(t.root)
		t.root = mem.Handle(n.child(0))
		t.height--
		copy(c.path[:], c.path[1:])
		a.Free(mem.Handle(n), mem.KindNode)
	}
	if node(t.root).len() == 0 {
		a.Free(t.root, mem.KindNode)
		t.root, t.weight, t.height = 0, 0, 0
		c.path[0] = step{}
	}
}

// drop frees the empty node at level d and removes it from its parent.
func (c *Cursor) drop(a *mem.Arena, d int) {
	s, up := &c.path[d], &c.path[d-1]
	a.Free(mem.Handle(s.n), mem.KindNode)
	up.n.removeEntry(up.i)
	s.n = 0
	if up.i == 0 && up.n.len() > 0 {
		for above := d - 2; above >= 0; above-- {
			p := c.path[above]
			p.n.setChildFirst(p.i, first(c.path[above+1].n))
			if p.i > 0 {
				break
			}
		}
	}
}

// merge joins the node at level d with a neighbour if one node has room for the entries of
// both. It reports whether it did.
func (c *Cursor) merge(a *mem.Arena, d int) bool {
	s, up := &c.path[d], &c.path[d-1]
	_, capacity := s.n.stride()
	if up.i > 0 {
		left := up.n.child(up.i - 1)
		if have := left.len(); have+s.n.len() <= capacity {
			s.n.moveTail(0, left)
			a.Free(mem.Handle(s.n), mem.KindNode)
			up.n.setChildWeight(up.i-1, up.n.childWeight(up.i-1)+up.n.childWeight(up.i))
			up.n.removeEntry(up.i)
			up.i--
			s.n, s.i = left, s.i+have
			return true
		}
	}
	if up.i+1 < up.n.len() {
		right := up.n.child(up.i + 1)
		if right.len()+s.n.len() <= capacity {
			right.moveTail(0, s.n)
			a.Free(mem.Handle(right), mem.KindNode)
			up.n.setChildWeight(up.i, up.n.childWeight(up.i)+up.n.childWeight(up.i+1))
			up.n.removeEntry(up.i + 1)
			return true
		}
	}
	return false
}

// repairPath sets the path anew below a node that was dropped. If the cursor is after the
// last entry of a leaf, it moves to the next leaf.
func (c *Cursor) repairPath() {
	t := c.t
	if t.root == 0 {
		return
	}
	for d := 0; d < t.height; d++ {
		s := &c.path[d]
		if s.i >= s.n.len() {
			c.nextNode(d)
			return
		}
		if s.n.child(s.i) != c.path[d+1].n {
			c.descend(d+1, false)
			return
		}
	}
	if l := c.leaf(); l.i >= l.n.len() {
		c.nextNode(t.height)
	}
}

// nextNode moves the cursor from the node at level d to the first entry after this node's
// subtree, or after the last entry of the tree.
func (c *Cursor) nextNode(d int) {
	for d--; d >= 0; d-- {
		if s := &c.path[d]; s.i+1 < s.n.len() {
			s.i++
			c.descend(d+1, false)
			return
		}
	}
	c.descend(0, true) // c.t.End() would do too, but makes Go allocate trees on its heap
	c.leaf().i++
}

// Replace replaces the entry that the cursor is on by e, which must belong to the same place
// in the order. It is for items that moved in memory, and for entries of a sequence whose
// weight changed.
func (c *Cursor) Replace(e Entry) {
	t := c.t
	l := c.leaf()
	change := t.weightOf(e) - t.weightOf(l.n.entry(l.i))
	l.n.setEntry(l.i, e)
	if change != 0 {
		t.weight += change
		for d := t.height - 1; d >= 0; d-- {
			s := c.path[d]
			s.n.setChildWeight(s.i, s.n.childWeight(s.i)+change)
		}
	}
	if l.i == 0 {
		c.firstChanged()
	}
}
