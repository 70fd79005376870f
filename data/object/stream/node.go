package stream

import (
	"encoding/binary"
	"math"

	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A node is a listpack in the same format as in Redis:
//
//	node:  | entries | deleted entries | number of fields | field ... field | 0 | entry ... entry |
//	entry, with flagSame:
//	       | flags | ms - base.ms | seq - base.seq | value ... value | n |
//	entry, without flagSame:
//	       | flags | ms - base.ms | seq - base.seq | number of fields | field | value | ... | n |
//
// base is the id of the node: that of the first entry that was added to it. The node begins
// with the fields of this entry; an entry with flagSame has the same fields and does not repeat
// them. n is the number of listpack elements of the entry before n itself, so that entries can
// be read backwards; the 0 marks the end for such a reader. A deleted entry only gets a flag;
// its bytes are freed with the node, or by purge.go.

// The flags of an entry.
const (
	flagDeleted = 1 << iota // the entry was deleted
	flagSame                // the entry has the fields at the start of the node
)

// countGrowthMax bounds by how many bytes the numbers at the start of a node can grow when an entry
// is added.
const countGrowthMax = 8

// node is a node with its first elements decoded.
type node struct {
	base       ID     // id of the node
	lp         []byte // listpack; its capacity reaches to the end of the block
	live, dead int    // numbers of entries that are not deleted, and of deleted ones
	fields     int    // number of fields at the start of the node
	fieldsAt   int    // position of the first field
	first      int    // position of the first entry, after findFirst
}

// openNode returns the id and the listpack of a node from its entry in the tree.
func openNode(e btree.Entry) (base ID, lp []byte) {
	h := mem.Handle(e.B)
	block := mem.View(h, mem.BlockSize(h))
	base = ID{e.A, binary.BigEndian.Uint64(block[8:])}
	return base, listpack.Open(block[object.StreamNodeHead:])
}

// nodeAt decodes a node from its entry in the tree. Call findFirst to set first.
func nodeAt(e btree.Entry) node { return nodeOf(openNode(e)) }

// nodeOf decodes a node, which may be in no stream. Call findFirst to set first.
func nodeOf(base ID, lp []byte) (n node) {
	n.base, n.lp = base, lp
	p := listpack.HeaderSize
	n.live, p = intAt(n.lp, p)
	n.dead, p = intAt(n.lp, p)
	n.fields, n.fieldsAt = intAt(n.lp, p)
	return n
}

// Emptied reports whether all entries in the listpack of a node are deleted.
func Emptied(lp []byte) bool {
	live, _ := intAt(lp, listpack.HeaderSize)
	return live == 0
}

// BeginsEmptied reports whether all entries in the first node of the stream in a record are deleted.
func BeginsEmptied(rec mem.Handle) bool {
	var s Stream
	s.Open(rec, nil)
	c := s.nodes.First()
	return c.Valid() && nodeAt(c.Entry()).live == 0
}

// findFirst sets n.first.
func (n *node) findFirst() {
	n.first = listpack.Next(n.lp, listpack.Skip(n.lp, n.fieldsAt, n.fields))
}

// intAt returns the integer at position p of a listpack and the position after it.
func intAt(lp []byte, p int) (v, next int) {
	value, next := listpack.At(lp, p)
	return int(value.Int), next
}

// full reports whether an entry of these fields and values must go to a new node. As in Redis
// the size of an entry is the length of its strings, without the bytes that the encoding adds.
func (n *node) full(pairs [][]byte, lim Limits) bool {
	size := len(n.lp)
	for _, b := range pairs {
		size += len(b)
	}
	limit := lim.Bytes // size of a node that gets no more entries
	if limit == 0 || limit > NodeBytes {
		limit = NodeBytes // COMPAT: stream-node-size: a step of a snapshot stays short
	}
	return size >= limit || lim.Entries > 0 && n.live+n.dead >= lim.Entries
}

// sameFields reports whether the fields of pairs are those at the start of the
// node.
func (n *node) sameFields(pairs [][]byte) bool {
	if n.fields != len(pairs)/2 {
		return false
	}
	p := n.fieldsAt
	for i := 0; i < len(pairs); i += 2 {
		if !listpack.Equal(n.lp, p, listpack.Of(pairs[i])) {
			return false
		}
		p = listpack.Next(n.lp, p)
	}
	return true
}

func appendInt(dst []byte, n int) []byte {
	return listpack.AppendEntry(dst, listpack.Value{Int: int64(n)})
}

// appendHead appends the elements at the start of a node whose first entry has the fields of
// pairs, and returns their number.
func appendHead(dst []byte, pairs [][]byte) (out []byte, elements int) {
	dst = appendInt(appendInt(dst, 1), 0)
	dst = appendInt(dst, len(pairs)/2)
	for i := 0; i < len(pairs); i += 2 {
		dst = listpack.AppendEntry(dst, listpack.Of(pairs[i]))
	}
	return appendInt(dst, 0), len(pairs)/2 + 4
}

// appendNodeEntry appends the elements of an entry and returns their number. delta is the id of
// the entry minus that of the node. same tells whether the entry has the fields at the start of
// the node.
func appendNodeEntry(dst []byte, delta ID, same bool, pairs [][]byte) (out []byte, elements int) {
	flags, n := 0, 4+len(pairs)
	if same {
		flags, n = flagSame, 3+len(pairs)/2
	}
	dst = appendInt(dst, flags)
	dst = appendInt(dst, int(delta.Ms))
	dst = appendInt(dst, int(delta.Seq))
	if !same {
		dst = appendInt(dst, len(pairs)/2)
	}
	for i, b := range pairs {
		if !same || i%2 == 1 {
			dst = listpack.AppendEntry(dst, listpack.Of(b))
		}
	}
	return appendInt(dst, n), n + 1
}

// markDeleted sets flagDeleted of the entry at position p.
func markDeleted(lp []byte, p int) {
	flags, _ := intAt(lp, p)
	lp[p] = byte(flags | flagDeleted) // the encoding of a small integer is one byte with this integer
}

// setCount writes the numbers of live and dead entries to the start of the node. They may take
// more bytes than before: the capacity of lp must have room for them.
func setCount(lp []byte, live, dead int) {
	var buf [2 * elementMax]byte
	head := appendInt(appendInt(buf[:0], live), dead)
	end := listpack.Skip(lp, listpack.HeaderSize, 2)
	if len(head) == end-listpack.HeaderSize {
		copy(lp[listpack.HeaderSize:], head)
		return
	}
	listpack.Splice(lp[:cap(lp)], lp, listpack.HeaderSize, end, head, 0)
}

// elementMax is the size in bytes of the longest encoded integer.
const elementMax = 10

// countsSize returns how many bytes the numbers at the start of a node take.
func countsSize(live, dead int) int {
	return listpack.EntrySize(listpack.Value{Int: int64(live)}) + listpack.EntrySize(listpack.Value{Int: int64(dead)})
}

// NodeCheck is what CheckNode finds in a node.
type NodeCheck struct {
	Last        ID   // id of the last entry
	Live, Dead  int  // numbers of entries that are not deleted, and of deleted ones
	CountsMatch bool // the node's header has the numbers Live and Dead
}

// CheckNode checks that a listpack is a node whose entries can be read, in the order of their ids.
// listpack.Validate must have accepted the listpack. Only the numbers of entries at the start of the
// node may be wrong: AppendRecounted corrects such a node. O(n).
func CheckNode(base ID, lp []byte) (c NodeCheck, ok bool) {
	r := nodeReader{lp: lp, p: listpack.HeaderSize}
	live, dead, fields := r.number(), r.number(), r.number()
	for i := 0; i < fields && !r.bad; i++ {
		r.skip()
	}
	if fields < 0 || r.number() != 0 {
		return c, false
	}
	for !r.bad && r.p < listpack.End(lp) {
		id, deleted := r.entry(base, fields)
		if id.Less(base) || c.Live+c.Dead > 0 && !c.Last.Less(id) {
			return c, false
		}
		c.Last = id
		if deleted {
			c.Dead++
		} else {
			c.Live++
		}
	}
	c.CountsMatch = live == c.Live && dead == c.Dead
	return c, !r.bad
}

// AppendRecounted appends to dst the listpack of a node that CheckNode has accepted, with the
// numbers of entries that CheckNode has found.
func AppendRecounted(dst, lp []byte, c NodeCheck) []byte {
	start := len(dst)
	dst = appendInt(appendInt(append(dst, lp[:listpack.HeaderSize]...), c.Live), c.Dead)
	dst = append(dst, lp[listpack.Skip(lp, listpack.HeaderSize, 2):]...)
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)-start))
	return dst
}

