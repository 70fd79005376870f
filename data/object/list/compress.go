package list

import (
	"encoding/binary"

	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/lzf"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// Compressed nodes. If list-compress-depth, the depth, is not 0, only so many nodes at each end
// of a sequence are kept as plain listpacks. The nodes between them are compressed (package
// lzf) if this makes their blocks smaller:
//
//	| 0: not the size of a listpack, 4 | size of the listpack 4 | compressed size 4 | compressed bytes |
//
// The first word of a block tells whether the node is compressed. So code that moves or copies
// blocks need not know about compression, and readers look only at a word that they need
// anyway: a listpack begins with its size.
//
// The list works whichever nodes are compressed. Changes of the list bring it nearer to the
// depth ([Cursor.applyDepth]): they treat nodes near the change and, if the number of nodes has
// changed, the nodes at the borders between plain and compressed ones. So after a change of the
// depth nothing has to walk over long lists; a list adapts as far as commands change it.
//
// A reader decompresses a node into scratch memory of the view. A change of a compressed node
// gives the node a new block with a plain listpack; the node is compressed again when the
// cursor leaves it.

const (
	compressedHead = 12 // bytes before the compressed bytes
	compressedSize = 4  // offset of the size of the listpack
	compressedLen  = 8  // offset of the compressed size

	compressMin  = 48       // a smaller listpack, in bytes, is not compressed
	compressMax  = 1 << 20  // COMPAT: list-compress: a change or a read of a larger node would take long
	compressGain = 8        // bytes that compression must save, at least
	keepMax      = 64 << 10 // a larger scratch buffer is not kept for the next node
	readBeyond   = 128      // room after a decompressed listpack, so that readers can copy whole words
)

// compressor is scratch memory of a view for compressing and decompressing nodes.
type compressor struct {
	lp     [2][]byte // decompressed listpacks of the last two nodes that were read
	last   int       // index in lp of the node that was read last
	out    []byte    // compressed bytes
	packer *lzf.Packer
}

// scratch returns the compressor of the view, and makes it when it is needed first.
func (l *List) scratch() *compressor {
	if l.comp == nil {
		l.comp = new(compressor)
	}
	return l.comp
}

// buffer returns n bytes of buf if it is large enough, else of a new buffer. The new buffer
// replaces buf unless it is larger than keepMax.
func (p *compressor) buffer(buf *[]byte, n int) []byte {
	if n > cap(*buf) {
		b := make([]byte, n)
		if n > keepMax {
			return b
		}
		*buf = b
	}
	return (*buf)[:n]
}

// Compressed reports whether a node, given as its block, is compressed.
func Compressed(block []byte) bool { return listpack.Size(block) == 0 }

// blockOf returns the block of a node, borrowed.
func blockOf(e btree.Entry) []byte {
	h := mem.Handle(e.A)
	return mem.View(h, mem.BlockSize(h))
}

// NodeSize returns the size of the listpack of a node, given as its block. The node may be
// compressed.
func NodeSize(block []byte) int {
	if Compressed(block) {
		return int(binary.LittleEndian.Uint32(block[compressedSize:]))
	}
	return listpack.Size(block)
}

// ReadNode copies the listpack of a node, given as its block, to dst, which must have
// [NodeSize] bytes. The node may be compressed.
func ReadNode(dst, block []byte) {
	if !Compressed(block) {
		copy(dst, listpack.Open(block))
		return
	}
	n := int(binary.LittleEndian.Uint32(block[compressedLen:]))
	if !lzf.Unpack(dst, block[compressedHead:compressedHead+n]) || listpack.Size(dst) != len(dst) {
		invariants.Fail("list: a compressed node of %d bytes in %d is damaged", len(dst), n)
	}
}

// open returns the listpack of a node, borrowed until two other nodes were opened.
func (l *List) open(e btree.Entry) []byte {
	block := blockOf(e)
	if n := listpack.Size(block); n != 0 {
		return block[:n]
	}
	return l.decompressed(block)
}

// decompressed is open for the block of a compressed node.
func (l *List) decompressed(block []byte) []byte {
	p := l.scratch()
	n := NodeSize(block)
	p.last ^= 1 // keep the node that was read last: the caller of Take may still use its bytes
	lp := p.buffer(&p.lp[p.last], n+readBeyond)[:n]
	ReadNode(lp, block)
	return lp
}

// decompress replaces the block of the node that c is on by one with a plain listpack, if the
// node is compressed.
func (l *List) decompress(c *btree.Cursor) {
	e := c.Entry()
	block := blockOf(e)
	if !Compressed(block) {
		return
	}
	n := NodeSize(block)
	h := l.arena.Alloc(n, mem.KindNode)
	ReadNode(mem.View(h, n), block)
	l.swap(c, e, h)
}

// compress compresses the node that c is on if this makes its block smaller.
func (l *List) compress(c *btree.Cursor) {
	e := c.Entry()
	block := blockOf(e)
	n := listpack.Size(block)
	if n < compressMin || n > compressMax {
		return
	}
	p := l.scratch()
	if p.packer == nil {
		p.packer = new(lzf.Packer)
	}
	// The packer notices that the result is too long only after it has written the item.
	space := p.buffer(&p.out, n+n/8+readBeyond)
	out, ok := p.packer.Append(space[:0], block[:n], n-compressGain)
	if !ok || mem.RoundSize(compressedHead+len(out)) >= mem.RoundSize(n) {
		return
	}
	h := l.arena.Alloc(compressedHead+len(out), mem.KindNode)
	to := mem.View(h, compressedHead+len(out))
	binary.LittleEndian.PutUint32(to, 0)
	binary.LittleEndian.PutUint32(to[compressedSize:], uint32(n))
	binary.LittleEndian.PutUint32(to[compressedLen:], uint32(len(out)))
	copy(to[compressedHead:], out)
	l.swap(c, e, h)
}

// swap replaces the block of the node e, which c is on, by the block h.
func (l *List) swap(c *btree.Cursor, e btree.Entry, h mem.Handle) {
	l.freeNode(e)
	e.A = uint64(h)
	c.Replace(e)
}

// nodeChanged notes that the node that the cursor is on has changed.
func (c *Cursor) nodeChanged() { c.dirty = c.l.lim.Depth > 0 }

// nodesChanged notes that added nodes were added or, if added is 0, that some were removed.
func (c *Cursor) nodesChanged(added int) {
	c.dirty, c.countChanged = c.l.lim.Depth > 0, true
	c.added += added
}

// finishChange ends a change of a sequence: it compresses nodes as the depth says, unless Hold
// was called, and saves the tree.
func (c *Cursor) finishChange() {
	if c.dirty && !c.hold {
		c.applyDepth()
	}
	c.l.nodes.Save(c.l.root, 0)
}

// Hold makes many changes through the cursor cheaper: until [Cursor.Release], a changed node is
// compressed only when the cursor leaves it.
func (c *Cursor) Hold() { c.hold = true }

// Release ends Hold.
func (c *Cursor) Release() {
	c.hold = false
	if c.dirty {
		c.finishChange()
	}
}

// applyDepth compresses and decompresses nodes near the cursor and near the ends of the list,
// as the depth says. The cursor keeps its place.
func (c *Cursor) applyDepth() {
	added, countChanged := c.added, c.countChanged
	c.dirty, c.countChanged, c.added = false, false, 0
	l := c.l
	if l.nodes.Len() == 0 || !countChanged && c.atEdge() {
		return
	}
	var w inner
	if l.findInner(&w, mem.Handle(c.node().A)) {
		switch {
		case w.inHead || w.inTail:
			if w.inHead {
				w.compress(l, &w.head, mem.Handle(w.tail.Entry().A), added, false)
			}
			if w.inTail {
				w.compress(l, &w.tail, mem.Handle(w.head.Entry().A), added, true)
			}
		default:
			c.compressAround(&w, added > 0)
		}
	}
	if c.lp != nil {
		c.open()
	}
}

// node returns the node that the cursor is on, or the last node if the cursor is after it.
func (c *Cursor) node() btree.Entry {
	if c.c.Valid() {
		return c.c.Entry()
	}
	e, _ := c.l.nodes.Edge(true)
	return e
}

// atEdge reports whether the cursor is on the first node or on the last.
func (c *Cursor) atEdge() bool {
	first, _ := c.l.nodes.Edge(false)
	last, _ := c.l.nodes.Edge(true)
	e := c.node()
	return e.A == first.A || e.A == last.A
}

// inner is the inner part of a sequence: the nodes that the depth wants compressed.
type inner struct {
	head, tail     btree.Cursor // first and last inner node
	before, behind mem.Handle   // the nodes next to the inner part, which are not compressed
	inHead, inTail bool         // where the node given to findInner is: before or after the inner part
}

// findInner decompresses the nodes at both ends, as many as the depth says, and sets w to the
// inner part between them. It returns false if there is no inner part. w also tells whether
// node is at one of the ends. O(depth).
func (l *List) findInner(w *inner, node mem.Handle) (found bool) {
	w.head, w.tail = l.nodes.First(), l.nodes.Last()
	for range l.lim.Depth {
		head, tail := w.head.Entry(), w.tail.Entry()
		w.inHead = w.inHead || mem.Handle(head.A) == node
		w.inTail = w.inTail || mem.Handle(tail.A) == node
		l.decompress(&w.head)
		if head.A == tail.A {
			return false
		}
		l.decompress(&w.tail)
		w.before, w.behind = mem.Handle(w.head.Entry().A), mem.Handle(w.tail.Entry().A)
		w.head.Next()
		if mem.Handle(w.head.Entry().A) == w.behind {
			return false
		}
		w.tail.Prev()
	}
	return true
}

// compress compresses count nodes, from c on or, if back is set, from c backwards. It stops
// after the node last.
func (w *inner) compress(l *List, c *btree.Cursor, last mem.Handle, count int, back bool) {
	for ; count > 0; count-- {
		end := mem.Handle(c.Entry().A) == last
		l.compress(c)
		if end {
			return
		}
		if back {
			c.Prev()
		} else {
			c.Next()
		}
	}
}

// compressAround compresses the node that the cursor is on, which must be an inner node. If
// both is set, it also compresses the nodes before and after this one, where they are inner
// nodes.
func (c *Cursor) compressAround(w *inner, both bool) {
	l := c.l
	if !c.c.Valid() {
		return
	}
	l.compress(&c.c)
	if !both {
		return
	}
	if beside := c.c; beside.Prev() && mem.Handle(beside.Entry().A) != w.before {
		l.compress(&beside)
	}
	if beside := c.c; beside.Next() && mem.Handle(beside.Entry().A) != w.behind {
		l.compress(&beside)
	}
}

// compressAll compresses and decompresses all nodes of the list as the depth says.
func (l *List) compressAll() {
	var w inner
	if l.lim.Depth <= 0 || l.nodes.Len() == 0 || !l.findInner(&w, 0) {
		return
	}
	for last := mem.Handle(w.tail.Entry().A); ; w.head.Next() {
		end := mem.Handle(w.head.Entry().A) == last
		l.compress(&w.head)
		if end {
			return
		}
	}
}

// Compressed reports whether any node of the list is compressed. O(nodes).
func (l *List) Compressed() (any bool) {
	l.Blocks(func(block []byte) { any = any || Compressed(block) })
	return any
}
