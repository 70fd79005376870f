package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/ds/jsondoc"
	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

// A walk over all keys (package keyspace), for instance for a snapshot, must read each value as
// it was at one moment, while commands go on changing the values. A small value is copied for
// the walk. To copy a large value at once would take too long, so it is cut.
//
// A cut is a small block that tells which parts of the value the walk has still to read, as
// they were when the cut was made. BeginCut makes it when the walk comes to the value, or when
// a command is about to change the value before. Then the walk reads the value in parts. A
// command that changes a part which the walk has not read yet first keeps a copy of this part
// in the cut. There are at most two walks at a time, and each has its own cuts.
//
// The row of a type says in which Parts its values are read (types.go).
// This file is about values with a table (hashes, sets, sorted sets). See cutnodes.go for lists and
// the entries of streams, cutgroups.go for the groups of streams, cuttext.go for strings, and json.go for JSON.
//
//	root:  | state | cut for walk 0, 8 | cut for walk 1, 8 |
//	cut of a table:
//	       | place passed 8 | root 8 | offset of this cut in the root 8 | kept 8 | entries in kept 8 |
//	cut of a sequence (a list or the entries of a stream):
//	       | next node 8 | root 8 | offset of this cut in the root 8 | nodes 8 | count 8 | index 8 |
//	kept:  | kept block before 8 | 63 x (copy of an element 8, cut of its value or 0, 8) |
//	nodes: | handle of a node, with a bit that says whether the walk owns the node, 8 | ...
//	index: | number of a node + 1, 4 | ...          a hash table by handle, open addressing
//
// In a table, the place that the walk has passed (see data/ds/table/visit.go) and a flag of each
// slot tell which elements were read. What a command keeps is a copy of the element. Only a
// long value of a field is not copied with it, but gets a cut of its own and is read in pages.
//
// In a sequence the order of the nodes matters, so the cut lists all nodes. When a node is
// removed from the sequence, the walk becomes its owner; when a node is about to change, the
// walk gets a copy.
//
// I1: the root or the blob of a cut value does not move: compaction leaves the value out, and
// whoever replaces the root first calls KeepRest or Detach, so that the cut needs it no longer.
// I2: the flag of a walk is clear in the slots that the walk has passed, and in all slots if
// the table has no cut for this walk.

// FlagCut says that the present root or blob of the value was cut: it may still have cuts.
const FlagCut Header = 1 << 15

// WalksMax is how many walks there may be at the same time.
const WalksMax = 2

const (
	cutSlots = WalksMax * 8 // size of the handles of the cuts, after the state in a root block

	// Offsets in a cut, see the drawing above.
	cutPassed = 0 // in the cut of a sequence: number of the next node
	cutRoot   = 8 // 0 if the cut needs the root no longer
	cutAt     = 16
	cutKept   = 24 // table
	cutFill   = 32 // table
	cutNodes  = 24 // sequence
	cutCount  = 32 // sequence
	cutIndex  = 40 // sequence

	cutTableSize = 40
	cutNodesSize = 48

	keptCapacity = 63 // entries of a block of kept elements
	keptEntry    = 16 // size of such an entry
	keptSize     = 8 + keptCapacity*keptEntry
	ownedNode    = 1 << 63 // set in the list of nodes if the walk owns the node
)

// A collection above one of these limits is cut, a smaller one is copied.
const (
	bigBytes = 16 << 10 // bytes of all elements of a table
	bigItems = 256      // elements of a table, or pending entries and groups of a stream
	bigNodes = 4        // nodes of a list or stream
)

// Big reports whether the value of the record h is so large that it is cut for a walk, not
// copied. It reads each element of a collection that is not big.
func Big(h mem.Handle) bool {
	d := Load(h)
	if d.Type() == String {
		return d&FlagBlob != 0 && StringLen(h) > bigText
	}
	if d.Encoding().packed() || d.Compressed() {
		return false
	}
	switch d.Type().Parts() {
	case AtOnce:
	case InElements:
		return manyElements(Root(h))
	case InNodes:
		nodes := btree.Load(Root(h), 0, nil)
		return manyNodes(&nodes, EncQuicklist)
	case InNodesAndGroups:
		nodes := btree.Load(Root(h), StreamNodesAt, StreamNodeSeq)
		return manyNodes(&nodes, EncStream) || bigGroups(Root(h))
	case InArrays:
		return SketchOf(h).Bytes() > bigText
	case InPieces:
		return JSONOf(h).Value().Size() > bigText
	default:
		failParts(d.Type())
	}
	return false
}

// failParts ends a switch that has no case for the parts of the type t.
func failParts(t Type) {
	invariants.Fail("object: values of type %s cannot be cut into parts of kind %d", t.Name(), t.Parts())
}

