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
//	          | producers 8 | timer 8 | index 7 | counted 1 |
//	node:     | id 16, big endian | listpack |
//	group:    | name length 4 | name offset 4 | last id 16 | entries read 8 | last stamp 8 |
//	          | releases 8 | released 8 | pending 24 | consumers 24 | order 24 | cuts 16 | name |
//	consumer: | name length 4 | name offset 4 | seen 8 | active 8 | pending 24 | name |
//	pending:  | seq of the id, big endian 8 | stamp 8 | deliveries 8 | consumer and flags 8 |
//	ordered:  | id 16, big endian |
//	index:    | references 24 | groups done 8 | next id 16 | least last id 16 | groups at that id 8 |
//	reference: | name length 4 | name offset 4 | seq of the id, big endian 8 | name of the group |
//
// Cuts and flags are for walks that read the pending entries: see cutgroups.go. Stamps and the
// tree order are explained in stream/order.go, producers in streamproducers.go, the index in
// stream/references.go.
//
// Fields of 24 bytes are trees (package btree). Trees of nodes and of pending entries are
// ordered by id: ms is the first word of a tree entry, seq the name of the item. A pending
// block is in two trees: in that of its group, which owns the block, and in that of its
// consumer.

// Offsets in the root of a stream.
const (
	StreamNodesAt     = 0
	StreamGroupsAt    = StreamNodesAt + btree.StateSize
	StreamLenAt       = StreamGroupsAt + btree.StateSize
	StreamLastAt      = StreamLenAt + 8
	StreamDeletedAt   = StreamLastAt + 16
	StreamAddedAt     = StreamDeletedAt + 16
	StreamProducersAt = StreamAddedAt + 8
	streamTimerAt     = StreamProducersAt + 8
	streamIndexAt     = streamTimerAt + 8
	streamCountedAt   = streamIndexAt + 7 // a handle leaves this byte of its word free
	streamRootSize    = streamIndexAt + 8
)

// Offsets in the index of a stream, and its size.
const (
	IndexTreeAt    = 0
	IndexDoneAt    = IndexTreeAt + btree.StateSize
	IndexNextAt    = IndexDoneAt + 8
	IndexLeastAt   = IndexNextAt + 16
	IndexAtLeastAt = IndexLeastAt + 16
	IndexSize      = IndexAtLeastAt + 8
)

// StreamIndex returns the index of the stream with this root, 0 if it has none.
func StreamIndex(root mem.Handle) mem.Handle {
	return mem.Handle(mem.Load64(root, streamIndexAt) & (1<<mem.HandleBits - 1))
}

// SetStreamIndex stores what StreamIndex returns.
func SetStreamIndex(root, index mem.Handle) {
	counted := mem.Load8(root, streamCountedAt)
	mem.Store64(root, streamIndexAt, uint64(index))
	mem.Store8(root, streamCountedAt, counted)
}

// NewReference makes an item of the index. PartyName returns its name.
func NewReference(a *mem.Arena, name []byte) mem.Handle { return newParty(a, name, 8) }

// StreamNodeHead is the offset of the listpack in a node: the id of the node stands before it.
const StreamNodeHead = 16

// Offsets in groups and consumers.
const (
	GroupLastAt      = 8
	GroupReadAt      = GroupLastAt + 16
	GroupStampAt     = GroupReadAt + 8
	GroupReleasesAt  = GroupStampAt + 8
	GroupReleasedAt  = GroupReleasesAt + 8
	GroupPendingAt   = GroupReleasedAt + 8
	GroupConsumersAt = GroupPendingAt + btree.StateSize
	GroupOrderAt     = GroupConsumersAt + btree.StateSize
	groupCutsAt      = GroupOrderAt + btree.StateSize
	groupNameAt      = groupCutsAt + cutSlots

	ConsumerSeenAt    = 8
	ConsumerActiveAt  = ConsumerSeenAt + 8
	ConsumerPendingAt = ConsumerActiveAt + 8
	consumerNameAt    = ConsumerPendingAt + btree.StateSize
)

// Offsets in a pending block, and its size.
const (
	PendingStampAt    = 8
	PendingCountAt    = PendingStampAt + 8
	pendingConsumerAt = PendingCountAt + 8
	PendingSize       = pendingConsumerAt + 8
)

// StampShift is the number of bits of a stamp that are below the time of the delivery.
const StampShift = 17

// OrderedIDSize is the size of an item of a group's tree order.
const OrderedIDSize = 16

// OrderedID is the btree.Namer of the tree order: it returns the id, borrowed.
func OrderedID(h mem.Handle) []byte { return mem.View(h, OrderedIDSize) }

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
	clear(mem.View(h, groupNameAt)[GroupStampAt:])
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

// free counts leaves of the trees in budget, and frees them with their items.
func (streamValue) free(a *mem.Arena, root mem.Handle, budget int) (done bool) {
	nodes := btree.Load(root, StreamNodesAt, StreamNodeSeq)
	left := budget - leafCost(&nodes)
	done = nodes.Clear(a, budget, freeItem)
	nodes.Save(root, StreamNodesAt)
	if !done {
		return false
	}
	if !freeProducers(a, root, &left) {
		return false
	}
	if index := StreamIndex(root); index != 0 {
		if !clearTree(a, index, IndexTreeAt, &left, freeItem) {
			return false
		}
		mem.Free(index, mem.KindNode)
		SetStreamIndex(root, 0)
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
		if !clearTree(a, h, ConsumerPendingAt, budget, func(btree.Entry) {}) {
			return false
		}
		c.Delete(a)
		consumers.Save(g, GroupConsumersAt)
		mem.Free(h, mem.KindNode)
		*budget--
	}
	return clearTree(a, g, GroupOrderAt, budget, freeItem) && clearTree(a, g, GroupPendingAt, budget, freeItem)
}

