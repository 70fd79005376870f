package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
)

// Cuts of sequences of nodes: of lists, and of the entries of streams. See cut.go.

// listNodes makes the cut of a sequence, with the list of its nodes and the index that finds a
// node in this list. O(nodes).
func listNodes(a *mem.Arena, root mem.Handle, enc Encoding) (cut mem.Handle) {
	var tree btree.Tree
	if enc == EncQuicklist {
		tree = btree.Load(root, 0, nil)
	} else {
		tree = btree.Load(root, StreamNodesAt, StreamNodeSeq)
	}
	count := 0
	for c := tree.First(); c.Valid(); c.Next() {
		count++
	}
	slots := 1
	for slots < 2*count {
		slots *= 2
	}
	nodes, index := a.Alloc(max(8*count, 8), mem.KindNode), a.Alloc(4*slots, mem.KindNode)
	clear(mem.View(index, 4*slots))
	i := 0
	for c := tree.First(); c.Valid(); c.Next() {
		h := nodeOf(c.Entry(), enc)
		mem.Store64(nodes, 8*i, uint64(h))
		i++
		at := indexOf(h, slots)
		for mem.Load32(index, 4*at) != 0 {
			at = (at + 1) & (slots - 1)
		}
		mem.Store32(index, 4*at, uint32(i))
	}
	size := cutNodesSize
	if enc == EncStream {
		size = cutStreamSize
	}
	cut = a.Alloc(size, mem.KindNode)
	clear(mem.View(cut, size))
	mem.Store64(cut, cutNodes, uint64(nodes))
	mem.Store64(cut, cutCount, uint64(count))
	mem.Store64(cut, cutIndex, uint64(index))
	return cut
}

// nodeOf returns the handle of a node from its entry in the tree of nodes.
func nodeOf(e btree.Entry, enc Encoding) mem.Handle {
	if enc == EncQuicklist {
		return mem.Handle(e.A)
	}
	return mem.Handle(e.B)
}

// indexOf returns the first slot of the index where the handle h is looked for. slots is the
// number of slots, a power of two.
func indexOf(h mem.Handle, slots int) int {
	return int(uint64(h)*0x9e3779b97f4a7c15>>32) & (slots - 1)
}

// CutNodes returns how many nodes a sequence had when it was cut.
func CutNodes(cut mem.Handle) int { return int(mem.Load64(cut, cutCount)) }

// unreadNode returns the offset of the node h in the list of nodes, or -1 if the walk has read the
// node already or owns a copy of it.
func unreadNode(cut, h mem.Handle) int {
	nodes, index := mem.Handle(mem.Load64(cut, cutNodes)), mem.Handle(mem.Load64(cut, cutIndex))
	slots := 1
	for count := int(mem.Load64(cut, cutCount)); slots < 2*count; {
		slots *= 2
	}
	next := mem.Load64(cut, cutPassed)
	for at := indexOf(h, slots); ; at = (at + 1) & (slots - 1) {
		i := mem.Load32(index, 4*at)
		if i == 0 {
			return -1
		}
		// Skip nodes that the walk has read: the sequence may have freed them, and h may be a
		// new node with the same handle. Nodes that the walk owns differ from h in the top bit.
		if off := 8 * int(i-1); uint64(i-1) >= next && mem.Load64(nodes, off) == uint64(h) {
			return off
		}
	}
}

// KeepNode must be called before the node h is changed in place: it gives a copy to each walk
// that has still to read the node.
func (c *Cut) KeepNode(a *mem.Arena, h mem.Handle) {
	for _, cut := range c.of {
		if cut == 0 {
			continue
		}
		if off := unreadNode(cut, h); off >= 0 {
			own(cut, off, copyBlock(a, h))
		}
	}
}

// FreeNode frees a node that was removed from its sequence. If a walk has still to read the
// node, the walk becomes its owner instead.
func (c *Cut) FreeNode(h mem.Handle) {
	given := false
	for _, cut := range c.of {
		if cut == 0 {
			continue
		}
		switch off := unreadNode(cut, h); {
		case off < 0:
		case given: // the other walk owns the node now, so this one gets a copy
			own(cut, off, copyBlock(mem.ArenaOf(h), h))
		default:
			own(cut, off, h)
			given = true
		}
	}
	if !given {
		mem.Free(h, mem.KindNode)
	}
}

// own puts the node h, which the walk owns, into the list of nodes at an offset.
func own(cut mem.Handle, off int, h mem.Handle) {
	mem.Store64(mem.Handle(mem.Load64(cut, cutNodes)), off, uint64(h)|ownedNode)
}

// Detach removes the cuts from the root block, so that the caller can free the root. All nodes
// must have been freed by FreeNode. c holds no cut afterwards.
func (c *Cut) Detach() {
	for i, cut := range c.of {
		if cut != 0 {
			detach(cut)
			c.of[i] = 0
		}
	}
}

// ReadNodes calls fn for the nodes that the walk has still to read, in order, and reports
// whether more are left. fn returns done if it has read the whole node; otherwise the next call
// of ReadNodes begins with the same node. ReadNodes returns when goOn is false. kept tells that
// the walk owns the node; such a node is freed when it is done.
func ReadNodes(cut mem.Handle, fn func(node mem.Handle, kept bool) (done, goOn bool)) (more bool) {
	nodes := mem.Handle(mem.Load64(cut, cutNodes))
	count := mem.Load64(cut, cutCount)
	for next := mem.Load64(cut, cutPassed); next < count; {
		word := mem.Load64(nodes, 8*int(next))
		h := mem.Handle(word &^ ownedNode)
		done, goOn := fn(h, word&ownedNode != 0)
		if done {
			next++
			mem.Store64(cut, cutPassed, next)
			if word&ownedNode != 0 {
				mem.Free(h, mem.KindNode)
			}
		}
		if !goOn {
			break
		}
	}
	return mem.Load64(cut, cutPassed) < count
}

// dropSequence is DropCut for a list or a stream.
func dropSequence(cut mem.Handle, t Type, walk, budget int) (more bool) {
	if ReadNodes(cut, func(mem.Handle, bool) (done, goOn bool) { budget--; return true, budget > 0 }) {
		return true
	}
	for t.Parts() == InNodesAndGroups && mem.Load64(cut, cutGroup) != 0 {
		if ReadClaims(cut, walk, func(Claim, bool) bool { budget--; return budget > 0 }) || budget <= 0 {
			return true
		}
	}
	return false
}

// nodeBlocks calls fn for the other blocks that the cut of a sequence owns.
func nodeBlocks(cut mem.Handle, fn func(mem.Handle)) {
	nodes := mem.Handle(mem.Load64(cut, cutNodes))
	fn(nodes)
	fn(mem.Handle(mem.Load64(cut, cutIndex)))
	for i := mem.Load64(cut, cutPassed); i < mem.Load64(cut, cutCount); i++ {
		if word := mem.Load64(nodes, 8*int(i)); word&ownedNode != 0 {
			fn(mem.Handle(word &^ ownedNode))
		}
	}
}
