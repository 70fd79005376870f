// Package list is the Redis type list. A short list is packed: it is one listpack. A longer
// list is a sequence of nodes, listpacks of at most NodeBytes, in a counted tree.
//
// A List is a view of a record, good for one command: the caller holds the lock of
// the key's shard, and no other view of the record is in use. Returned bytes are
// borrowed until the next change. A list is never empty between commands: the
// caller deletes the key when Len has become 0.
//
// I1: no node of the sequence is empty. I2: only a node with one entry may be larger than the
// limits allow. I3: the weight of a node is the number of its entries. I4: a compressed node
// (compress.go) is in a smaller block than its listpack would need.
package list

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// NodeBytes bounds the size of a node of a sequence, whatever the limits say: a snapshot
// copies a node in one step.
const NodeBytes = 4 << 10

// Limits say how large a packed list, or a node of a sequence, may be. One of Entries and
// Bytes is 0.
type Limits struct {
	Entries int // list-max-listpack-size, if it is a number of entries
	Bytes   int // list-max-listpack-size, if it is a size, in bytes

	// Depth is list-compress-depth: how many nodes at each end are not compressed. If it
	// is 0, no node is compressed.
	Depth int
}

// LimitsOf returns the limits for a value of list-max-listpack-size: a number of entries, or
// -1 to -5 for 4 to 64 KB.
func LimitsOf(size int) Limits {
	if size >= 0 {
		return Limits{Entries: max(size, 1)}
	}
	return Limits{Bytes: 2 << 10 << min(-size, 5)}
}

// fits reports whether a packed list may have count entries and size bytes.
func (l Limits) fits(count, size int) bool {
	if l.Bytes > 0 {
		return size <= l.Bytes
	}
	return count <= l.Entries && size <= entriesBytes
}

// entriesBytes bounds the bytes of a listpack whose limit is a number of entries, as in Redis.
const entriesBytes = 8 << 10

// nodeFits reports whether a node of a sequence may have count entries and size bytes.
func (l Limits) nodeFits(count, size int) bool { return size <= NodeBytes && l.fits(count, size) }

// List is a view of the record of a list. Open sets it.
type List struct {
	arena *mem.Arena // arena of the value's blocks
	rec   mem.Handle // record of the list
	root  mem.Handle // root block, with the state of nodes
	nodes btree.Tree // nodes of the sequence, if the list is not packed
	cut   object.Cut // cuts of the sequence, for walks that read it
	pack  bool       // the list is one listpack
	lim   Limits
	buf   *[]byte     // scratch memory, which grows when needed
	comp  *compressor // scratch for compressed nodes; stays when another record is opened
}

// New makes the record of an empty list. The caller must add an entry before it stores the
// record under the key.
func New(a *mem.Arena, key []byte, access uint32) mem.Handle {
	return object.NewCollection(a, object.List, object.EncListpack, key, access)
}

// Open makes l the view of the record of a list. buf is scratch memory, which grows when needed.
func (l *List) Open(rec mem.Handle, lim Limits, buf *[]byte) {
	l.rec, l.root, l.lim, l.buf = rec, object.Root(rec), lim, buf
	l.arena = mem.ArenaOf(l.root)
	l.pack, l.cut = object.Load(rec).Encoding() == object.EncListpack, object.CutOf(rec)
	if !l.pack {
		l.nodes = btree.Load(l.root, 0, nil)
	}
}

// Len returns the number of entries. O(1).
func (l *List) Len() int {
	if l.pack {
		return listpack.Count(object.Packed(l.rec))
	}
	return int(l.nodes.Len())
}

// Packed reports whether the list is one listpack.
func (l *List) Packed() bool { return l.pack }

// Cursor is a place in a list: on an entry, or after the last one. It is valid until the
// list is changed without this cursor.
type Cursor struct {
	l    *List
	c    btree.Cursor // the node, if the list is a sequence
	lp   []byte       // listpack of the node, or of a packed list; nil if the sequence is empty
	p    int          // position in lp
	step int          // number of entries before p in lp

	scratch      bool // the node is compressed, and lp is a copy in scratch memory
	hold         bool // Hold was called, and Release was not yet
	dirty        bool // nodes have changed since applyDepth ran
	countChanged bool // the number of nodes has changed since applyDepth ran
	added        int  // number of nodes added since applyDepth ran
}

