package btree

import (
	"bytes"
	"math/bits"

	"kvorum/data/mem"
)

// Cursor is a place in a tree: on an entry, or after the last one. Seek, At, First, Last
// and End return one.
type Cursor struct {
	t    *Tree
	path [heightMax]step // from the root to the leaf
}

// step is a node on the path of a cursor, and the number of the entry that the path takes
// there.
type step struct {
	n node
	i int
}

// leaf returns the last step of the path: the leaf, and the entry that the cursor is on.
func (c *Cursor) leaf() *step { return &c.path[c.t.height] }

// Valid reports whether the cursor is on an entry.
func (c *Cursor) Valid() bool {
	l := c.leaf()
	return l.n != 0 && l.i < l.n.len()
}

// Entry returns the entry that the cursor is on.
func (c *Cursor) Entry() Entry { l := c.leaf(); return l.n.entry(l.i) }

// descend completes the path from level d on, by the first or by the last entry of each
// node. Level 0 is the root.
func (c *Cursor) descend(d int, last bool) {
	for ; d <= c.t.height; d++ {
		s := &c.path[d]
		if d > 0 {
			up := c.path[d-1]
			s.n = up.n.child(up.i)
		} else {
			s.n = node(c.t.root)
		}
		s.i = 0
		if last {
			s.i = s.n.len() - 1
		}
	}
}

// First returns a cursor on the first entry.
func (t *Tree) First() (c Cursor) {
	c.t = t
	if t.root != 0 {
		c.descend(0, false)
	}
	return c
}

// Last returns a cursor on the last entry.
func (t *Tree) Last() (c Cursor) {
	c.t = t
	if t.root != 0 {
		c.descend(0, true)
	}
	return c
}

// End returns the cursor after the last entry.
func (t *Tree) End() (c Cursor) {
	c = t.Last()
	if t.root != 0 {
		c.leaf().i++
	}
	return c
}

// Next moves the cursor to the next entry. If there is none, it moves after the last entry
// and returns false.
func (c *Cursor) Next() bool {
	l := c.leaf()
	if l.n == 0 {
		return false
	}
	l.i++
	if l.i < l.n.len() {
		return true
	}
	for d := c.t.height - 1; d >= 0; d-- {
		if s := &c.path[d]; s.i+1 < s.n.len() {
			s.i++
			c.descend(d+1, false)
			return true
		}
	}
	l.i = l.n.len()
	return false
}

// Prev moves the cursor to the entry before. On the first entry it does not move and returns
// false.
func (c *Cursor) Prev() bool {
	l := c.leaf()
	if l.n == 0 {
		return false
	}
	if l.i > 0 {
		l.i--
		return true
	}
	for d := c.t.height - 1; d >= 0; d-- {
		if s := &c.path[d]; s.i > 0 {
			s.i--
			c.descend(d+1, true)
			return true
		}
	}
	return false
}

// Position returns the sum of the weights of all entries before the cursor. It reads
// O(log n) nodes.
func (c *Cursor) Position() (pos uint64) {
	for d := range c.t.height {
		s := c.path[d]
		for i := range s.i {
			pos += s.n.childWeight(i)
		}
	}
	l := c.leaf()
	if l.n == 0 {
		return 0
	}
	if c.t.names != nil {
		return pos + uint64(l.i)
	}
	for i := range l.i {
		pos += l.n.entry(i).B
	}
	return pos
}

// At returns a cursor on the entry that covers position pos. into tells how far after the
// beginning of the entry pos lies; it is 0 in a keyed tree. If pos is Len or more, the
// cursor is after the last entry.
func (t *Tree) At(pos uint64) (c Cursor, into uint64) {
	if pos >= t.weight {
		return t.End(), 0
	}
	c.t = t
	n := node(t.root)
	for d := range t.height {
		i := 0
		for w := n.childWeight(i); pos >= w; w = n.childWeight(i) {
			pos -= w
			i++
		}
		c.path[d] = step{n, i}
		n = n.child(i)
	}
	if t.names != nil {
		c.path[t.height] = step{n, int(pos)}
		return c, 0
	}
	i := 0
	for w := n.entry(i).B; pos >= w; w = n.entry(i).B {
		pos -= w
		i++
	}
	c.path[t.height] = step{n, i}
	return c, pos
}

