package stream

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
)

// Cursor is a place in a stream: on an entry that is not deleted, before the first one or after
// the last one. It is valid until the next change of the stream.
type Cursor struct {
	c    btree.Cursor // place in the tree of nodes
	node node         // node of the entry
	on   bool         // the cursor is on an entry

	p     int // position of the entry in the listpack of the node
	id    ID  // id of the entry
	flags int // flags of the entry
	count int // number of fields of the entry
	data  int // position of its first field or, with flagSame, of its first value; 0: not read
	field int // position of the field that Pair returns next, with flagSame
	value int // position of the value that Pair returns next or, without flagSame, of its field
	left  int // number of pairs that Pair has not returned yet
}

// Seek returns a cursor on the first entry whose id is from or greater. O(log n).
func (s *Stream) Seek(from ID) Cursor {
	c := s.seekNode(from)
	if c.on {
		for c.forward(); c.on && (c.id.Less(from) || c.flags&flagDeleted != 0); c.forward() {
		}
	}
	c.rewind()
	return c
}

// Entries returns a cursor on the first entry of a single node, which may be in no stream. base
// and lp are what NodeCursor.Node returns; lp is borrowed as long as the cursor is used. The
// cursor does not go beyond this node.
func Entries(base ID, lp []byte) Cursor {
	c := Cursor{c: new(btree.Tree).First(), node: nodeOf(base, lp), on: true}
	c.node.findFirst()
	c.p = c.node.first
	c.Next()
	return c
}

// SeekBack returns a cursor on the last entry whose id is to or less. O(log n).
func (s *Stream) SeekBack(to ID) Cursor {
	c := s.seekNode(to)
	if !c.on {
		return c
	}
	// Entries with ids up to the one sought are in this node or in nodes before it.
	for c.p < listpack.End(c.node.lp) {
		c.read()
		if to.Less(c.id) {
			break
		}
		c.p = c.end()
	}
	for c.back(); c.on && c.flags&flagDeleted != 0; c.back() {
	}
	c.rewind()
	return c
}

// seekNode returns a cursor before the first entry of the node in which id belongs: the last
// node whose id is not greater, else the first node.
func (s *Stream) seekNode(id ID) (c Cursor) {
	var seq [8]byte
	c.c = s.nodes.Seek(idKey(id, &seq))
	if !c.c.Valid() || !c.startsAt(id) {
		c.c.Prev()
	}
	c.on = c.c.Valid()
	if c.on {
		c.open()
	}
	return c
}

// startsAt reports whether the node that the tree cursor is on has this id.
func (c *Cursor) startsAt(id ID) bool {
	base, _ := openNode(c.c.Entry())
	return base == id
}

// open decodes the node that the tree cursor is on, and goes before its first entry.
func (c *Cursor) open() {
	c.node = nodeAt(c.c.Entry())
	c.node.findFirst()
	c.p, c.data = c.node.first, 0
}

// read decodes the entry at position p.
func (c *Cursor) read() {
	lp := c.node.lp
	var ms, seq int
	c.flags, c.data = intAt(lp, c.p)
	ms, c.data = intAt(lp, c.data)
	seq, c.data = intAt(lp, c.data)
	c.id = ID{c.node.base.Ms + uint64(ms), c.node.base.Seq + uint64(seq)}
	c.count = c.node.fields
	if c.flags&flagSame == 0 {
		c.count, c.data = intAt(lp, c.data)
	}
}

// end returns the position after the entry.
func (c *Cursor) end() int {
	n := 1 + c.count
	if c.flags&flagSame == 0 {
		n += c.count
	}
	return listpack.Skip(c.node.lp, c.data, n)
}

// forward moves to the next entry, which may be deleted.
func (c *Cursor) forward() {
	if c.data != 0 {
		c.p = c.end()
	}
	if c.p >= listpack.End(c.node.lp) {
		c.on = c.c.Next()
		if !c.on {
			return
		}
		c.open()
	}
	c.read()
}

// back moves to the entry before, which may be deleted.
func (c *Cursor) back() {
	if c.p <= c.node.first {
		c.on = c.c.Prev()
		if !c.on {
			return
		}
		c.open()
		c.p = listpack.End(c.node.lp)
	}
	lp := c.node.lp
	c.p = listpack.Prev(lp, c.p)
	n, _ := intAt(lp, c.p)
	for range n {
		c.p = listpack.Prev(lp, c.p)
	}
	c.read()
}

// Valid reports whether the cursor is on an entry.
func (c *Cursor) Valid() bool { return c.on }

// Next moves the cursor to the next entry. If there is none, it returns false and the cursor is
// not valid any more.
func (c *Cursor) Next() bool {
	for c.forward(); c.on && c.flags&flagDeleted != 0; c.forward() {
	}
	c.rewind()
	return c.on
}

// NextIs is Next for a cursor that may be invalid, and reports whether it arrives at the entry with this id. Pending entries are
// mostly neighbours, so a walk over them tries NextIs before Seek.
func (c *Cursor) NextIs(id ID) bool { return c.on && c.Next() && c.id == id }

// Prev moves the cursor to the entry before. If there is none, it returns false and the cursor
// is not valid any more.
func (c *Cursor) Prev() bool {
	for c.back(); c.on && c.flags&flagDeleted != 0; c.back() {
	}
	c.rewind()
	return c.on
}

// ID returns the id of the entry.
func (c *Cursor) ID() ID { return c.id }

// Fields returns the number of fields of the entry.
func (c *Cursor) Fields() int { return c.count }

// rewind makes Pair begin with the first pair of the entry.
func (c *Cursor) rewind() {
	c.left, c.field, c.value = c.count, c.node.fieldsAt, c.data
}

// Pair returns the next field of the entry and its value, borrowed. It may be called Fields
// times after each move of the cursor.
func (c *Cursor) Pair() (field, value listpack.Value) {
	lp := c.node.lp
	c.left--
	if c.flags&flagSame != 0 {
		field, c.field = listpack.At(lp, c.field)
	} else {
		field, c.value = listpack.At(lp, c.value)
	}
	value, c.value = listpack.At(lp, c.value)
	return field, value
}
