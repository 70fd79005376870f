package btree

import "kvorum/data/mem"

// Cut moves the entry that the cursor is on, and all entries after it, to a new tree. No
// cursor of the tree is valid afterwards. O(log n): only the nodes on the path of the
// cursor are cut in two, so some nodes of both trees may have few entries.
func (c *Cursor) Cut(a *mem.Arena) (tail Tree) {
	t := c.t
	tail = New(t.names)
	if t.root == 0 {
		return tail
	}
	right, left := c.cutLeaf(a)
	for d := t.height - 1; d >= 0; d-- {
		right, left = c.cutInner(a, d, right, left)
	}
	if right != 0 {
		tail.root, tail.height, tail.weight = mem.Handle(right), t.height, t.weigh(right)
	}
	t.weight -= tail.weight
	if !left {
		t.root, t.height = 0, 0
	}
	t.flatten(a)
	tail.flatten(a)
	return tail
}

// cutLeaf cuts the leaf of the cursor. right is the leaf with the entries that go to the
// new tree, 0 if none goes. left tells whether any entries stay; these are in the old leaf.
func (c *Cursor) cutLeaf(a *mem.Arena) (right node, left bool) {
	l := c.leaf()
	switch l.i {
	case 0:
		return l.n, false
	case l.n.len():
		return 0, true
	}
	right = newLeaf(a, leafMax)
	l.n.moveTail(l.i, right)
	return right, true
}

// cutInner cuts the inner node at level d of the path. belowRight and belowLeft are the
// results of the cut one level below; right and left mean the same as in cutLeaf.
func (c *Cursor) cutInner(a *mem.Arena, d int, belowRight node, belowLeft bool) (right node, left bool) {
	s := c.path[d]
	switch {
	case !belowLeft && s.i == 0:
		return s.n, false // the whole node goes to the new tree
	case belowRight == 0 && s.i == s.n.len()-1:
		return 0, true
	}
	right = newNode(a, kindInner)
	if !belowLeft { // child s.i goes as a whole, with its entry
		s.n.moveTail(s.i, right)
		return right, true
	}
	s.n.moveTail(s.i+1, right)
	if belowRight != 0 {
		right.openGap(0)
		right.setBranch(0, branch{belowRight, c.t.weigh(belowRight), first(belowRight)})
		s.n.setChildWeight(s.i, c.t.weigh(s.n.child(s.i)))
	}
	return right, true
}

// flatten removes the root as long as it has only one child, which becomes the root.
func (t *Tree) flatten(a *mem.Arena) {
	for t.height > 0 && node(t.root).len() == 1 {
		n := node(t.root)
		t.root = mem.Handle(n.child(0))
		t.height--
		a.Free(mem.Handle(n), mem.KindNode)
	}
}
