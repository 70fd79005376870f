package object

import (
	"encoding/binary"

	"kvorum/data/ds/btree"
	"kvorum/data/ds/listpack"
	"kvorum/data/mem"
)

// The blocks of memory of a stream. Package stream has the operations on streams; this file has
// what is needed to free, copy and walk over them.
//
//	root:     | nodes 24 | groups 24 | length 8 | last id 16 | greatest deleted id 16 | added 8 |
//	node:     | id 16, big endian | listpack |
//	group:    | name length 4 | name offset 4 | last id 16 | entries read 8 | pending 24 |
//	          | consumers 24 | cuts 16 | name |
//	consumer: | name length 4 | name offset 4 | seen 8 | active 8 | pending 24 | name |
//	pending:  | seq of the id, big endian 8 | delivery time 8 | deliveries 8 | consumer and flags 8 |
//
// Cuts and flags are for walks that read the pending entries: see cutgroups.go.
//
// Fields of 24 bytes are trees (package btree). Trees of nodes and of pending entries are
// ordered by id: ms is the first word of a tree entry, seq the name of the item. A pending
// block is in two trees: in that of its group, which owns the block, and in that of its
// consumer.

// Offsets in the root of a stream.
const (
	StreamNodesAt   = 0
	StreamGroupsAt  = StreamNodesAt + btree.StateSize
	StreamLenAt     = StreamGroupsAt + btree.StateSize
	StreamLastAt    = StreamLenAt + 8
	StreamDeletedAt = StreamLastAt + 16
	StreamAddedAt   = StreamDeletedAt + 16
	streamRootSize  = StreamAddedAt + 8
)

// StreamNodeHead is the offset of the listpack in a node: the id of the node stands before it.
const StreamNodeHead = 16

// Offsets in groups and consumers.
const (
	GroupLastAt      = 8
	GroupReadAt      = GroupLastAt + 16
	GroupPendingAt   = GroupReadAt + 8
	GroupConsumersAt = GroupPendingAt + btree.StateSize
	groupCutsAt      = GroupConsumersAt + btree.StateSize
	groupNameAt      = groupCutsAt + cutSlots

	ConsumerSeenAt    = 8
	ConsumerActiveAt  = ConsumerSeenAt + 8
	ConsumerPendingAt = ConsumerActiveAt + 8
	consumerNameAt    = ConsumerPendingAt + btree.StateSize
)

// Offsets in a pending block, and its size.
const (
	PendingTimeAt     = 8
	PendingCountAt    = PendingTimeAt + 8
	pendingConsumerAt = PendingCountAt + 8
	PendingSize       = pendingConsumerAt + 8
)

// StreamNodeSeq is the btree.Namer of nodes: it returns the seq of the id, borrowed.
func StreamNodeSeq(h mem.Handle) []byte { return mem.View(h, StreamNodeHead)[8:] }

// PendingSeq is the btree.Namer of pending blocks: it returns the seq of the id, borrowed.
func PendingSeq(h mem.Handle) []byte { return mem.View(h, 8) }

// PartyName returns the name of a party, which is a group or a consumer, borrowed.
func PartyName(h mem.Handle) []byte {
	n, at := int(mem.Load32(h, 0)), int(mem.Load32(h, 4))
	return mem.View(h, at+n)[at:]
}

// PartyWord returns the first word that the tree entry of a party has: the first 8 bytes of its
// name.
func PartyWord(name []byte) uint64 {
	var b [8]byte
	copy(b[:], name)
	return binary.BigEndian.Uint64(b[:])
}

// NewGroup makes the block of a group without consumers. The caller must write the last id and the
// number of entries read.
func NewGroup(a *mem.Arena, name []byte) mem.Handle {
	h := newParty(a, name, groupNameAt)
	clear(mem.View(h, groupNameAt)[groupCutsAt:])
	pending, consumers := btree.New(PendingSeq), btree.New(PartyName)
	pending.Save(h, GroupPendingAt)
	consumers.Save(h, GroupConsumersAt)
	return h
}

