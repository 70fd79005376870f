package list

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// AppendPacked appends the entries of a valid listpack, whose bytes must not lie in the list. A
// packed list becomes a sequence when it exceeds its limits. In a sequence the last node is
// filled up first, so many small listpacks make few nodes.
func (l *List) AppendPacked(lp []byte) {
	count := listpack.Count(lp)
	if l.pack {
		own := object.Packed(l.rec)
		size := len(own) + len(lp) - listpack.EmptySize
		if l.lim.fits(listpack.Count(own)+count, size) {
			end := listpack.End(own)
			object.SplicePacked(l.arena, l.rec, own, end, end, lp[listpack.HeaderSize:listpack.End(lp)], count)
			return
		}
		l.Unpack()
	}
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		p = l.appendRun(lp, p)
	}
	l.nodes.Save(l.root, 0)
}

// appendRun appends entries of lp from position p on to the last node, as many as fit. If none
// fits, it puts them into a new node. It returns the position after the appended entries.
func (l *List) appendRun(lp []byte, p int) (next int) {
	var c Cursor
	c.l, c.c = l, l.nodes.Last()
	size, have := listpack.EmptySize, 0
	if c.c.Valid() {
		c.open()
		size, have = len(c.lp), int(c.c.Entry().B)
	}
	from, n := p, 0
	run := func() { // moves p over the entries that fit and counts them in n
		for p < listpack.End(lp) {
			next := listpack.Next(lp, p)
			if have+n > 0 && !l.lim.nodeFits(have+n+1, size+next-from) {
				break
			}
			p = next
			n++
		}
	}
	run()
	if c.c.Valid() && n > 0 {
		end := listpack.End(c.lp)
		c.spliceNode(end, end, lp[from:p], n)
		return p
	}
	size, have = listpack.EmptySize, 0
	run()
	h := l.arena.Alloc(listpack.EmptySize+p-from, mem.KindNode)
	buf := mem.View(h, mem.BlockSize(h))
	listpack.Splice(buf, listpack.New(buf), listpack.HeaderSize, listpack.HeaderSize, lp[from:p], n)
	c.c = l.nodes.End()
	c.c.Insert(l.arena, btree.Entry{A: uint64(h), B: uint64(n)})
	c.lp = nil // nobody uses this cursor to read the node
	c.nodesChanged(1)
	if c.dirty {
		c.applyDepth()
	}
	return p
}
