package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/intset"
	"kvorum/data/ds/listpack"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// NewRecord makes the record of a value other than a string, which then owns the root block.
func NewRecord(a *mem.Arena, t Type, enc Encoding, key []byte, root mem.Handle, access uint32) mem.Handle {
	h := a.Alloc(Size(len(key), rootSize, false), mem.KindRecord)
	mem.Store64(h, Begin(h, key, newHeader(t, enc, access), false), uint64(root))
	return h
}

// NewCollection makes the record of an empty collection with the encoding enc.
func NewCollection(a *mem.Arena, t Type, enc Encoding, key []byte, access uint32) mem.Handle {
	return NewRecord(a, t, enc, key, newRoot(a, enc), access)
}

// NewPacked makes the record of a collection that is one listpack or intset, with a copy of the
// bytes packed. They must be valid, and within the limits of packed collections.
func NewPacked(a *mem.Arena, t Type, enc Encoding, key, packed []byte, access uint32) mem.Handle {
	root := a.Alloc(max(len(packed), packedFirst), mem.KindNode)
	copy(mem.View(root, len(packed)), packed)
	return NewRecord(a, t, enc, key, root, access)
}

// NewNameless makes a record without a key that owns the root block of a collection, and so the
// whole collection. The caller can free the collection in slices by it.
func NewNameless(t Type, enc Encoding, root mem.Handle) mem.Handle {
	return NewRecord(mem.ArenaOf(root), t, enc, nil, root, 0)
}

// packedFirst is the size in bytes of the first block of a packed collection: one that is a
// listpack or an intset.
const packedFirst = 32

// newRoot makes the root block of an empty collection.
func newRoot(a *mem.Arena, enc Encoding) mem.Handle {
	switch enc {
	case EncListpack:
		root := a.Alloc(packedFirst, mem.KindNode)
		listpack.New(mem.View(root, packedFirst))
		return root
	case EncIntset:
		root := a.Alloc(packedFirst, mem.KindNode)
		intset.New(mem.View(root, packedFirst))
		return root
	case EncHashtable:
		root := NewRoot(a, enc)
		var t table.Table
		t.Save(root)
		return root
	case EncStream:
		return newStreamRoot(a)
	}
	invariants.Fail("object: no empty collection of encoding %d", enc)
	return 0
}

// Root returns the root block of the collection whose record is h.
func Root(h mem.Handle) mem.Handle {
	d := Load(h)
	d.mustBePlain()
	return mem.Handle(mem.Load64(h, d.payload(h)))
}

// SetRoot gives the record h of a collection another root block and encoding, and clears FlagCut:
// the new root has no cuts yet.
func SetRoot(h, root mem.Handle, enc Encoding) {
	d := Load(h)
	d.mustBePlain()
	mem.Store64(h, d.payload(h), uint64(root))
	(d &^ FlagCut).WithEncoding(enc).Store(h)
}

// Packed returns the listpack of a packed collection, borrowed. Its capacity reaches to the end of
// the block.
func Packed(h mem.Handle) []byte {
	root := Root(h)
	return listpack.Open(mem.View(root, mem.BlockSize(root)))
}

// PackedBytes returns the listpack or intset of a packed collection, borrowed, in the format of
// RDB files. It returns nil if the collection is not packed.
func PackedBytes(h mem.Handle) []byte {
	switch Load(h).Encoding() {
	case EncListpack:
		return Packed(h)
	case EncListpackEx:
		return PackedTimed(h)
	case EncIntset:
		root := Root(h)
		return intset.Open(mem.View(root, mem.BlockSize(root)))
	case EncCompressed:
		failCompressed(Load(h))
	}
	return nil
}

// SplicePacked is listpack.Splice for lp, the listpack of the packed collection h. It moves the
// listpack to another block if needed, and returns the new listpack.
func SplicePacked(a *mem.Arena, h mem.Handle, lp []byte, from, to int, entries []byte, change int) []byte {
	return splice(a, h, lp, from, to, entries, change, 0)
}

// splice is SplicePacked for a listpack that does not begin its block: head bytes stand before it.
func splice(a *mem.Arena, h mem.Handle, lp []byte, from, to int, entries []byte, change, head int) []byte {
	need := len(lp) + len(entries) - (to - from)
	if need <= cap(lp) && (need > len(lp) || mem.RoundSize(need+head)*packedSlack >= cap(lp)+head) {
		return listpack.Splice(lp[:cap(lp)], lp, from, to, entries, change)
	}
	root := Root(h)
	b := a.Alloc(need+head, mem.KindNode)
	block := mem.View(b, mem.BlockSize(b))
	out := listpack.Splice(block[head:], lp, from, to, entries, change)
	enc := EncListpack
	if head > 0 {
		enc = EncListpackEx
		copy(block, mem.View(root, head))
	}
	mem.Free(root, mem.KindNode)
	SetRoot(h, b, enc)
	return out
}