// At puts the cursor c on entry i (0 is the first), or after the last entry if there are
// fewer. O(log n).
func (l *List) At(i int, c *Cursor) {
	c.l = l
	if l.pack {
		c.lp = object.Packed(l.rec)
		c.seek(i)
		return
	}
	into := uint64(0)
	c.c, into = l.nodes.At(uint64(i))
	if !c.c.Valid() {
		if !c.c.Prev() {
			c.lp = nil
			return
		}
		into = c.c.Entry().B
	}
	c.open()
	c.seek(int(into))
}

// open sets lp to the listpack of the node that the tree cursor is on.
func (c *Cursor) open() {
	block := blockOf(c.c.Entry())
	if n := listpack.Size(block); n != 0 {
		c.lp, c.scratch = block[:n], false
		return
	}
	c.lp, c.scratch = c.l.decompressed(block), true
}

// seek goes to entry i of the listpack, or to its end if it has fewer entries.
func (c *Cursor) seek(i int) {
	c.step = i
	var ok bool
	if c.p, ok = listpack.Seek(c.lp, i); !ok {
		c.p, c.step = listpack.End(c.lp), listpack.Count(c.lp)
	}
}

// Valid reports whether the cursor is on an entry.
func (c *Cursor) Valid() bool { return c.lp != nil && c.p < listpack.End(c.lp) }

// Value returns the entry that the cursor is on, borrowed until the cursor moves.
func (c *Cursor) Value() listpack.Value {
	v, _ := listpack.At(c.lp, c.p)
	return v
}

// Next moves the cursor to the next entry. If there is none, it moves after the last entry and
// returns false.
func (c *Cursor) Next() bool {
	if !c.Valid() {
		return false
	}
	c.p = listpack.Next(c.lp, c.p)
	c.step++
	return c.enter()
}

// enter moves a cursor that is after the last entry of its node to the next node. It returns false
// if there is no next node.
func (c *Cursor) enter() bool {
	if c.p < listpack.End(c.lp) {
		return true
	}
	if c.dirty {
		c.applyDepth()
	}
	if c.l.pack || !c.c.Next() {
		if !c.l.pack {
			c.c.Prev()
		}
		return false
	}
	c.open()
	c.p, c.step = listpack.HeaderSize, 0
	return true
}

// Prev moves the cursor to the entry before. On the first entry it does not move and returns false.
func (c *Cursor) Prev() bool {
	if !c.enterBack() {
		return false
	}
	c.p = listpack.Prev(c.lp, c.p)
	c.step--
	return true
}

// enterBack moves a cursor that is on the first entry of its node after the last entry of the node before. It returns false if no
// entry is before the cursor.
func (c *Cursor) enterBack() bool {
	if c.lp == nil {
		return false
	}
	if c.step == 0 {
		if c.dirty {
			c.applyDepth()
		}
		if c.l.pack || !c.c.Prev() {
			return false
		}
		c.open()
		c.p, c.step = listpack.End(c.lp), int(c.c.Entry().B)
	}
	return true
}

// Take returns the entry that the cursor is on and moves the cursor to the next entry. The
// bytes are borrowed until the cursor moves again.
func (c *Cursor) Take() (v listpack.Value) {
	v, c.p = listpack.At(c.lp, c.p)
	c.step++
	if c.p == listpack.End(c.lp) {
		c.enter()
	}
	return v
}

// Run returns the rest of the cursor's node, borrowed: n entries of the listpack lp, from
// position p on.
func (c *Cursor) Run() (lp []byte, p, n int) { return c.lp, c.p, listpack.Count(c.lp) - c.step }

// Skip moves the cursor over the first n entries that [Cursor.Run] returned. p is the position
// after them.
func (c *Cursor) Skip(p, n int) {
	c.p = p
	c.step += n
	c.enter()
}

// Insert inserts a value before the entry that the cursor is on. The cursor is on the new entry
// afterwards. The bytes of value must not lie in the list. Call [List.Grow] first: Insert does not
// change the encoding.
func (c *Cursor) Insert(value []byte) {
	l := c.l
	*l.buf = listpack.AppendEntry((*l.buf)[:0], listpack.Of(value))
	if l.pack {
		c.lp = object.SplicePacked(l.arena, l.rec, c.lp, c.p, c.p, *l.buf, 1)
		return
	}
	c.insertNode(*l.buf)
	c.finishChange()
}

