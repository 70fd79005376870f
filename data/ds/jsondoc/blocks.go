package jsondoc

import (
	"math"

	"kvorum/data/mem"
)

// Tree is the root block of a document that is a tree. Its methods are what the keyspace needs of every value.
type Tree mem.Handle

// Size returns the length of the document's text.
func (t Tree) Size() int { return int(node(t).word(nodeBytes)) - 1 }

// Cost estimates the number of blocks.
func (t Tree) Cost() int { return 1 + t.Size()/runMax }

// Pieces calls fn for the parts of the document's text, in order. A part is a comma or bracket, or 0, and then a piece, or 0.
func (t Tree) Pieces(fn func(before byte, p Piece)) {
	node(t).pieces(func(before byte, p Piece) bool {
		fn(before, p)
		return true
	})
}

// Free frees about budget runs, and reports whether all blocks but the root are freed. Once it was called, the tree
// must not be used for anything but Free, Cost and Blocks.
func (t Tree) Free(budget int) (done bool) {
	budget = max(budget, 1)
	return node(t).empty(&budget)
}

// empty frees the entries of n from the last one on, as far as the budget allows, and then its tables.
func (n node) empty(budget *int) (done bool) {
	for i := n.len() - 1; i >= 0; i-- {
		if *budget <= 0 || !n.entry(i).free(budget) {
			return false
		}
		n.setLen(i)
	}
	for _, at := range nodeTables {
		if h := mem.Handle(n.word(at)); h != 0 {
			mem.Free(h, mem.KindNode)
			n.setWord(at, 0)
		}
	}
	return true
}

// nodeTables are the offsets in a node of the handles of its other blocks.
var nodeTables = [...]int{nodeEntries, nodeIndex}

func (e entry) free(budget *int) (done bool) {
	if e.child != 0 {
		if !e.child.empty(budget) {
			return false
		}
		mem.Free(mem.Handle(e.child), mem.KindNode)
	}
	e.piece.Release(document)
	*budget--
	return true
}

// Blocks calls fn for every block but the root.
func (t Tree) Blocks(fn func(mem.Handle)) { node(t).blocks(fn) }

func (n node) blocks(fn func(mem.Handle)) {
	for _, at := range nodeTables {
		if h := mem.Handle(n.word(at)); h != 0 {
			fn(h)
		}
	}
	for i := range n.len() {
		e := n.entry(i)
		if e.piece != 0 {
			fn(mem.Handle(e.piece))
		}
		if e.child != 0 {
			fn(mem.Handle(e.child))
			e.child.blocks(fn)
		}
	}
}

// Weigh estimates the bytes of all blocks but the root, from at most samples (at least 1) entries on each level.
func (t Tree) Weigh(samples int) int { return node(t).weigh(min(samples, math.MaxInt/2)) }

// weigh divides the samples among evenly spaced entries. The length of the text is known, so only the overhead is estimated.
func (n node) weigh(samples int) (bytes int) {
	chosen, text := min(samples, n.len()), 0
	for k := range chosen {
		e := n.entry((2*k + 1) * n.len() / (2 * chosen))
		text += e.size() + 1
		if e.piece != 0 {
			bytes += mem.BlockSize(mem.Handle(e.piece))
		}
		if e.child != 0 {
			bytes += mem.BlockSize(mem.Handle(e.child)) + e.child.weigh((samples+k)/chosen)
		}
	}
	if chosen < n.len() {
		// Scaling by length overrates a sample of short entries, and scaling by number a sample of long ones.
		overhead, allText := bytes-text, int(n.word(nodeBytes))
		bytes = allText + min(overhead*allText/text, overhead*n.len()/chosen)
	}
	for _, at := range nodeTables {
		if h := mem.Handle(n.word(at)); h != 0 {
			bytes += mem.BlockSize(h)
		}
	}
	return bytes
}

// Memory returns how many bytes v takes: its text, or the blocks of its node.
func (v Value) Memory() (bytes int) {
	if v.node == 0 {
		return len(v.text)
	}
	v.node.blocks(func(h mem.Handle) { bytes += mem.BlockSize(h) })
	return bytes + RootSize
}

// Copy returns a copy in the arena a that shares no block with d. It calls pause for each run.
func (d Doc) Copy(a *mem.Arena, pause func()) Doc {
	if d.Tree {
		return Doc{mem.Handle(node(d.Root).copy(a, pause)), true}
	}
	return Doc{mem.Handle(newPiece(a, Piece(d.Root).Text())), false}
}

func (n node) copy(a *mem.Arena, pause func()) node {
	to := newNode(a, n.kind())
	copy(mem.View(mem.Handle(to), RootSize), mem.View(mem.Handle(n), RootSize))
	for _, at := range nodeTables {
		if h := mem.Handle(n.word(at)); h != 0 {
			to.setWord(at, uint64(copyBlock(a, h)))
		}
	}
	for i := range n.len() {
		pause()
		e := n.entry(i)
		to.setField(i, entryPiece, uint64(newPiece(a, e.piece.Text())))
		if e.child != 0 {
			to.setField(i, entryChild, uint64(e.child.copy(a, pause)))
		}
	}
	return to
}

func copyBlock(a *mem.Arena, h mem.Handle) mem.Handle {
	size := mem.BlockSize(h)
	to := a.Alloc(size, mem.KindNode)
	copy(mem.View(to, size), mem.View(h, size))
	return to
}

// Move passes the blocks of about budget runs, but not the root, to move, which returns their new handles. It begins at
// from, 0 at first, and returns next for the following call, or 0 at the end. No snapshot may hold a piece.
func (t Tree) Move(from, budget int, move func(mem.Handle) mem.Handle) (examined, next int) {
	m := mover{move, max(budget, 1), 0}
	next = m.node(node(t), from)
	return m.examined, next
}

type mover struct {
	move             func(mem.Handle) mem.Handle
	budget, examined int
}

// node moves blocks below n. A cursor is a number in mixed radix: the entry, and above it the cursor in its child.
func (m *mover) node(n node, cursor int) (next int) {
	for _, at := range nodeTables {
		if h := mem.Handle(n.word(at)); h != 0 {
			n.setWord(at, uint64(m.move(h)))
		}
	}
	length := n.len()
	if length == 0 {
		return 0
	}
	for i, inner := cursor%length, cursor/length; i < length; i, inner = i+1, 0 {
		e := n.entry(i)
		if e.piece != 0 {
			n.setField(i, entryPiece, uint64(m.move(mem.Handle(e.piece))))
		}
		if e.child != 0 {
			child := node(m.move(mem.Handle(e.child)))
			n.setField(i, entryChild, uint64(child))
			inner = m.node(child, inner)
			for inner >= math.MaxInt/length { // no cursor can name this place: go on
				inner = m.node(child, inner)
			}
			if inner > 0 {
				return i + inner*length
			}
		}
		m.examined++
		if m.examined >= m.budget {
			return (i + 1) % length
		}
	}
	return 0
}