// manyElements reports whether a table has more than bigItems elements, or at least bigBytes in them.
func manyElements(root mem.Handle) bool {
	t := table.Load(root)
	if t.Len() > bigItems {
		return true
	}
	size := 0
	var w table.Walker
	for e, ok := t.Next(&w); ok && size < bigBytes; e, ok = t.Next(&w) {
		size += mem.BlockSize(e)
		if l := layoutOf(e); l.blob {
			size += int(mem.Load64(e, l.value+elemWord))
		}
	}
	return size >= bigBytes
}

// manyNodes reports whether a sequence has more than bigNodes nodes, or one larger than bigText.
func manyNodes(t *btree.Tree, enc Encoding) bool {
	n := 0
	for c := t.First(); c.Valid(); c.Next() {
		n++
		if n > bigNodes || mem.BlockSize(nodeOf(c.Entry(), enc)) > bigText {
			return true
		}
	}
	return false
}

// NewRoot makes the root block of a collection that is not packed. It has room for the handles
// of cuts, since a root block must not move while a walk reads it. The caller must write the
// state.
func NewRoot(a *mem.Arena, enc Encoding) mem.Handle {
	at := stateSize(enc)
	root := a.Alloc(at+cutSlots, mem.KindNode)
	clear(mem.View(root, at+cutSlots)[at:])
	return root
}

// stateSize returns the size of the state in a root block: the handles of the cuts come after it.
func stateSize(enc Encoding) int {
	switch enc {
	case EncHashtable:
		return table.StateSize
	case EncSkiplist:
		return OrderedSize
	case EncQuicklist:
		return btree.StateSize
	case EncStream:
		return streamRootSize
	case EncHashtableEx:
		return TimedSize
	case EncSketch:
		return 0 // the state has no fixed size, and comes after the cuts
	case EncJSONTree:
		return jsondoc.RootSize
	}
	invariants.Fail("object: a root of encoding %d is not cut", enc)
	return 0
}

// BeginCut cuts the value of the record h for a walk (0 or 1) and returns the cut. The value
// must be Big or a collection that is not packed. O(1) for a table or a string, O(nodes) for a
// sequence.
func BeginCut(h mem.Handle, walk int) (cut mem.Handle) {
	d := Load(h)
	(d | FlagCut).Store(h)
	if d.Type() == String {
		return beginText(blobOf(h), StringLen(h), walk)
	}
	root, enc := Root(h), d.Encoding()
	at := stateSize(enc)
	a := mem.ArenaOf(root)
	if mem.Load64(root, at+walk*8) != 0 {
		invariants.Fail("object: %#x is cut twice for walk %d", uint64(h), walk)
	}
	switch d.Type().Parts() {
	case InElements:
		cut = a.Alloc(cutTableSize, mem.KindNode)
		clear(mem.View(cut, cutTableSize))
	case InNodes:
		cut = listNodes(a, root, enc)
	case InNodesAndGroups:
		cut = listNodes(a, root, enc)
		cutGroups(a, root, cut, walk)
	case InArrays:
		cut = cutArraysOf(a, SketchOf(h), walk)
	case InPieces:
		cut = listPieces(a, root, walk)
	default:
		failParts(d.Type())
	}
	mem.Store64(cut, cutRoot, uint64(root))
	mem.Store64(cut, cutAt, uint64(at+walk*8))
	mem.Store64(root, at+walk*8, uint64(cut))
	return cut
}

// Cut holds the cuts that a value has: one handle per walk, 0 if there is no cut for the walk.
type Cut struct{ of [WalksMax]mem.Handle }

// CutOf returns the cuts of the value of the record h.
func CutOf(h mem.Handle) (c Cut) {
	switch d := Load(h); {
	case d&FlagCut == 0:
	case d.Type() == String:
		c = textCuts(h)
	default:
		c = cutOf(h)
	}
	return c
}

// cutOf is CutOf for a collection that is not packed.
func cutOf(h mem.Handle) (c Cut) {
	at := stateSize(Load(h).Encoding())
	for i := range c.of {
		c.of[i] = mem.Handle(mem.Load64(Root(h), at+i*8))
	}
	return c
}

// On reports whether the value has any cut.
func (c *Cut) On() bool { return c.of[0]|c.of[1] != 0 }

// Of returns the cut for a walk (0 or 1), or 0 if there is none.
func (c *Cut) Of(walk int) mem.Handle { return c.of[walk] }

// MoveTo moves the cuts to the root block that the record h has now.
func (c *Cut) MoveTo(h mem.Handle) {
	root, at := Root(h), stateSize(Load(h).Encoding())
	for i, cut := range c.of {
		mem.Store64(root, at+i*8, uint64(cut))
		if cut != 0 {
			mem.Store64(cut, cutRoot, uint64(root))
			mem.Store64(cut, cutAt, uint64(at+i*8))
		}
	}
	(Load(h) | FlagCut).Store(h)
}

