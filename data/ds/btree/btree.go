// Package btree is the counted B+tree of the store. It keeps ordered entries of 16
// bytes in off-heap nodes of 1 KB, and finds the position of an entry, or the entry at
// a position, in O(log n).
//
//	node:  | kind 1 | capacity of a leaf 1 | number of entries 2 | unused 12 | entries |
//	leaf:  63 x | first word 8 | second word 8 |
//	inner: 31 x | child 8 | weight of the child's subtree 8 | first entry of the subtree 16 |
//
// The first leaf of a tree has room for 3 entries only, and is replaced by one of twice
// the size when it is full. So a small tree takes little memory.
//
// There are two kinds of trees. A keyed tree (sorted sets, streams) is ordered by the
// first word of its entries. Entries with equal first words are ordered by the names of
// their items: bytes that the owner of the tree supplies. Each entry weighs 1. A
// sequence (lists) keeps the order in which its owner inserts entries. The second word is
// the weight of the entry, for instance the number of values of a list node. Positions
// count weights.
//
//	keyed:    | order | handle of the item |
//	sequence: | handle of the item | weight |
//
// The tree does not own its items: Clear hands them back. A [Cursor] stands on an entry
// and is valid until the tree is changed without this cursor.
//
// I1: all leaves have the same depth. I2: every node has at least one entry; when a node
// becomes less than a third full, it is merged with a neighbour if both fit in one node.
// I3: an entry of an inner node holds the sum of the weights and the first entry of its
// subtree. I4: Len is the sum of all weights.
//
// Not safe for concurrent use: the caller holds the lock of the shard.
package btree

import (
	"kvorum/data/mem"
	"kvorum/internal/invariants"
)

const (
	nodeSize   = 1 << 10
	headerSize = 16
	leafShift  = 4
	innerShift = 5
	leafEntry  = 1 << leafShift                       // bytes of an entry of a leaf
	innerEntry = 1 << innerShift                      // bytes of an entry of an inner node
	innerFirst = 16                                   // offset of the subtree's first entry in it
	leafMax    = (nodeSize - headerSize) / leafEntry  // entries of a leaf, at most
	innerMax   = (nodeSize - headerSize) / innerEntry // entries of an inner node, at most
	leafMin    = 3                                    // capacity of the first leaf of a tree
	mergeShare = 3                                    // a node below 1/mergeShare of its capacity is merged
	heightMax  = 12                                   // levels of a tree, at most

	kindOffset     = 0 // offsets in the header of a node
	capacityOffset = 1
	countOffset    = 2
	kindLeaf       = 1 // kinds of nodes
	kindInner      = 2

	// StateSize is the size of a tree's state in the memory of its owner.
	StateSize = 24
)

// Entry is one entry of a leaf: its first word A and its second word B.
type Entry struct{ A, B uint64 }

// Namer returns the name of an item of a keyed tree, borrowed.
type Namer func(item mem.Handle) []byte

// Key is a place in the order of a keyed tree: a first word and the name of an item. A nil
// Name comes before the names of all items.
type Key struct {
	A    uint64
	Name []byte
}

// Tree is one tree. Make it with New or Load.
type Tree struct {
	names  Namer      // nil in a sequence
	root   mem.Handle // 0 if the tree is empty
	weight uint64     // sum of the weights of all entries
	height int        // levels of inner nodes, above the leaves
}

// New returns an empty tree, which takes no memory yet: a sequence if names is nil, else a
// keyed tree.
func New(names Namer) Tree { return Tree{names: names} }

// Load returns the tree whose state Save has written to the block h at offset at.
func Load(h mem.Handle, at int, names Namer) Tree {
	return Tree{
		names:  names,
		root:   mem.Handle(mem.Load64(h, at)),
		weight: mem.Load64(h, at+8),
		height: int(mem.Load64(h, at+16)),
	}
}

// Save writes the state of the tree, StateSize bytes, to the block h at offset at.
func (t *Tree) Save(h mem.Handle, at int) {
	mem.Store64(h, at, uint64(t.root))
	mem.Store64(h, at+8, t.weight)
	mem.Store64(h, at+16, uint64(t.height))
}

// Len returns the sum of the weights of all entries. In a keyed tree this is the number of
// entries.
func (t *Tree) Len() uint64 { return t.weight }

func (t *Tree) weightOf(e Entry) uint64 {
	if t.names == nil {
		return e.B
	}
	return 1
}

// node is the handle of a leaf or an inner node.
type node mem.Handle

func newNode(a *mem.Arena, kind uint8) node {
	if kind == kindLeaf {
		return newLeaf(a, leafMax)
	}
	h := a.Alloc(nodeSize, mem.KindNode)
	mem.Store64(h, 0, uint64(kind))
	return node(h)
}

func newLeaf(a *mem.Arena, capacity int) node {
	h := a.Alloc(headerSize+capacity*leafEntry, mem.KindNode)
	mem.Store64(h, 0, kindLeaf)
	mem.Store8(h, capacityOffset, uint8(capacity))
	return node(h)
}

func (n node) len() int         { return int(mem.Load16(mem.Handle(n), countOffset)) }
func (n node) setLen(count int) { mem.Store16(mem.Handle(n), countOffset, uint16(count)) }
func (n node) leaf() bool       { return mem.Load8(mem.Handle(n), kindOffset) == kindLeaf }

