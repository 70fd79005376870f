package btree

import (
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// SeekItem is Seek for an entry that is in the tree and whose item is known. It is faster:
// names lie anywhere in memory, and within a leaf it compares items instead.
func (t *Tree) SeekItem(k Key, item mem.Handle) (c Cursor) {
	c.t = t
	n := t.seekLeaf(&c, k)
	if t.height >= prefetchHeight {
		prefetchLeaf(n)
	}
	t.enterItem(&c, n, k, item)
	return c
}

// enterItem puts the cursor c on the entry of the item, which has the key k and belongs to
// the leaf n.
func (t *Tree) enterItem(c *Cursor, n node, k Key, item mem.Handle) {
	count := n.len()
	low := lowerWord(n, k.A, leafShift, headerSize, count)
	for i := low; i < count; i++ {
		if e := n.entry(i); e.A != k.A {
			break
		} else if e.B == uint64(item) {
			c.path[t.height] = step{n, i}
			return
		}
	}
	c.enter(n, t.lower(n, k, leafShift, headerSize))
}

// Rekey changes the key of an item from from to to, which must have the same name, and moves
// its entry accordingly. It does a Delete and an Insert, but looks for both leaves first, so
// that the processor loads them from memory at the same time.
func (t *Tree) Rekey(a *mem.Arena, from, to Key, item mem.Handle) {
	var old, place Cursor
	old.t, place.t = t, t
	n, m := t.seekLeaf(&old, from), t.seekLeaf(&place, to)
	if t.height >= prefetchHeight {
		prefetchLeaf(n)
		prefetchLeaf(m)
	}
	t.enterItem(&old, n, from, item)
	if e := old.Entry(); e.A != from.A || e.B != uint64(item) {
		invariants.Fail("btree: the entry %x of %x is not where it belongs", uint64(item), from.A)
	}
	// The deletion merges or drops nodes only if it leaves the old leaf small; then the
	// place must be sought again. It may also change the first entry of a subtree, so
	// that to belongs to the end of the subtree before; the beginning of this subtree
	// is as good a place.
	whole := old.leaf().n.len() > leafMax/mergeShare
	old.Delete(a)
	if whole {
		place.enter(m, t.lower(m, to, leafShift, headerSize))
	} else {
		place = t.Seek(to)
	}
	place.Insert(a, Entry{A: to.A, B: uint64(item)})
}
