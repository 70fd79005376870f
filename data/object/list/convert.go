package list

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Grow is called before count more entries with size bytes in all are added: it turns a packed
// list into a sequence if the list would exceed its limits. As in Redis, size is the length of
// the strings, not that of the encoded entries, and Grow is called even if the command may add
// nothing in the end.
func (l *List) Grow(count, size int) {
	if !l.pack {
		return
	}
	lp := object.Packed(l.rec)
	if !l.lim.fits(listpack.Count(lp)+count, len(lp)+size) {
		l.Unpack()
	}
}

// Append adds a value at the end of a list that a command builds anew. It turns the list into a
// sequence where Redis would begin a second node.
func (l *List) Append(value []byte) {
	if l.pack {
		lp := object.Packed(l.rec)
		if count := listpack.Count(lp); count > 0 {
			l.Grow(1, len(value)+entryOverhead)
		} else if size := len(lp) + listpack.EntrySize(listpack.Of(value)); l.lim.Bytes > 0 && size > l.lim.Bytes {
			l.Unpack()
		}
	}
	var c Cursor
	l.At(l.Len(), &c)
	c.Insert(value)
}

// entryOverhead is how many bytes Redis adds to the length of a string when it estimates the
// size of an entry.
const entryOverhead = 8

// shrinkShare: a sequence is packed again when it has at most 1/shrinkShare of what the limits
// allow.
const shrinkShare = 2

// entryMin is the size of the smallest entry in bytes.
const entryMin = 2

// Shrink packs a sequence that has become small: at most half of what the limits allow for a
// packed list.
//
// COMPAT: list-encoding: Redis packs only a list with a single node, and leaves a small list in
// two nodes as it is.
func (l *List) Shrink() {
	if l.pack {
		return
	}
	count, sizeMax := int(l.nodes.Len()), l.lim.Bytes/shrinkShare
	if l.lim.Bytes == 0 {
		if count > l.lim.Entries/shrinkShare {
			return
		}
		sizeMax = entriesBytes
	}
	if count*entryMin > sizeMax {
		return
	}
	size := listpack.EmptySize
	for c := l.nodes.First(); c.Valid(); c.Next() {
		size += NodeSize(blockOf(c.Entry())) - listpack.EmptySize
		if size > sizeMax {
			return
		}
	}
	l.packNodes(size)
}

// packNodes packs a sequence: it joins its nodes to one listpack, which has size bytes.
func (l *List) packNodes(size int) {
	h := l.arena.Alloc(size, mem.KindNode)
	buf := mem.View(h, mem.BlockSize(h))
	lp := listpack.New(buf)
	for c := l.nodes.First(); c.Valid(); c.Next() {
		e := c.Entry()
		from, end := l.open(e), listpack.End(lp)
		lp = listpack.Splice(buf, lp, end, end, from[listpack.HeaderSize:listpack.End(from)], int(e.B))
	}
	old := l.root
	for !l.nodes.Clear(l.arena, int(l.nodes.Len())+1, l.freeNode) {
	}
	l.cut.Detach()
	mem.Free(old, mem.KindNode)
	l.root, l.pack = h, true
	object.SetRoot(l.rec, h, object.EncListpack)
}

// freeNode frees a node that was removed from the sequence. If a walk has still to read the
// node, the walk becomes its owner instead.
func (l *List) freeNode(e btree.Entry) {
	if l.cut.On() {
		l.cut.FreeNode(mem.Handle(e.A))
		return
	}
	mem.Free(mem.Handle(e.A), mem.KindNode)
}

// DeleteRange removes count entries from entry i on; the list must have so many. If it returns
// a record rest, this record has no key and owns most of the removed nodes, which the caller
// must free, in slices (object.FreeSome). This happens if many entries at an end of the list
// are removed.
func (l *List) DeleteRange(i, count int) (rest mem.Handle) {
	if count == 0 {
		return 0
	}
	var c Cursor
	if count >= cutOffMin && !l.pack && !l.cut.On() {
		rest, count = l.cutOffEnd(i, count)
		c.countChanged, c.dirty = true, l.lim.Depth > 0
	}
	l.At(i, &c)
	if l.pack {
		end := c.after(count)
		object.SplicePacked(l.arena, l.rec, c.lp, c.p, end, nil, -count)
		return 0
	}
	for count > 0 {
		have := int(c.c.Entry().B) - c.step
		if c.step == 0 && have <= count {
			for ; have > 0 && have <= count; have = int(c.c.Entry().B) {
				l.freeNode(c.c.Delete(l.arena))
				count -= have
				if !c.c.Valid() {
					break
				}
			}
			c.nodesChanged(0)
			c.reopen()
			continue
		}
		n := min(have, count)
		c.spliceNode(c.p, c.after(n), nil, -n)
		count -= n
		if n == have && count > 0 {
			c.enter()
		}
	}
	if c.lp != nil {
		c.merge()
	}
	c.finishChange()
	return rest
}

// cutOffMin is the number of entries from which on DeleteRange cuts nodes off as a whole. For
// fewer entries it costs less to free the nodes one by one.
const cutOffMin = 512

// cutOffEnd does most of the work of DeleteRange if the range is at an end of the sequence: it
// moves the nodes whose entries all belong to the range to a record without a key. It returns
// this record, or 0 if there are no such nodes, and how many entries are left to remove, from
// entry i on. O(log n).
func (l *List) cutOffEnd(i, count int) (rest mem.Handle, left int) {
	var off btree.Tree
	switch {
	case i+count == l.Len():
		c, into := l.nodes.At(uint64(i))
		if into > 0 {
			c.Next()
		}
		off = c.Cut(l.arena)
	case i == 0:
		c, _ := l.nodes.At(uint64(count))
		off = c.Cut(l.arena)
		off, l.nodes = l.nodes, off
	}
	if off.Len() == 0 {
		return 0, count
	}
	root := object.NewRoot(l.arena, object.EncQuicklist)
	off.Save(root, 0)
	l.nodes.Save(l.root, 0)
	return object.NewNameless(object.List, object.EncQuicklist, root), count - int(off.Len())
}

// after returns the position after the next n entries of the cursor's node.
func (c *Cursor) after(n int) int {
	p := c.p
	for range n {
		p = listpack.Next(c.lp, p)
	}
	return p
}

// Nodes calls fn for the listpack of each node, borrowed until fn returns. A packed list has
// one listpack.
func (l *List) Nodes(fn func(packed []byte)) {
	if l.pack {
		fn(object.Packed(l.rec))
		return
	}
	for c := l.nodes.First(); c.Valid(); c.Next() {
		fn(l.open(c.Entry()))
	}
}

// Blocks calls fn for the block of each node, borrowed, which may be compressed: see [NodeSize]
// and [ReadNode].
func (l *List) Blocks(fn func(block []byte)) {
	if l.pack {
		fn(object.Packed(l.rec))
		return
	}
	for c := l.nodes.First(); c.Valid(); c.Next() {
		fn(blockOf(c.Entry()))
	}
}

// Size returns the value of list-max-listpack-size for these limits: it is the inverse of LimitsOf.
func (l Limits) Size() int {
	if l.Bytes == 0 {
		return l.Entries
	}
	size := 0
	for b := l.Bytes; b > 2<<10; b >>= 1 {
		size--
	}
	return size
}

// NodeCount returns the number of nodes, 1 for a packed list. O(nodes).
func (l *List) NodeCount() (n int) {
	l.Blocks(func([]byte) { n++ })
	return n
}
