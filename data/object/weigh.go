package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
)

// Weigh returns how many bytes of memory the record at h and its value take. It measures so many
// samples of the value's elements or nodes, and estimates the others from them; if samples is 0, it
// measures all. A compressed value counts as a plain one: its size would tell
// clients about the contents of other values.
func Weigh(h mem.Handle, samples int) (bytes int) {
	if size, known := PlainFootprint(h); known {
		return size
	}
	if samples == 0 {
		Blocks(h, func(b mem.Handle) { bytes += mem.BlockSize(b) })
		return bytes
	}
	root := Root(h)
	return mem.BlockSize(h) + mem.BlockSize(root) + Load(h).Encoding().structure().weigh(root, samples)
}

// weighTree is btree.Tree.Weigh for the tree at the offset at of h.
func weighTree(h mem.Handle, at, samples int, item func(btree.Entry) int) int {
	t := btree.Load(h, at, nil)
	return t.Weigh(samples, item)
}

// ownedItem weighs an item of a keyed tree that is one block.
func ownedItem(e btree.Entry) int { return mem.BlockSize(mem.Handle(e.B)) }

// sharedItem weighs an item that another structure owns.
func sharedItem(btree.Entry) int { return 0 }