// Keep must be called before the element of slot s is changed or deleted: it keeps a copy of the
// element for the walks that have still to read it. hash is the hash of its name.
func (c *Cut) Keep(a *mem.Arena, s table.Slot, hash uint64) {
	for i, cut := range c.of {
		flag := table.SavedA + table.Flag(i)
		if cut == 0 || table.Place(hash) < mem.Load64(cut, cutPassed) || s.Flag(flag) {
			continue
		}
		s.SetFlag(flag, true)
		keep(a, cut, s.Handle(), i)
	}
}

// MarkNew marks the slot s of an element that was just inserted, so that no walk reads it. hash is
// the hash of its name.
func (c *Cut) MarkNew(s table.Slot, hash uint64) {
	for i, cut := range c.of {
		if cut != 0 && table.Place(hash) >= mem.Load64(cut, cutPassed) {
			s.SetFlag(table.SavedA+table.Flag(i), true)
		}
	}
}

// keep adds a copy of the element e to the kept elements of a cut.
func keep(a *mem.Arena, cut, e mem.Handle, walk int) {
	b := mem.Handle(mem.Load64(cut, cutKept))
	n := mem.Load64(cut, cutFill)
	if b == 0 || n == keptCapacity {
		next := a.Alloc(keptSize, mem.KindNode)
		mem.Store64(next, 0, uint64(b))
		mem.Store64(cut, cutKept, uint64(next))
		b, n = next, 0
	}
	value := beginValue(e, walk)
	if value != 0 {
		e = copyHead(a, e)
	} else {
		e = copyElement(a, e)
	}
	at := keptAt(int(n))
	mem.Store64(b, at, uint64(e))
	mem.Store64(b, at+8, uint64(value))
	mem.Store64(cut, cutFill, n+1)
}

// keptAt returns the offset of entry i in a block of kept elements.
func keptAt(i int) int { return 8 + i*keptEntry }

// KeepRest keeps copies of all elements that walks have still to read in the table of the record h.
// After that the cuts need the root no longer, and the caller can replace it. O(n).
func KeepRest(h mem.Handle) {
	c := CutOf(h)
	root := Root(h)
	t := table.Load(root)
	for i, cut := range c.of {
		if cut == 0 {
			continue
		}
		for at := mem.Load64(cut, cutPassed); at < table.PlaceEnd; {
			at = t.Visit(at, table.SavedA+table.Flag(i), ByName, func(s table.Slot) bool {
				keep(mem.ArenaOf(root), cut, s.Handle(), i)
				return true
			})
		}
		mem.Store64(cut, cutPassed, table.PlaceEnd)
		detach(cut)
	}
}

// ReadCut does one step of reading a cut table: it calls fn for elements that the walk has
// still to read, and reports whether more are left. First come the kept copies, which are freed
// after fn; then the elements of one bucket. kept tells which of both e is. fn returns false to
// end the step early. If the value of the element is long, value is its cut, else 0. For such
// an element fn must return false, and the caller must read the value by ReadText and call
// EndCut before the next ReadCut.
func ReadCut(cut mem.Handle, walk int, fn func(e, value mem.Handle, kept bool) bool) (more bool) {
	for b := mem.Handle(mem.Load64(cut, cutKept)); b != 0; b = mem.Handle(mem.Load64(cut, cutKept)) {
		n := mem.Load64(cut, cutFill)
		if n == 0 {
			dropKept(cut, b)
			continue
		}
		at := keptAt(int(n) - 1)
		e, value := mem.Handle(mem.Load64(b, at)), mem.Handle(mem.Load64(b, at+8))
		mem.Store64(cut, cutFill, n-1)
		goOn := fn(e, value, true)
		if value != 0 {
			mem.Free(e, mem.KindNode)
		} else {
			FreeElement(e)
		}
		if !goOn {
			return true
		}
	}
	root := mem.Handle(mem.Load64(cut, cutRoot))
	at := mem.Load64(cut, cutPassed)
	if root == 0 || at >= table.PlaceEnd {
		return false
	}
	t := table.Load(root)
	next := t.Visit(at, table.SavedA+table.Flag(walk), ByName, func(s table.Slot) bool {
		return fn(s.Handle(), beginValue(s.Handle(), walk), false)
	})
	if next != at {
		t.PrefetchVisit(next, table.SavedA+table.Flag(walk))
	}
	mem.Store64(cut, cutPassed, next)
	return next < table.PlaceEnd
}