// packedSlack bounds how much larger than needed the block of a listpack may be: above packedSlack
// times the needed size, a listpack that does not grow moves to a smaller block.
const packedSlack = 2

// ReservePacked makes room for values in the listpack of the collection h, so that it need not move to a larger block for each. It
// does so only for several elements of a new collection, and reports whether it did. The caller then ends with FitPacked.
func ReservePacked(a *mem.Arena, h mem.Handle, values [][]byte) bool {
	const reserveMax = 64 << 10 // bytes; with more, the collection is unlikely to stay packed
	if len(values) <= 2 || Load(h).Encoding() != EncListpack || len(Packed(h)) != listpack.EmptySize {
		return false
	}
	size := listpack.EmptySize
	for _, v := range values {
		size += listpack.EntrySize(listpack.Of(v))
	}
	if size > reserveMax {
		return false
	}
	resizePacked(a, h, size)
	return true
}

// FitPacked gives back the room that ReservePacked made in vain, as for an element that came twice. The collection may have been
// unpacked since.
func FitPacked(a *mem.Arena, h mem.Handle) {
	if Load(h).Encoding() == EncListpack {
		resizePacked(a, h, len(Packed(h)))
	}
}

// resizePacked moves the listpack of h to the smallest block that has size bytes, unless it is in one.
func resizePacked(a *mem.Arena, h mem.Handle, size int) {
	lp, old := Packed(h), Root(h)
	size = mem.RoundSize(max(size, packedFirst))
	if size == cap(lp) {
		return
	}
	root := a.Alloc(size, mem.KindNode)
	copy(mem.View(root, len(lp)), lp)
	mem.Free(old, mem.KindNode)
	SetRoot(h, root, EncListpack)
}

// freeStep is the budget of freeCollection for callers that free everything at once.
const freeStep = 1 << 20

// freeCollection frees about budget buckets or nodes of the collection whose record is h. It
// reports whether the whole collection except the record is freed.
func freeCollection(h mem.Handle, budget int) (done bool) {
	root, enc := Root(h), Load(h).Encoding()
	if !enc.packed() && !enc.structure().free(mem.ArenaOf(root), root, budget) {
		return false
	}
	mem.Free(root, mem.KindNode)
	return true
}

// packedValue is the structure of a value that has no block but its root.
type packedValue struct{}

func (packedValue) free(*mem.Arena, mem.Handle, int) (done bool) { return true }

func (packedValue) cost(mem.Handle) int { return 1 }

func (packedValue) blocks(mem.Handle, func(mem.Handle)) {}

func (packedValue) weigh(mem.Handle, int) int { return 0 }

func (packedValue) copy(a *mem.Arena, root mem.Handle, _ func()) mem.Handle {
	return copyBlock(a, root)
}

func (packedValue) move(h mem.Handle, from, _ int) (bytes, examined, next int) {
	_, bytes = moveRoot(h, from)
	return bytes, 0, 0
}

// copyBlock returns a new block with the contents of h.
func copyBlock(a *mem.Arena, h mem.Handle) mem.Handle {
	n := mem.BlockSize(h)
	to := a.Alloc(n, mem.KindNode)
	copy(mem.View(to, n), mem.View(h, n))
	return to
}

// FreeCost estimates the work of freeing the value of the record h, as a number of blocks.
func FreeCost(h mem.Handle) int {
	d := Load(h)
	if d.Type() == String || d.Encoding().packed() || d.Compressed() {
		return 1
	}
	return d.Encoding().structure().cost(Root(h))
}

// Items returns the number of elements of a hash, set, sorted set or list, which must not be
// packed.
func Items(h mem.Handle) int {
	if Load(h).Encoding() == EncQuicklist {
		nodes := btree.Load(Root(h), 0, nil)
		return int(nodes.Len())
	}
	t := table.Load(Root(h))
	return t.Len()
}

// FreeSome frees about budget buckets or nodes of the value of the record h. When nothing of
// the value is left, it frees the record and returns true. Once FreeSome was called, the record
// must not be used for anything else.
func FreeSome(h mem.Handle, budget int) (done bool) {
	if Load(h).Type() == String {
		Free(h)
		return true
	}
	if !freeCollection(h, budget) {
		return false
	}
	mem.Free(h, mem.KindRecord)
	return true
}

// DropRoot frees the collection whose record is h, except the record, which then needs another
// root.
func DropRoot(h mem.Handle) {
	for !freeCollection(h, freeStep) {
	}
}
