package object

import (
	"kvorum/data/ds/jsondoc"
	"kvorum/data/mem"
)

// JSON documents: package jsondoc has their layout. A small one is its root block (EncJSONText). A large one is a tree
// (EncJSONTree), whose text a walk reads piece by piece. The cut lists all pieces and holds them. A command that
// changes a held piece writes a new one instead, so the commands need not know the cut.
//
//	cut:  | next part 8 | root 8 | offset of this cut in the root 8 | list 8 | parts 8 | bytes read of the next part 8 | size 8 |
//	list: | piece or 0, 40 bits; the comma or bracket before it or 0, 8 bits | ...

const (
	// Offsets in a cut; the first five are those of the cut of a sequence.
	piecesRead = 40
	piecesSize = 48

	cutPiecesSize = 56
)

// This line does not compile if the root of a tree has no room for the handles of its cuts.
var _ [jsondoc.RootSpare - cutSlots]struct{}

// NewJSON makes the record of a document, which then owns it.
func NewJSON(a *mem.Arena, key []byte, d jsondoc.Doc, access uint32) mem.Handle {
	return NewRecord(a, JSON, jsonEncoding(d), key, d.Root, access)
}

// JSONOf returns the document of the record h.
func JSONOf(h mem.Handle) jsondoc.Doc {
	return jsondoc.Doc{Root: Root(h), Tree: Load(h).Encoding() == EncJSONTree}
}

// SetJSON stores the document of the record h after a change. It frees nothing.
func SetJSON(h mem.Handle, d jsondoc.Doc) {
	if d != JSONOf(h) { // a tree keeps its root, and with it its cuts
		SetRoot(h, d.Root, jsonEncoding(d))
	}
}

func jsonEncoding(d jsondoc.Doc) Encoding {
	if d.Tree {
		return EncJSONTree
	}
	return EncJSONText
}

// smallJSONMax is the size of the largest document that is compressed, and whose blocks Footprint counts. Each read of a compressed
// document rebuilds all of it.
const smallJSONMax = 16 << 10

// isSmallJSON reports whether the plain record h has a document of up to smallJSONMax bytes that no snapshot has cut.
func isSmallJSON(h mem.Handle) bool {
	d := Load(h)
	return d.Encoding() == EncJSONText || (d.Encoding() == EncJSONTree && d&FlagCut == 0 && jsondoc.Tree(Root(h)).Size() <= smallJSONMax)
}

// jsonFootprint returns the size of all blocks of the document of the record h, which may be compressed.
func jsonFootprint(h mem.Handle) (size int) {
	if d := Load(h); d.Compressed() {
		return int(mem.Load32(h, d.payload(h)+sizesSize))
	}
	doc := JSONOf(h)
	if doc.Tree {
		jsondoc.Tree(doc.Root).Blocks(func(b mem.Handle) { size += mem.BlockSize(b) })
	}
	return size + mem.BlockSize(doc.Root)
}

// jsonTree is the structure of a large document.
type jsonTree struct{}

func (jsonTree) free(_ *mem.Arena, root mem.Handle, budget int) (done bool) {
	return jsondoc.Tree(root).Free(budget)
}

func (jsonTree) cost(root mem.Handle) int { return jsondoc.Tree(root).Cost() }

func (jsonTree) blocks(root mem.Handle, fn func(mem.Handle)) { jsondoc.Tree(root).Blocks(fn) }

func (jsonTree) weigh(root mem.Handle, samples int) int { return jsondoc.Tree(root).Weigh(samples) }

func (jsonTree) copy(a *mem.Arena, root mem.Handle, pause func()) mem.Handle {
	return jsondoc.Doc{Root: root, Tree: true}.Copy(a, pause).Root
}

func (jsonTree) move(h mem.Handle, from, budget int) (bytes, examined, next int) {
	root, bytes := moveRoot(h, from)
	a := mem.ArenaOf(root)
	examined, next = jsondoc.Tree(root).Move(from, budget, func(block mem.Handle) mem.Handle {
		to, size := moveBlock(a, block, mem.KindNode)
		bytes += size
		return to
	})
	return bytes, examined, next
}

