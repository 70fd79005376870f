package jsondoc

import (
	"sort"

	"kvorum/data/mem"
)

// The blocks of a tree. All are of mem.KindNode.
//
//	piece:   | holders 3 bits, length 29 bits | text |
//	node:    | entries 8 | index 8 | bytes 8 | number of entries 4 | kind 1 | log2 of the index's slots 1 | is a section 1 | unused 1 |
//	entries: | piece 8 | child 8 | items up to the end of this entry 8 | ...
//
// An entry is a run, which has no child, a section (section.go), or one item that is a node. The piece of that item is its name with the
// colon; an element has none. bytes is the length of the text of all entries, and one more for each.
//
// The top node is like an array without brackets whose only element is the document. So a long string needs
// no special case. The owner of the document may use RootSpare bytes after the top node.

const (
	// RootSize is the size of the top node of a tree.
	RootSize = 32
	// RootSpare is how many bytes after the top node belong to the owner. They are zero in a new tree.
	RootSpare = 16

	nodeEntries  = 0
	nodeIndex    = 8
	nodeBytes    = 16
	nodeLen      = 24
	nodeKind     = 28
	nodeSlotBits = 29
	nodeSection  = 30

	entryPiece = 0
	entryChild = 8
	entryEnd   = 16
	entrySize  = 24

	pieceHead    = 4
	pieceLenBits = 29

	top = Null // the kind of the top node
)

// Piece is a block of text.
type Piece mem.Handle

// Holder is somebody who needs a piece: its document, or one of two snapshots.
type Holder uint32

const document Holder = 1 << pieceLenBits

// Snapshot returns the Holder that is snapshot 0 or 1.
func Snapshot(i int) Holder { return document << (1 + i) }

func newPiece(a *mem.Arena, text []byte) Piece {
	if len(text) == 0 {
		return 0
	}
	p := Piece(a.Alloc(pieceHead+len(text), mem.KindNode))
	p.write(text)
	return p
}

func (p Piece) write(text []byte) {
	mem.Store32(mem.Handle(p), 0, uint32(document)|uint32(len(text)))
	copy(p.Text(), text)
}

func (p Piece) head() uint32    { return mem.Load32(mem.Handle(p), 0) }
func (p Piece) holders() Holder { return Holder(p.head() &^ SizeMax) }

// Text returns the text of p, borrowed. The piece 0 has none.
func (p Piece) Text() []byte {
	if p == 0 {
		return nil
	}
	return mem.View(mem.Handle(p), pieceHead+int(p.head()&SizeMax))[pieceHead:]
}

// Hold keeps p alive and unchanged until h releases it.
func (p Piece) Hold(h Holder) { mem.Store32(mem.Handle(p), 0, p.head()|uint32(h)) }

// Release ends the hold of h, and frees p if it was the last. p may be 0.
func (p Piece) Release(h Holder) {
	switch {
	case p == 0:
	case p.holders() == h:
		mem.Free(mem.Handle(p), mem.KindNode)
	default:
		mem.Store32(mem.Handle(p), 0, p.head()&^uint32(h))
	}
}

// Owner returns the one holder to whom the memory of p is attributed: the document, else the first snapshot.
func (p Piece) Owner() Holder { return p.holders() & -p.holders() }

// Orphaned reports whether only snapshots hold p.
func (p Piece) Orphaned() bool { return p.holders()&document == 0 }

// rewritten returns a piece with a new text in place of p: p itself if no snapshot holds it and the size class stays.
func (p Piece) rewritten(a *mem.Arena, text []byte) Piece {
	if p.holders() == document && mem.RoundSize(pieceHead+len(text)) == mem.BlockSize(mem.Handle(p)) {
		p.write(text)
		return p
	}
	p.Release(document)
	return newPiece(a, text)
}

// node is an array or object that is too large to be stored as text, or the top of a tree.
type node mem.Handle

// entry is an entry of a node, unpacked.
type entry struct {
	piece Piece
	child node
	count int // of items
}

// size returns the length of the text of e.
func (e entry) size() int {
	if e.child != 0 {
		return len(e.piece.Text()) + e.child.size()
	}
	return len(e.piece.Text())
}

// newNode returns a node without entries.
func newNode(a *mem.Arena, kind Kind) node {
	size := RootSize
	if kind == top {
		size += RootSpare
	}
	h := a.Alloc(size, mem.KindNode)
	clear(mem.View(h, size))
	mem.Store8(h, nodeKind, uint8(kind))
	return node(h)
}

func (n node) word(at int) uint64       { return mem.Load64(mem.Handle(n), at) }
func (n node) setWord(at int, w uint64) { mem.Store64(mem.Handle(n), at, w) }
func (n node) entries() mem.Handle      { return mem.Handle(n.word(nodeEntries)) }
func (n node) kind() Kind               { return Kind(mem.Load8(mem.Handle(n), nodeKind)) }
func (n node) len() int                 { return int(mem.Load32(mem.Handle(n), nodeLen)) }
func (n node) setLen(entries int)       { mem.Store32(mem.Handle(n), nodeLen, uint32(entries)) }
func (n node) addBytes(delta int)       { n.setWord(nodeBytes, n.word(nodeBytes)+uint64(delta)) }