// nodeReader reads the elements of a node that may be damaged. It sets bad when an element is
// missing or has the wrong type.
type nodeReader struct {
	lp  []byte
	p   int
	bad bool
}

func (r *nodeReader) skip() {
	r.bad = r.bad || r.p >= listpack.End(r.lp)
	if !r.bad {
		r.p = listpack.Next(r.lp, r.p)
	}
}

func (r *nodeReader) number() int {
	at := r.p
	r.skip()
	if r.bad {
		return -1
	}
	v, _ := listpack.At(r.lp, at)
	if v.Str != nil {
		r.bad = true
		return -1
	}
	return int(v.Int)
}

// entry reads an entry of a node with the id base, which has so many fields at its start.
func (r *nodeReader) entry(base ID, fields int) (id ID, deleted bool) {
	at := r.p
	flags := r.number()
	if r.bad || int(r.lp[at]) != flags { // flags must be one byte, as markDeleted overwrites this byte
		r.bad = true
		return id, false
	}
	id = ID{base.Ms + uint64(r.number()), base.Seq + uint64(r.number())}
	rest := 3 + fields
	if flags&flagSame == 0 {
		fields = r.number()
		if fields < 0 || fields > math.MaxInt/4 {
			r.bad = true
			return id, false
		}
		rest = 4 + 2*fields
	}
	elements := rest - 3
	if flags&flagSame == 0 {
		elements--
	}
	for i := 0; i < elements && !r.bad; i++ {
		r.skip()
	}
	if flags < 0 || flags > flagDeleted|flagSame || r.number() != rest {
		r.bad = true
	}
	return id, flags&flagDeleted != 0
}