// Seek returns a cursor on the first entry of a keyed tree that does not come before k in
// the order. O(log n).
func (t *Tree) Seek(k Key) (c Cursor) {
	c.t = t
	if t.root == 0 {
		return c
	}
	n := t.seekLeaf(&c, k)
	if t.height >= prefetchHeight {
		prefetchLeaf(n)
	}
	c.enter(n, t.lower(n, k, leafShift, headerSize))
	return c
}

// SeekInLeaf is Seek for a key that probably belongs into the leaf of the cursor (a finger search). If that is not certain, it
// returns false and leaves the cursor.
func (c *Cursor) SeekInLeaf(k Key) bool {
	l := c.leaf()
	if l.n == 0 || k.A <= l.n.entry(0).A {
		return false
	}
	switch last := l.n.entry(l.n.len() - 1).A; {
	case k.A < last:
		l.i = c.t.lower(l.n, k, leafShift, headerSize)
	case k.A > last && c.rightmost(c.t.height):
		l.i = l.n.len()
	default:
		return false
	}
	return true
}

// seekLeaf sets the path of c down to the leaf where an entry with key k belongs, and
// returns this leaf.
func (t *Tree) seekLeaf(c *Cursor, k Key) node {
	n := node(t.root)
	for d := range t.height {
		// Take the last child whose first entry comes before k. If all its entries
		// come before k, enter goes on to the next leaf.
		i := max(t.lower(n, k, innerShift, headerSize+innerFirst)-1, 0)
		c.path[d] = step{n, i}
		n = n.child(i)
	}
	return n
}

// enter ends a search: it puts the cursor on entry i of the leaf n, or on the first entry
// of the next leaf if n has no entry i.
func (c *Cursor) enter(n node, i int) {
	c.path[c.t.height] = step{n, i}
	if i == n.len() && c.t.height > 0 {
		c.leaf().i--
		c.Next()
	}
}

// lower returns the number of the first entry of n that does not come before k, or the
// number of entries. Entry i must be at the offset from + i<<shift.
func (t *Tree) lower(n node, k Key, shift uint, from int) int {
	count := n.len()
	low := lowerWord(n, k.A, shift, from, count)
	if k.Name == nil || low == count || mem.Load64(mem.Handle(n), from+low<<shift) != k.A {
		return low
	}
	return t.lowerName(n, k, shift, from, low, count)
}

// lowerWord returns the number of the first entry whose first word is not less than word,
// or count. Entry i must be at the offset from + i<<shift. This is a binary search without
// branches: the processor cannot predict in which half the entry is.
func lowerWord(n node, word uint64, shift uint, from, count int) int {
	if count == 0 {
		return 0
	}
	low := 0
	for rest := count; rest > 1; {
		half := rest >> 1
		_, less := bits.Sub64(mem.Load64(mem.Handle(n), from+(low+half-1)<<(shift&63)), word, 0)
		low += half & -int(less)
		rest -= half
	}
	_, less := bits.Sub64(mem.Load64(mem.Handle(n), from+low<<(shift&63)), word, 0)
	return low + int(less)
}

// lowerName is lower for a k whose first word some entries have. low is the first of them.
func (t *Tree) lowerName(n node, k Key, shift uint, from, low, count int) int {
	high := count
	if k.A+1 != 0 {
		high = lowerWord(n, k.A+1, shift, from, count)
	}
	for low < high {
		mid := int(uint(low+high) >> 1)
		item := mem.Handle(mem.Load64(mem.Handle(n), from+mid<<shift+8))
		if bytes.Compare(t.names(item), k.Name) < 0 {
			low = mid + 1
		} else {
			high = mid
		}
	}
	return low
}