// NewConsumer makes the block of a consumer without pending entries. The caller must write its
// times.
func NewConsumer(a *mem.Arena, name []byte) mem.Handle {
	h := newParty(a, name, consumerNameAt)
	pending := btree.New(PendingSeq)
	pending.Save(h, ConsumerPendingAt)
	return h
}

// newParty makes the block of a party, with its name at the offset at.
func newParty(a *mem.Arena, name []byte, at int) mem.Handle {
	h := a.Alloc(at+len(name), mem.KindNode)
	mem.Store32(h, 0, uint32(len(name)))
	mem.Store32(h, 4, uint32(at))
	copy(mem.View(h, at+len(name))[at:], name)
	return h
}

func newStreamRoot(a *mem.Arena) mem.Handle {
	root := NewRoot(a, EncStream)
	clear(mem.View(root, streamRootSize))
	return root
}

// leafCost estimates the number of leaves of a tree: the budget for freeing a stream counts
// leaves. An empty tree costs nothing, so that every call makes progress.
func leafCost(t *btree.Tree) int { return (int(t.Len()) + leafEntries - 1) / leafEntries }

// leafEntries is the estimated number of entries of a leaf.
const leafEntries = 48

// streamValue is the structure of a stream.
type streamValue struct{}

// move leaves a stream where it is.
func (streamValue) move(mem.Handle, int, int) (bytes, looked, next int) { return 0, 0, 0 }

// free counts leaves of the trees in budget, and frees them with their items.
func (streamValue) free(a *mem.Arena, root mem.Handle, budget int) (done bool) {
	nodes := btree.Load(root, StreamNodesAt, StreamNodeSeq)
	left := budget - leafCost(&nodes)
	done = nodes.Clear(a, budget, func(e btree.Entry) { mem.Free(mem.Handle(e.B), mem.KindNode) })
	nodes.Save(root, StreamNodesAt)
	if !done {
		return false
	}
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	for c := groups.Last(); c.Valid(); c = groups.Last() {
		if left <= 0 {
			return false
		}
		g := mem.Handle(c.Entry().B)
		if !freeGroup(a, g, &left) {
			return false
		}
		c.Delete(a)
		groups.Save(root, StreamGroupsAt)
		mem.Free(g, mem.KindNode)
	}
	return true
}

// freeGroup frees the consumers and pending entries of a group and counts budget down. It reports
// whether all of them are freed.
func freeGroup(a *mem.Arena, g mem.Handle, budget *int) (done bool) {
	consumers := btree.Load(g, GroupConsumersAt, PartyName)
	for c := consumers.Last(); c.Valid(); c = consumers.Last() {
		if *budget <= 0 {
			return false
		}
		h := mem.Handle(c.Entry().B)
		if !clearPending(a, h, ConsumerPendingAt, budget, func(btree.Entry) {}) {
			return false
		}
		c.Delete(a)
		consumers.Save(g, GroupConsumersAt)
		mem.Free(h, mem.KindNode)
		*budget--
	}
	return clearPending(a, g, GroupPendingAt, budget, func(e btree.Entry) { mem.Free(mem.Handle(e.B), mem.KindNode) })
}

// clearPending clears the tree of pending entries at the offset at of h, which is a party, and
// counts budget down.
func clearPending(a *mem.Arena, h mem.Handle, at int, budget *int, free func(btree.Entry)) (done bool) {
	t := btree.Load(h, at, PendingSeq)
	cost := leafCost(&t)
	done = t.Clear(a, max(*budget, 1), free)
	t.Save(h, at)
	*budget -= cost
	return done
}

func (streamValue) blocks(root mem.Handle, fn func(mem.Handle)) {
	item := func(e btree.Entry) { fn(mem.Handle(e.B)) }
	nodes := btree.Load(root, StreamNodesAt, StreamNodeSeq)
	nodes.Blocks(fn, item)
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	groups.Blocks(fn, func(e btree.Entry) {
		g := mem.Handle(e.B)
		fn(g)
		consumers := btree.Load(g, GroupConsumersAt, PartyName)
		consumers.Blocks(fn, func(e btree.Entry) {
			item(e)
			pending := btree.Load(mem.Handle(e.B), ConsumerPendingAt, PendingSeq)
			pending.Blocks(fn, func(btree.Entry) {})
		})
		pending := btree.Load(g, GroupPendingAt, PendingSeq)
		pending.Blocks(fn, item)
	})
}