// insertNode is Insert for a sequence and an encoded entry.
func (c *Cursor) insertNode(entry []byte) {
	l := c.l
	if c.lp == nil { // the sequence is empty
		c.newNode(entry, false)
		return
	}
	count := listpack.Count(c.lp)
	if l.lim.nodeFits(count+1, len(c.lp)+len(entry)) {
		c.spliceNode(c.p, c.p, entry, 1)
		return
	}
	switch c.step {
	case count:
		c.newNode(entry, true)
	case 0:
		if c.c.Prev() { // perhaps the node before has room at its end
			c.open()
			c.p, c.step = listpack.End(c.lp), listpack.Count(c.lp)
			if l.lim.nodeFits(c.step+1, len(c.lp)+len(entry)) {
				c.spliceNode(c.p, c.p, entry, 1)
				return
			}
			c.newNode(entry, true)
			return
		}
		c.newNode(entry, false)
	default:
		c.divide()
		c.insertNode(entry)
	}
}

// fullSizeFrom is the number of nodes, about, from which on a new node at an end of a list gets
// a block as large as that of its neighbour: the node will probably be as full soon.
const fullSizeFrom = 8

// newNode inserts a node with one entry after the present node if behind is set, else before
// it. The cursor is on this entry afterwards.
func (c *Cursor) newNode(entry []byte, behind bool) {
	l := c.l
	atEnd := !behind
	if behind {
		if !c.c.Next() {
			c.c, atEnd = l.nodes.End(), true
		}
	} else if !c.c.Valid() {
		c.c = l.nodes.First()
	}
	size := listpack.EmptySize + len(entry)
	if atEnd && c.lp != nil && l.nodes.Len() >= fullSizeFrom*uint64(listpack.Count(c.lp)) {
		size = max(size, min(cap(c.lp), NodeBytes))
	}
	h := l.arena.Alloc(size, mem.KindNode)
	buf := mem.View(h, mem.BlockSize(h))
	empty := listpack.New(buf)
	c.lp = listpack.Splice(buf, empty, listpack.HeaderSize, listpack.HeaderSize, entry, 1)
	c.p, c.step, c.scratch = listpack.HeaderSize, 0, false
	c.c.Insert(l.arena, btree.Entry{A: uint64(h), B: 1})
	c.nodesChanged(1)
}

// divide splits the present node before the entry that the cursor is on. The cursor is after
// the last entry of the first half afterwards.
func (c *Cursor) divide() {
	l := c.l
	tail := c.lp[c.p:listpack.End(c.lp)]
	moved := listpack.Count(c.lp) - c.step
	h := l.arena.Alloc(listpack.EmptySize+len(tail), mem.KindNode)
	buf := mem.View(h, mem.BlockSize(h))
	listpack.Splice(buf, listpack.New(buf), listpack.HeaderSize, listpack.HeaderSize, tail, moved)
	c.spliceNode(c.p, listpack.End(c.lp), nil, -moved)
	if !c.c.Next() {
		c.c = l.nodes.End()
	}
	c.c.Insert(l.arena, btree.Entry{A: uint64(h), B: uint64(moved)})
	c.c.Prev()
	c.nodesChanged(1)
}

// spliceNode is listpack.Splice for the present node. It moves the node to another block if needed.
func (c *Cursor) spliceNode(from, to int, entries []byte, change int) {
	l := c.l
	e := c.c.Entry()
	need := len(c.lp) + len(entries) - (to - from)
	// A node that shrinks moves to another block when its block is twice as large as needed.
	if !c.scratch && need <= cap(c.lp) && (need >= len(c.lp) || mem.RoundSize(need)*2 >= cap(c.lp)) {
		if l.cut.On() {
			l.cut.KeepNode(l.arena, mem.Handle(e.A))
		}
		c.lp = listpack.Splice(c.lp[:cap(c.lp)], c.lp, from, to, entries, change)
	} else {
		h := l.arena.Alloc(l.blockSize(need, cap(c.lp)), mem.KindNode)
		c.lp = listpack.Splice(mem.View(h, mem.BlockSize(h)), c.lp, from, to, entries, change)
		l.freeNode(e)
		e.A, c.scratch = uint64(h), false
	}
	e.B = uint64(int(e.B) + change)
	c.c.Replace(e)
	c.nodeChanged()
}

// blockSize returns the size of the block to allocate for a node of need bytes, which had have bytes
// before. A node that grows gets half as much more, as it will probably grow up to NodeBytes.
func (l *List) blockSize(need, have int) int {
	if need > have && need < NodeBytes {
		return min(need+need/2, NodeBytes)
	}
	return need
}

