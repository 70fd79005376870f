// Package stream is the Redis type stream: entries of fields and values in the order of their
// ids, and groups of consumers that share the entries among them.
//
// Entries are stored in nodes: listpacks in the format of RDB files (node.go). A tree holds the
// nodes, ordered by the id of the first entry of each. An entry is pending if it was given to a
// consumer that has not acknowledged it. A group has a tree of its pending entries and a tree
// of its consumers, and each consumer has a tree of the entries that are pending with it. See
// data/object/streamblocks.go for the blocks of memory.
//
// A Stream is a view of a record, good for one command: the caller holds the lock of
// the key's shard, and no other view of the record is in use. Returned bytes are
// borrowed until the next change. Unlike other values a stream may be empty.
//
// I1: each entry has a greater id than the one before, and no id is greater than LastID. I2: a
// node has at least one entry, deleted or not; only in the first node all entries may be
// deleted (trimming by id leaves it so). I3: a node without its last entry is within NodeBytes
// and the limits. I4: an entry that is pending in a group is pending with exactly one of its
// consumers, or is released (order.go), except between AddUnassigned and Assign or Release.
//
// The package does not read a clock. Some counters (MaxDeleted, the times of consumers) change
// only when the caller sets them, since commands differ in what they count.
package stream

import (
	"encoding/binary"

	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// NodeBytes bounds the size of a node, whatever the limits say: a snapshot copies a node in one
// step.
const NodeBytes = 4 << 10

// Limits say how large a node may become before a new one is begun; 0 means no limit.
type Limits struct {
	Bytes   int // stream-node-max-bytes
	Entries int // stream-node-max-entries, deleted ones included
}

// Stream is a view of the record of a stream. Open sets it.
type Stream struct {
	arena *mem.Arena // arena of the value's blocks
	rec   mem.Handle // record
	root  mem.Handle // root block
	nodes btree.Tree // nodes with the entries
	cut   object.Cut // cuts of the stream, for walks that read it
	buf   *[]byte    // scratch memory, which grows when needed
}

// New makes the record of an empty stream.
func New(a *mem.Arena, key []byte, access uint32) mem.Handle {
	return object.NewCollection(a, object.Stream, object.EncStream, key, access)
}

// Open makes s the view of the record of a stream. buf is scratch memory, which grows when needed.
func (s *Stream) Open(rec mem.Handle, buf *[]byte) {
	s.rec, s.root, s.buf = rec, object.Root(rec), buf
	s.arena = mem.ArenaOf(s.root)
	s.nodes = btree.Load(s.root, object.StreamNodesAt, object.StreamNodeSeq)
	s.cut = object.CutOf(rec)
}

// Record returns the record that the stream was opened with.
func (s *Stream) Record() mem.Handle { return s.rec }

// keepNode must be called before the node that the cursor is on is changed in place: it keeps a
// copy for walks that have still to read the node.
func (s *Stream) keepNode(c *btree.Cursor) {
	if s.cut.On() {
		s.cut.KeepNode(s.arena, mem.Handle(c.Entry().B))
	}
}

// freeNode frees a node that was removed from the stream. If a walk has still to read the node,
// the walk becomes its owner instead.
func (s *Stream) freeNode(h mem.Handle) {
	if s.cut.On() {
		s.cut.FreeNode(h)
		return
	}
	mem.Free(h, mem.KindNode)
}

func (s *Stream) saveNodes() { s.nodes.Save(s.root, object.StreamNodesAt) }

func loadID(h mem.Handle, at int) ID { return ID{mem.Load64(h, at), mem.Load64(h, at+8)} }

func storeID(h mem.Handle, at int, id ID) {
	mem.Store64(h, at, id.Ms)
	mem.Store64(h, at+8, id.Seq)
}

// Len returns the number of entries. O(1).
func (s *Stream) Len() uint64 { return mem.Load64(s.root, object.StreamLenAt) }

// grow adds by, which may be negative, to the number of entries.
func (s *Stream) grow(by int) { mem.Store64(s.root, object.StreamLenAt, s.Len()+uint64(by)) }

// LastID returns the greatest id that an entry ever had, or the id that SetLastID has set.
func (s *Stream) LastID() ID { return loadID(s.root, object.StreamLastAt) }

// SetLastID sets LastID. It must not be less than the id of any entry.
func (s *Stream) SetLastID(id ID) { storeID(s.root, object.StreamLastAt, id) }

// MaxDeleted returns the id that SetMaxDeleted has set, or 0-0.
func (s *Stream) MaxDeleted() ID { return loadID(s.root, object.StreamDeletedAt) }

// SetMaxDeleted sets the greatest id of an entry that was deleted by its id (XDEL).
func (s *Stream) SetMaxDeleted(id ID) { storeID(s.root, object.StreamDeletedAt, id) }

// Added returns how many entries were ever added.
func (s *Stream) Added() uint64 { return mem.Load64(s.root, object.StreamAddedAt) }

// SetAdded sets Added.
func (s *Stream) SetAdded(n uint64) { mem.Store64(s.root, object.StreamAddedAt, n) }

// NodeCount returns the number of nodes. O(1).
func (s *Stream) NodeCount() int { return int(s.nodes.Len()) }

// FirstID returns the id of the first entry, 0-0 if there is none.
func (s *Stream) FirstID() ID {
	if c := s.Seek(ID{}); c.Valid() {
		return c.ID()
	}
	return ID{}
}

// Counters returns the counters that tell the history of the stream.
func (s *Stream) Counters() Counters {
	return Counters{
		Length: s.Len(), Added: s.Added(),
		First: s.FirstID(), Last: s.LastID(), MaxDeleted: s.MaxDeleted(),
	}
}

// Append adds an entry at the end and updates Len, Added and LastID. The id must be greater
// than LastID. pairs are fields and values in turn, of at most 1 GB in all; their bytes must
// not lie in the stream. O(log n).
func (s *Stream) Append(id ID, pairs [][]byte, lim Limits) {
	c := s.nodes.Last()
	if !c.Valid() {
		s.newNode(c, id, pairs)
	} else if n := nodeAt(c.Entry()); n.full(pairs, lim) {
		s.shrinkToFit(&c, n)
		s.newNode(s.nodes.End(), id, pairs)
	} else {
		s.extend(&c, n, id, pairs)
	}
	s.saveNodes()
	s.grow(1)
	s.SetAdded(s.Added() + 1)
	s.SetLastID(id)
}

// newNode adds a node with one entry at the end of the stream, where the cursor end is.
func (s *Stream) newNode(end btree.Cursor, id ID, pairs [][]byte) {
	b, entries := appendHead((*s.buf)[:0], pairs)
	b, n := appendNodeEntry(b, ID{}, true, pairs)
	*s.buf = b
	h := s.arena.Alloc(object.StreamNodeHead+listpack.EmptySize+len(b), mem.KindNode)
	block := mem.View(h, mem.BlockSize(h))
	binary.BigEndian.PutUint64(block, id.Ms)
	binary.BigEndian.PutUint64(block[8:], id.Seq)
	block = block[object.StreamNodeHead:]
	listpack.Splice(block, listpack.New(block), listpack.HeaderSize, listpack.HeaderSize, b, entries+n)
	end.Insert(s.arena, btree.Entry{A: id.Ms, B: uint64(h)})
}

// extend adds an entry to the last node n, which the cursor is on.
func (s *Stream) extend(c *btree.Cursor, n node, id ID, pairs [][]byte) {
	b, entries := appendNodeEntry((*s.buf)[:0], ID{id.Ms - n.base.Ms, id.Seq - n.base.Seq}, n.sameFields(pairs), pairs)
	*s.buf = b
	s.reserve(c, &n, len(b)+countGrowthMax)
	s.keepNode(c)
	lp := n.lp
	lp = listpack.Splice(lp[:cap(lp)], lp, listpack.End(lp), listpack.End(lp), b, entries)
	setCount(lp, n.live+1, n.dead)
}

// reserve makes room for more bytes in the node n, which the cursor is on. It moves the node to
// a larger block if needed.
func (s *Stream) reserve(c *btree.Cursor, n *node, more int) {
	need := len(n.lp) + more
	if need <= cap(n.lp) {
		return
	}
	size := object.StreamNodeHead + need
	if size < NodeBytes {
		size = min(size+size/2, NodeBytes)
	}
	s.move(c, n, size)
}

// shrinkToFit moves a node that gets no more entries to a smaller block, if its block has much
// free space.
func (s *Stream) shrinkToFit(c *btree.Cursor, n node) {
	size := object.StreamNodeHead + len(n.lp)
	if mem.RoundSize(size) < mem.BlockSize(mem.Handle(c.Entry().B)) {
		s.move(c, &n, size)
	}
}

// move moves the node n, which the cursor is on, to a block of size bytes.
func (s *Stream) move(c *btree.Cursor, n *node, size int) {
	e := c.Entry()
	old := mem.Handle(e.B)
	used := object.StreamNodeHead + len(n.lp)
	h := s.arena.Alloc(size, mem.KindNode)
	block := mem.View(h, mem.BlockSize(h))
	copy(block, mem.View(old, used))
	c.Replace(btree.Entry{A: e.A, B: uint64(h)})
	s.freeNode(old)
	n.lp = block[object.StreamNodeHead:used]
}

// Delete deletes an entry by its id and reports whether it was there. It does not change
// MaxDeleted. O(log n).
func (s *Stream) Delete(id ID) bool {
	c := s.Seek(id)
	if !c.Valid() || c.ID() != id {
		return false
	}
	s.grow(-1)
	if c.node.live == 1 {
		s.dropNode(&c.c)
		return true
	}
	s.keepNode(&c.c)
	markDeleted(c.node.lp, c.p)
	live, dead := c.node.live-1, c.node.dead+1
	s.recount(&c.c, &c.node, live, dead)
	if dead >= 2*live && len(c.node.lp) >= purgeMin {
		s.purge(&c.c)
	}
	return true
}

// recount sets the numbers of live and dead entries in the node n, which the cursor is on. It
// makes room if the numbers need more bytes.
func (s *Stream) recount(c *btree.Cursor, n *node, live, dead int) {
	if need := countsSize(live, dead) - countsSize(n.live, n.dead); need > 0 {
		s.reserve(c, n, need)
		s.saveNodes()
	}
	setCount(n.lp, live, dead)
}

// dropNode removes the node that the cursor is on. The cursor is on the next node afterwards.
func (s *Stream) dropNode(c *btree.Cursor) {
	s.freeNode(mem.Handle(c.Delete(s.arena).B))
	s.saveNodes()
}

// Has reports whether there is an entry of this id. O(log n).
func (s *Stream) Has(id ID) bool {
	c := s.Seek(id)
	return c.Valid() && c.ID() == id
}

// AddNode adds a node from an RDB file after the others. base is the id of the node, lp its
// listpack, which is copied. CheckNode must have accepted the listpack, with the right numbers of
// entries. base must be greater than the ids of all entries. Of the counters AddNode updates only
// Len.
func (s *Stream) AddNode(base ID, lp []byte) {
	h := s.arena.Alloc(object.StreamNodeHead+len(lp), mem.KindNode)
	block := mem.View(h, object.StreamNodeHead+len(lp))
	binary.BigEndian.PutUint64(block, base.Ms)
	binary.BigEndian.PutUint64(block[8:], base.Seq)
	copy(block[object.StreamNodeHead:], lp)
	c := s.nodes.End()
	c.Insert(s.arena, btree.Entry{A: base.Ms, B: uint64(h)})
	s.saveNodes()
	n := nodeAt(btree.Entry{A: base.Ms, B: uint64(h)})
	s.grow(n.live)
}

// NodeCursor is a place among the nodes of a stream: on a node, or after the last one.
type NodeCursor struct{ c btree.Cursor }

// Nodes returns a cursor on the first node whose id is from or greater.
func (s *Stream) Nodes(from ID) NodeCursor {
	var seq [8]byte
	return NodeCursor{s.nodes.Seek(idKey(from, &seq))}
}

// Valid reports whether the cursor is on a node.
func (c *NodeCursor) Valid() bool { return c.c.Valid() }

// Next moves the cursor to the next node. If there is none, it moves after the last node and
// returns false.
func (c *NodeCursor) Next() bool { return c.c.Next() }

// Node returns the id and the listpack of the node that the cursor is on, as they stand in RDB
// files. lp is borrowed.
func (c *NodeCursor) Node() (base ID, lp []byte) {
	e := c.c.Entry()
	base, lp = openNode(e)
	return base, lp[:len(lp):len(lp)]
}

// idKey returns the key of an id in a tree that is ordered by ids. seq is scratch memory for it.
func idKey(id ID, seq *[8]byte) btree.Key {
	binary.BigEndian.PutUint64(seq[:], id.Seq)
	return btree.Key{A: id.Ms, Name: seq[:]}
}

// RadixNodes returns how many nodes the radix tree of Redis would have for this stream, as
// XINFO STREAM shows it. The keys of this tree are the ids of our nodes. It has one node for
// each key, one for each place where keys begin to differ, and one for each run of common bytes
// between such places. O(NodeCount).
func (s *Stream) RadixNodes() int {
	if s.NodeCount() == 0 {
		return 1
	}
	var r radix
	for c := s.nodes.First(); c.Valid(); c.Next() {
		var key radixKey
		copy(key[:], mem.View(mem.Handle(c.Entry().B), len(key)))
		r.add(key)
	}
	r.leaf(-1)
	for r.depth > 0 {
		r.pop(-1)
	}
	return r.nodes
}

// radixKey is the id of a node, big-endian.
type radixKey [16]byte

// radix counts the nodes of a radix tree. Its keys must be added in ascending order.
type radix struct {
	nodes int                  // nodes counted so far
	last  radixKey             // key that was added last
	begun bool                 // a key was added
	split int                  // first byte that differs between last and the key before; -1: no key before
	stack [len(radixKey{})]int // bytes of last at which other keys differ from it, ascending
	depth int                  // number of entries in stack
}

// add adds the next key.
func (r *radix) add(key radixKey) {
	if !r.begun {
		r.begun, r.last, r.split = true, key, -1
		return
	}
	at := 0
	for r.last[at] == key[at] {
		at++
	}
	r.leaf(at)
	for r.depth > 0 && r.stack[r.depth-1] > at {
		r.pop(at)
	}
	if r.depth == 0 || r.stack[r.depth-1] < at {
		r.stack[r.depth] = at
		r.depth++
	}
	r.last, r.split = key, at
}

// leaf counts the nodes for the last key: its own, and perhaps one for the run of bytes before
// it. next is the first byte in which the following key differs from it, -1 if there is none.
func (r *radix) leaf(next int) {
	r.nodes++
	if len(r.last)-max(r.split, next) > 1 {
		r.nodes++
	}
}

// pop removes the deepest place from the stack, since no more keys differ there, and counts its
// nodes. above is the first byte in which the next key differs from the last one.
func (r *radix) pop(above int) {
	r.depth--
	at := r.stack[r.depth]
	if r.depth > 0 {
		above = max(above, r.stack[r.depth-1])
	}
	r.nodes++
	if at-above > 1 {
		r.nodes++
	}
}