// listPieces makes the cut of a document for a walk. O(pieces).
func listPieces(a *mem.Arena, root mem.Handle, walk int) (cut mem.Handle) {
	tree, count := jsondoc.Tree(root), 0
	tree.Pieces(func(byte, jsondoc.Piece) { count++ })
	list, at := a.Alloc(8*count, mem.KindNode), 0
	tree.Pieces(func(before byte, p jsondoc.Piece) {
		if p != 0 {
			p.Hold(jsondoc.Snapshot(walk))
		}
		mem.Store64(list, at, uint64(p)|uint64(before)<<mem.HandleBits)
		at += 8
	})
	cut = a.Alloc(cutPiecesSize, mem.KindNode)
	clear(mem.View(cut, cutPiecesSize))
	mem.Store64(cut, cutNodes, uint64(list))
	mem.Store64(cut, cutCount, uint64(count))
	mem.Store64(cut, piecesSize, uint64(tree.Size()))
	return cut
}

// CutJSON returns the length in bytes that the text of a document had when it was cut.
func CutJSON(cut mem.Handle) int { return int(mem.Load64(cut, piecesSize)) }

// listedPiece returns part i of the cut of a document.
func listedPiece(cut mem.Handle, i int) (before byte, p jsondoc.Piece) {
	word := mem.Load64(mem.Handle(mem.Load64(cut, cutNodes)), 8*i)
	return byte(word >> mem.HandleBits), jsondoc.Piece(word & (1<<mem.HandleBits - 1))
}

// holderOf returns the walk that a cut belongs to, as the holder of pieces.
func holderOf(cut mem.Handle) jsondoc.Holder {
	return jsondoc.Snapshot((int(mem.Load64(cut, cutAt)) - jsondoc.RootSize) / 8)
}

// ReadPieces calls fn for about a page of the text of a cut document, in borrowed parts, and reports whether more is
// left. kept tells that the document no longer has the part.
func ReadPieces(cut mem.Handle, fn func(part []byte, kept bool)) (more bool) {
	holder, count := holderOf(cut), CutNodes(cut)
	next, read := int(mem.Load64(cut, cutPassed)), int(mem.Load64(cut, piecesRead))
	for budget := pageBytes; next < count && budget > 0; budget-- {
		before, p := listedPiece(cut, next)
		if before != 0 && read == 0 {
			fn(jsondoc.Punctuation(before), false)
		}
		rest := p.Text()[read:]
		if size := min(len(rest), budget); size > 0 {
			fn(rest[:size], p.Orphaned())
			budget -= size
			read += size
		}
		if read == len(p.Text()) {
			p.Release(holder)
			next, read = next+1, 0
		}
	}
	mem.Store64(cut, cutPassed, uint64(next))
	mem.Store64(cut, piecesRead, uint64(read))
	return next < count
}

// dropPieces is DropCut for a document.
func dropPieces(cut mem.Handle, budget int) (more bool) {
	next, count := int(mem.Load64(cut, cutPassed)), CutNodes(cut)
	for end := min(next+max(budget, 1), count); next < end; next++ {
		_, p := listedPiece(cut, next)
		p.Release(holderOf(cut))
	}
	mem.Store64(cut, cutPassed, uint64(next))
	return next < count
}

// pieceBlocks calls fn for the other blocks that the cut of a document owns.
func pieceBlocks(cut mem.Handle, fn func(mem.Handle)) {
	fn(mem.Handle(mem.Load64(cut, cutNodes)))
	for i := int(mem.Load64(cut, cutPassed)); i < CutNodes(cut); i++ {
		if _, p := listedPiece(cut, i); p != 0 && p.Owner() == holderOf(cut) {
			fn(mem.Handle(p))
		}
	}
}