func freeItem(e btree.Entry) { mem.Free(mem.Handle(e.B), mem.KindNode) }

// clearTree clears the tree at the offset at of h, and counts budget down.
func clearTree(a *mem.Arena, h mem.Handle, at int, budget *int, free func(btree.Entry)) (done bool) {
	t := btree.Load(h, at, nil)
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
		order := btree.Load(g, GroupOrderAt, OrderedID)
		order.Blocks(fn, item)
	})
	producerBlocks(root, fn)
	if index := StreamIndex(root); index != 0 {
		fn(index)
		references := btree.Load(index, IndexTreeAt, PartyName)
		references.Blocks(fn, item)
	}
}

// groupSamplesMin is how many groups weigh measures at least: often one of them has nearly all pending entries.
const groupSamplesMin = 64

func (streamValue) weigh(root mem.Handle, samples int) int {
	consumer := func(e btree.Entry) int {
		return ownedItem(e) + weighTree(mem.Handle(e.B), ConsumerPendingAt, samples, sharedItem)
	}
	group := func(e btree.Entry) int {
		g := mem.Handle(e.B)
		return ownedItem(e) + weighTree(g, GroupConsumersAt, samples, consumer) +
			weighTree(g, GroupPendingAt, samples, ownedItem) + weighTree(g, GroupOrderAt, samples, ownedItem)
	}
	return weighTree(root, StreamNodesAt, samples, ownedItem) + weighTree(root, StreamGroupsAt, max(samples, groupSamplesMin), group) +
		weighProducers(root, samples) + weighIndex(StreamIndex(root), samples)
}

func weighIndex(index mem.Handle, samples int) int {
	if index == 0 {
		return 0
	}
	return mem.BlockSize(index) + weighTree(index, IndexTreeAt, samples, ownedItem)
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
	mem.Store8(to, streamCountedAt, 0)
	SetStreamIndex(to, 0)
	copyProducers(a, root, to, pause)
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

// copyGroup copies a group without its tree order. It copies the pending blocks consumer by
// consumer, and then those that no consumer has.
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
	if mem.Load64(old, GroupReleasedAt) > 0 {
		pending := btree.Load(old, GroupPendingAt, PendingSeq)
		for c := pending.First(); c.Valid(); c.Next() {
			pause()
			if PendingConsumer(mem.Handle(c.Entry().B)) == 0 {
				copyPending(a, c.Entry(), 0, &all)
			}
		}
	}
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
		appendEntry(a, &own, e.A, copyPending(a, e, h, all))
	}
	own.Save(h, ConsumerPendingAt)
	return h
}

// copyPending copies a pending block for a consumer, which may be 0, and adds it to the tree all.
func copyPending(a *mem.Arena, e btree.Entry, consumer mem.Handle, all *btree.Tree) mem.Handle {
	p := a.Alloc(PendingSize, mem.KindNode)
	copy(mem.View(p, PendingSize), mem.View(mem.Handle(e.B), PendingSize))
	mem.Store64(p, pendingConsumerAt, uint64(consumer))
	at := all.Seek(btree.Key{A: e.A, Name: PendingSeq(p)})
	at.Insert(a, btree.Entry{A: e.A, B: uint64(p)})
	return p
}

func (streamValue) cost(root mem.Handle) int {
	nodes := btree.Load(root, StreamNodesAt, StreamNodeSeq)
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	cost := int(nodes.Len()) + requestCount(root)
	if index := StreamIndex(root); index != 0 {
		references := btree.Load(index, IndexTreeAt, PartyName)
		cost += int(references.Len())
	}
	for c := groups.First(); c.Valid(); c.Next() {
		pending := btree.Load(mem.Handle(c.Entry().B), GroupPendingAt, PendingSeq)
		cost += 1 + int(pending.Len())
	}
	return cost
}

// NewerStream reports whether the record is a stream with something that only the RDB format of
// Redis 8.8 has room for: released entries, or what it keeps for idempotent producers. O(groups).
func NewerStream(h mem.Handle) bool {
	if Load(h).Type() != Stream {
		return false
	}
	root := Root(h)
	if p := producersOf(root); p != 0 && (requestCount(root) > 0 ||
		mem.Load64(p, ProducersSecondsAt) != DefaultRetention || mem.Load64(p, ProducersSizeAt) != DefaultRetention) {
		return true
	}
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	for c := groups.First(); c.Valid(); c.Next() {
		if mem.Load64(mem.Handle(c.Entry().B), GroupReleasedAt) > 0 {
			return true
		}
	}
	return false
}

// StreamCounted returns 1 if its database counts the stream of the record h as a NewerStream, else 0.
func StreamCounted(h mem.Handle) int64 { return int64(mem.Load8(Root(h), streamCountedAt)) }

// SetStreamCounted sets StreamCounted.
func SetStreamCounted(h mem.Handle, n int64) { mem.Store8(Root(h), streamCountedAt, uint8(n)) }
