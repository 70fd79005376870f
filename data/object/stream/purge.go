package stream

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
)

// A deleted entry stays in its node as a tombstone. Once two thirds of the entries of a node are tombstones, they are purged, so that
// a few survivors do not keep the memory of all others. Approximate trimming depends on where nodes end, and that stays as it is:
// the last entry of a node keeps its id, and the last node, whose size decides when the next one begins, is left alone.
//
// COMPAT: stream-tombstones: Redis keeps them until the whole node is deleted.

// purgeMin is the size in bytes of the smallest listpack that is purged.
const purgeMin = 256

// purge removes the tombstones of the node that the cursor is on, unless it is the last node. keepNode must have been called.
func (s *Stream) purge(at *btree.Cursor) {
	if after := *at; !after.Next() {
		return
	}
	c := Cursor{c: *at}
	c.open()
	for c.p < listpack.End(c.node.lp) {
		c.read()
		end := c.end()
		if c.flags&flagDeleted == 0 {
			c.p = end
			continue
		}
		elements, _ := intAt(c.node.lp, listpack.Prev(c.node.lp, end))
		elements++ // the number itself
		if end == listpack.End(c.node.lp) {
			c.node.lp = c.node.withEmptyLast(c.p, c.id, elements)
			break
		}
		c.node.lp = listpack.Splice(c.node.lp, c.node.lp, c.p, end, nil, -elements)
		c.node.dead--
	}
	setCount(c.node.lp, c.node.live, c.node.dead)
	s.shrinkToFit(at, nodeAt(at.Entry()))
	s.saveNodes()
}

// withEmptyLast replaces the last entry, a tombstone of so many elements at position p, by one with an empty field, if that is
// shorter. It returns the listpack.
func (n *node) withEmptyLast(p int, id ID, elements int) []byte {
	var buf [4 * elementMax]byte
	empty, count := appendNodeEntry(buf[:0], ID{id.Ms - n.base.Ms, id.Seq - n.base.Seq}, false, [][]byte{{}, {}})
	end := listpack.End(n.lp)
	if len(empty) >= end-p {
		return n.lp
	}
	lp := listpack.Splice(n.lp, n.lp, p, end, empty, count-elements)
	markDeleted(lp, p)
	return lp
}