// dropKept frees b, the first block of kept elements of a cut, which must be empty.
func dropKept(cut, b mem.Handle) {
	before := mem.Load64(b, 0)
	mem.Store64(cut, cutKept, before)
	mem.Store64(cut, cutFill, 0)
	if before != 0 {
		mem.Store64(cut, cutFill, keptCapacity)
	}
	mem.Free(b, mem.KindNode)
}

// DropCut cleans up a cut that the walk will not read any further: it frees kept parts and
// clears flags. It does a piece of the work, about budget parts, and reports whether more is
// left. t is the type of the value.
func DropCut(cut mem.Handle, t Type, walk, budget int) (more bool) {
	switch t.Parts() {
	case InPages:
		return dropText(cut, budget)
	case InArrays:
		return dropArrays(cut, budget)
	case InNodes, InNodesAndGroups:
		return dropSequence(cut, t, walk, budget)
	case InPieces:
		return dropPieces(cut, budget)
	case InElements:
	default:
		failParts(t)
	}
	root := mem.Handle(mem.Load64(cut, cutRoot))
	if root != 0 {
		elements := table.Load(root)
		at := mem.Load64(cut, cutPassed)
		for ; at < table.PlaceEnd; budget-- {
			if budget <= 0 {
				mem.Store64(cut, cutPassed, at)
				return true
			}
			at = elements.ClearFlags(at, table.SavedA+table.Flag(walk))
		}
		mem.Store64(cut, cutPassed, table.PlaceEnd)
	}
	return ReadCut(cut, walk, func(_, value mem.Handle, _ bool) bool {
		if value != 0 {
			EndCut(value, String)
		}
		budget--
		return budget > 0
	})
}

// EndCut frees a cut that ReadCut, ReadNodes or ReadText has read to its end, or that DropCut has
// cleaned up. t is the type of the value.
func EndCut(cut mem.Handle, t Type) {
	switch t.Parts() {
	case InPages:
		endText(cut)
	case InNodes, InNodesAndGroups:
		mem.Free(mem.Handle(mem.Load64(cut, cutNodes)), mem.KindNode)
		mem.Free(mem.Handle(mem.Load64(cut, cutIndex)), mem.KindNode)
		detach(cut)
	case InPieces:
		mem.Free(mem.Handle(mem.Load64(cut, cutNodes)), mem.KindNode)
		detach(cut)
	case InElements, InArrays:
		detach(cut)
	default:
		failParts(t)
	}
	mem.Free(cut, mem.KindNode)
}

// detach removes the cut from the root block of its collection, if it is still there.
func detach(cut mem.Handle) {
	if root := mem.Handle(mem.Load64(cut, cutRoot)); root != 0 {
		mem.Store64(root, int(mem.Load64(cut, cutAt)), 0)
		mem.Store64(cut, cutRoot, 0)
	}
}

// CutBlocks calls fn for every block that a cut owns, itself included. t is the type of the value.
func CutBlocks(cut mem.Handle, t Type, fn func(mem.Handle)) {
	fn(cut)
	switch t.Parts() {
	case InPages:
		textBlocks(cut, fn)
		return
	case InArrays:
		arrayCutBlocks(cut, fn)
		return
	case InNodesAndGroups:
		groupCutBlocks(cut, fn)
		nodeBlocks(cut, fn)
		return
	case InNodes:
		nodeBlocks(cut, fn)
		return
	case InPieces:
		pieceBlocks(cut, fn)
		return
	case InElements:
	default:
		failParts(t)
	}
	n := mem.Load64(cut, cutFill)
	for b := mem.Handle(mem.Load64(cut, cutKept)); b != 0; b = mem.Handle(mem.Load64(b, 0)) {
		fn(b)
		for ; n > 0; n-- {
			at := keptAt(int(n) - 1)
			e, value := mem.Handle(mem.Load64(b, at)), mem.Handle(mem.Load64(b, at+8))
			if value != 0 {
				fn(e)
				CutBlocks(value, String, fn)
			} else {
				elementBlocks(e, fn)
			}
		}
		n = keptCapacity
	}
}

// StrayFlag reports whether an element of the value has the flag of a walk for which the value
// has no cut. It is for checks. O(n).
func StrayFlag(h mem.Handle) (stray bool) {
	d := Load(h)
	if d.Type().Parts() == InNodesAndGroups {
		return strayClaim(Root(h))
	}
	if d.Type().Parts() != InElements || d.Encoding().packed() || d.Compressed() {
		return false
	}
	c := CutOf(h)
	t := table.Load(Root(h))
	for i := range t.Buckets() {
		t.Walk(i, func(s table.Slot) {
			for n, cut := range c.of {
				stray = stray || cut == 0 && s.Flag(table.SavedA+table.Flag(n))
			}
		})
	}
	return stray
}