// Delete removes the entry that the cursor is on. The cursor is on the next entry afterwards.
func (c *Cursor) Delete() {
	l := c.l
	next := listpack.Next(c.lp, c.p)
	if l.pack {
		c.lp = object.SplicePacked(l.arena, l.rec, c.lp, c.p, next, nil, -1)
		return
	}
	if c.c.Entry().B > 1 {
		c.spliceNode(c.p, next, nil, -1)
		c.merge()
		c.enter()
	} else {
		l.freeNode(c.c.Delete(l.arena))
		c.nodesChanged(0)
		c.reopen()
	}
	c.finishChange()
}

// reopen is called after nodes were deleted: it puts the cursor on the first entry of the node
// that the tree cursor is on, or after the last entry of the list if there is no such node.
func (c *Cursor) reopen() {
	if c.c.Valid() {
		c.open()
		c.p, c.step = listpack.HeaderSize, 0
		return
	}
	if !c.c.Prev() {
		c.lp = nil
		return
	}
	c.open()
	c.p, c.step = listpack.End(c.lp), int(c.c.Entry().B)
}

// mergeShare: a node smaller than NodeBytes/mergeShare is merged with the next one if possible.
const mergeShare = 4

// merge appends the entries of the next node to the present node if both are small.
func (c *Cursor) merge() {
	if len(c.lp) > NodeBytes/mergeShare {
		return
	}
	l := c.l
	after := c.c
	if !after.Next() {
		return
	}
	e := after.Entry()
	count := listpack.Count(c.lp) + int(e.B)
	if size := len(c.lp) + NodeSize(blockOf(e)) - listpack.EmptySize; size > NodeBytes/2 || !l.lim.nodeFits(count, size) {
		return
	}
	lp := l.open(e)
	end := listpack.End(c.lp)
	c.spliceNode(end, end, lp[listpack.HeaderSize:listpack.End(lp)], int(e.B))
	l.freeNode(e)
	here := c.c
	if here.Next() {
		here.Delete(l.arena)
	}
	c.nodesChanged(0)
	at, p, step := c.lp, c.p, c.step
	c.c = here
	if !c.c.Prev() {
		c.c = l.nodes.First()
	}
	c.lp, c.p, c.step = at, p, step
}

// Replace replaces the entry that the cursor is on by another value. Call [List.Grow] first:
// Replace does not change the encoding.
func (c *Cursor) Replace(value []byte) {
	l := c.l
	*l.buf = listpack.AppendEntry((*l.buf)[:0], listpack.Of(value))
	next := listpack.Next(c.lp, c.p)
	size := len(c.lp) + len(*l.buf) - (next - c.p)
	switch {
	case l.pack:
		c.lp = object.SplicePacked(l.arena, l.rec, c.lp, c.p, next, *l.buf, 0)
	case c.c.Entry().B == 1 || l.lim.nodeFits(listpack.Count(c.lp), size):
		c.spliceNode(c.p, next, *l.buf, 0)
		c.finishChange()
	default:
		c.Insert(value)
		c.Next()
		c.Delete()
		c.Prev()
	}
}

// Unpack turns a packed list into a sequence.
func (l *List) Unpack() {
	lp := object.Packed(l.rec)
	old := object.Root(l.rec)
	l.nodes, l.pack = btree.New(nil), false
	l.root = object.NewRoot(l.arena, object.EncQuicklist)
	for p := listpack.HeaderSize; p < listpack.End(lp); {
		from, n := p, 0
		for p < listpack.End(lp) {
			next := listpack.Next(lp, p)
			if n > 0 && !l.lim.nodeFits(n+1, listpack.EmptySize+next-from) {
				break
			}
			p = next
			n++
		}
		h := l.arena.Alloc(listpack.EmptySize+p-from, mem.KindNode)
		buf := mem.View(h, mem.BlockSize(h))
		listpack.Splice(buf, listpack.New(buf), listpack.HeaderSize, listpack.HeaderSize, lp[from:p], n)
		c := l.nodes.End()
		c.Insert(l.arena, btree.Entry{A: uint64(h), B: uint64(n)})
	}
	l.compressAll()
	l.nodes.Save(l.root, 0)
	object.SetRoot(l.rec, l.root, object.EncQuicklist)
	mem.Free(old, mem.KindNode)
}