// copy calls pause between nodes and between pending entries.
func (streamValue) copy(a *mem.Arena, root mem.Handle, pause func()) mem.Handle {
	to := NewRoot(a, EncStream)
	copy(mem.View(to, streamRootSize), mem.View(root, streamRootSize))
	old, nodes := btree.Load(root, StreamNodesAt, StreamNodeSeq), btree.New(StreamNodeSeq)
	for c := old.First(); c.Valid(); c.Next() {
		pause()
		e := c.Entry()
		appendEntry(a, &nodes, e.A, copyNode(a, mem.Handle(e.B)))
	}
	nodes.Save(to, StreamNodesAt)
	old, groups := btree.Load(root, StreamGroupsAt, PartyName), btree.New(PartyName)
	for c := old.First(); c.Valid(); c.Next() {
		e := c.Entry()
		appendEntry(a, &groups, e.A, copyGroup(a, mem.Handle(e.B), pause))
	}
	groups.Save(to, StreamGroupsAt)
	return to
}

// appendEntry adds an item at the end of a tree.
func appendEntry(a *mem.Arena, t *btree.Tree, word uint64, item mem.Handle) {
	end := t.End()
	end.Insert(a, btree.Entry{A: word, B: uint64(item)})
}

// copyNode copies a node to a block without room for more entries.
func copyNode(a *mem.Arena, h mem.Handle) mem.Handle {
	n := StreamNodeHead + listpack.Size(mem.View(h, mem.BlockSize(h))[StreamNodeHead:])
	to := a.Alloc(n, mem.KindNode)
	copy(mem.View(to, n), mem.View(h, n))
	return to
}

// copyGroup copies a group. It copies the pending blocks consumer by consumer, since each of
// them belongs to one consumer.
func copyGroup(a *mem.Arena, old mem.Handle, pause func()) mem.Handle {
	g := NewGroup(a, PartyName(old))
	copy(mem.View(g, GroupPendingAt)[GroupLastAt:], mem.View(old, GroupPendingAt)[GroupLastAt:])
	from, consumers := btree.Load(old, GroupConsumersAt, PartyName), btree.New(PartyName)
	all := btree.New(PendingSeq)
	for c := from.First(); c.Valid(); c.Next() {
		e := c.Entry()
		appendEntry(a, &consumers, e.A, copyConsumer(a, mem.Handle(e.B), &all, pause))
	}
	consumers.Save(g, GroupConsumersAt)
	all.Save(g, GroupPendingAt)
	return g
}

// copyConsumer copies a consumer with its pending blocks, and adds the new blocks to the tree all.
func copyConsumer(a *mem.Arena, old mem.Handle, all *btree.Tree, pause func()) mem.Handle {
	h := NewConsumer(a, PartyName(old))
	copy(mem.View(h, ConsumerPendingAt)[ConsumerSeenAt:], mem.View(old, ConsumerPendingAt)[ConsumerSeenAt:])
	from, own := btree.Load(old, ConsumerPendingAt, PendingSeq), btree.New(PendingSeq)
	for c := from.First(); c.Valid(); c.Next() {
		pause()
		e := c.Entry()
		p := a.Alloc(PendingSize, mem.KindNode)
		copy(mem.View(p, PendingSize), mem.View(mem.Handle(e.B), PendingSize))
		mem.Store64(p, pendingConsumerAt, uint64(h))
		appendEntry(a, &own, e.A, p)
		at := all.Seek(btree.Key{A: e.A, Name: PendingSeq(p)})
		at.Insert(a, btree.Entry{A: e.A, B: uint64(p)})
	}
	own.Save(h, ConsumerPendingAt)
	return h
}

func (streamValue) cost(root mem.Handle) int {
	nodes := btree.Load(root, StreamNodesAt, StreamNodeSeq)
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	cost := int(nodes.Len())
	for c := groups.First(); c.Valid(); c.Next() {
		pending := btree.Load(mem.Handle(c.Entry().B), GroupPendingAt, PendingSeq)
		cost += 1 + int(pending.Len())
	}
	return cost
}