// size returns the length of the text of an array, an object or a section; -1 for an empty section, which needs no comma either.
func (n node) size() int {
	if n.isSection() {
		return int(n.word(nodeBytes)) - 1
	}
	return max(int(n.word(nodeBytes))+1, len("[]"))
}

// count returns the number of items.
func (n node) count() int { return n.start(n.len()) }

// start returns the position of the first item of entry i, 0 <= i <= len.
func (n node) start(i int) int {
	if i == 0 {
		return 0
	}
	return int(n.field(i-1, entryEnd))
}

func (n node) field(i, at int) uint64       { return mem.Load64(n.entries(), i*entrySize+at) }
func (n node) setField(i, at int, w uint64) { mem.Store64(n.entries(), i*entrySize+at, w) }

func (n node) child(i int) node { return node(n.field(i, entryChild)) }

func (n node) entry(i int) entry {
	return entry{Piece(n.field(i, entryPiece)), n.child(i), n.start(i+1) - n.start(i)}
}

// locate returns the entry that has the item at a position, or len if there is no such item.
func (n node) locate(position int) int {
	entries := n.entries()
	return sort.Search(n.len(), func(i int) bool { return int(mem.Load64(entries, i*entrySize+entryEnd)) > position })
}

// item returns item k of entry i, which is no section.
func (n node) item(i, k int) (name []byte, v Value) {
	e, object := n.entry(i), n.kind() == Object
	text := e.piece.Text()
	if e.count > 1 {
		name, v.text, _ = nextItem(skipItems(text, object, k), object)
		return name, v
	}

	// The only item ends where the piece ends, so a long string is not scanned.
	if object {
		name = text[:skipString(text, 0)]
		text = text[len(name)+1:]
	}
	return name, Value{text, e.child}
}

// find returns the item that a step of the right kind leads to, and its position.
func (n node) find(s Step) (position int, v Value, ok bool) {
	if s.Name != nil {
		_, position, v, ok = n.lookup(s.Name)
		return position, v, ok
	}
	if s.Index < 0 || s.Index >= n.count() {
		return 0, Value{}, false
	}
	_, v = n.itemAt(s.Index)
	return s.Index, v, true
}

// splice replaces the entries from .. to-1. It frees none of them, and they must still be valid.
func (n node) splice(a *mem.Arena, from, to int, with ...entry) {
	length, moved := n.len(), 0 // moved is by how many positions the later items move
	for i := from; i < to; i++ {
		e := n.entry(i)
		n.addBytes(-e.size() - 1)
		moved -= e.count
	}
	newTo := from + len(with)
	newLength := length + newTo - to
	n.shift(a, to, newTo)
	n.setLen(newLength)

	end := n.start(from)
	for i, e := range with {
		n.addBytes(e.size() + 1)
		moved += e.count
		end += e.count
		n.setField(from+i, entryPiece, uint64(e.piece))
		n.setField(from+i, entryChild, uint64(e.child))
		n.setField(from+i, entryEnd, uint64(end))
	}
	if moved != 0 {
		entries := n.entries()
		for at := newTo*entrySize + entryEnd; at < newLength*entrySize; at += entrySize {
			mem.Store64(entries, at, mem.Load64(entries, at)+uint64(moved))
		}
	}
}

// shift moves the entries from the one at from on, so that they begin at to. It resizes their block if it is too
// small or mostly empty.
func (n node) shift(a *mem.Arena, from, to int) {
	old, used := n.entries(), n.len()*entrySize
	from, to = from*entrySize, to*entrySize
	need := max(used+to-from, entrySize)
	if old == 0 {
		n.setWord(nodeEntries, uint64(a.Alloc(need, mem.KindNode)))
		return
	}
	src := mem.View(old, used)
	if capacity := mem.BlockSize(old); need <= capacity && need >= capacity/4 {
		if from != to {
			copy(mem.View(old, need)[to:], src[from:])
		}
		return
	}
	block := a.Alloc(need+need/4, mem.KindNode)
	dst := mem.View(block, need)
	copy(dst, src[:min(from, to)])
	copy(dst[to:], src[from:])
	mem.Free(old, mem.KindNode)
	n.setWord(nodeEntries, uint64(block))
}

// pieces calls fn for the parts of the node's text while it returns true. A part is a comma or bracket, or 0, and then
// a piece, or 0.
func (n node) pieces(fn func(before byte, p Piece) bool) bool {
	var before, closer byte
	switch {
	case n.isSection():
	case n.kind() == Array:
		before, closer = '[', ']'
	case n.kind() == Object:
		before, closer = '{', '}'
	}
	if n.len() == 0 && !fn(before, 0) {
		return false
	}
	for i := range n.len() {
		e := n.entry(i)
		if !fn(before, e.piece) || e.child != 0 && !e.child.pieces(fn) {
			return false
		}
		before = ','
	}
	return fn(closer, 0)
}