// stride returns the size in bytes of an entry of the node, and how many entries the node
// has room for.
func (n node) stride() (size, capacity int) {
	if n.leaf() {
		return leafEntry, int(mem.Load8(mem.Handle(n), capacityOffset))
	}
	return innerEntry, innerMax
}

func (n node) entry(i int) Entry {
	at := headerSize + i*leafEntry
	return Entry{mem.Load64(mem.Handle(n), at), mem.Load64(mem.Handle(n), at+8)}
}

func (n node) setEntry(i int, e Entry) {
	at := headerSize + i*leafEntry
	mem.Store64(mem.Handle(n), at, e.A)
	mem.Store64(mem.Handle(n), at+8, e.B)
}

// branch is an entry of an inner node.
type branch struct {
	child  node
	weight uint64
	first  Entry
}

func (n node) child(i int) node { return node(mem.Load64(mem.Handle(n), headerSize+i*innerEntry)) }

func (n node) childWeight(i int) uint64 {
	return mem.Load64(mem.Handle(n), headerSize+i*innerEntry+8)
}

func (n node) setChildWeight(i int, w uint64) {
	mem.Store64(mem.Handle(n), headerSize+i*innerEntry+8, w)
}

func (n node) childFirst(i int) Entry {
	at := headerSize + i*innerEntry + 16
	return Entry{mem.Load64(mem.Handle(n), at), mem.Load64(mem.Handle(n), at+8)}
}

func (n node) setChildFirst(i int, e Entry) {
	at := headerSize + i*innerEntry + 16
	mem.Store64(mem.Handle(n), at, e.A)
	mem.Store64(mem.Handle(n), at+8, e.B)
}

func (n node) setBranch(i int, b branch) {
	mem.Store64(mem.Handle(n), headerSize+i*innerEntry, uint64(b.child))
	n.setChildWeight(i, b.weight)
	n.setChildFirst(i, b.first)
}

// openGap makes room for a new entry i, which the caller writes.
func (n node) openGap(i int) {
	size, capacity := n.stride()
	count := n.len()
	if count >= capacity {
		invariants.Fail("btree: node with %d entries is full", count)
	}
	b := mem.View(mem.Handle(n), headerSize+(count+1)*size)
	at := headerSize + i*size
	copy(b[at+size:], b[at:headerSize+count*size])
	n.setLen(count + 1)
}

// removeEntry removes entry i.
func (n node) removeEntry(i int) {
	size, _ := n.stride()
	count := n.len()
	b := mem.View(mem.Handle(n), headerSize+count*size)
	at := headerSize + i*size
	copy(b[at:], b[at+size:])
	n.setLen(count - 1)
}

// moveTail moves the entries from i on to the end of the node to.
func (n node) moveTail(i int, to node) {
	size, _ := n.stride()
	count, have := n.len(), to.len()
	moved := count - i
	src := mem.View(mem.Handle(n), headerSize+count*size)
	dst := mem.View(mem.Handle(to), headerSize+(have+moved)*size)
	copy(dst[headerSize+have*size:], src[headerSize+i*size:])
	n.setLen(i)
	to.setLen(have + moved)
}

// weigh returns the sum of the weights of the entries of a node.
func (t *Tree) weigh(n node) (sum uint64) {
	count := n.len()
	if !n.leaf() {
		for i := range count {
			sum += n.childWeight(i)
		}
		return sum
	}
	if t.names != nil {
		return uint64(count)
	}
	for i := range count {
		sum += n.entry(i).B
	}
	return sum
}

// first returns the first entry of the subtree of a node, which must not be empty.
func first(n node) Entry {
	if n.leaf() {
		return n.entry(0)
	}
	return n.childFirst(0)
}

// Blocks calls fn for every block of memory of the tree, and items for every entry.
func (t *Tree) Blocks(fn func(mem.Handle), items func(Entry)) {
	if t.root != 0 {
		blocks(node(t.root), fn, items)
	}
}

func blocks(n node, fn func(mem.Handle), items func(Entry)) {
	fn(mem.Handle(n))
	for i := range n.len() {
		if n.leaf() {
			items(n.entry(i))
		} else {
			blocks(n.child(i), fn, items)
		}
	}
}

// Clear frees at most budget leaves, from the end of the tree on, and reports whether the
// tree is empty. It calls free for every entry before it frees the leaf. Once Clear was
// called, the tree must not be used for anything else until it is empty.
func (t *Tree) Clear(a *mem.Arena, budget int, free func(Entry)) (done bool) {
	if t.root == 0 {
		return true
	}
	if !t.clear(a, node(t.root), &budget, free) {
		return false
	}
	*t = New(t.names)
	return true
}

func (t *Tree) clear(a *mem.Arena, n node, budget *int, free func(Entry)) (done bool) {
	if n.leaf() {
		if *budget <= 0 {
			return false
		}
		*budget--
		if t.names != nil {
			prefetchItems(n)
		}
		for i := range n.len() {
			free(n.entry(i))
		}
	} else {
		for i := n.len() - 1; i >= 0; i-- {
			if !t.clear(a, n.child(i), budget, free) {
				return false
			}
			n.setLen(i)
		}
	}
	a.Free(mem.Handle(n), mem.KindNode)
	return true
}
