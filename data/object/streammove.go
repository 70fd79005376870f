package object

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
)

// Defragmentation of a stream. Its trees are numbered, and the cursor of MoveValue names a tree and an entry in it:
//
//	trees:  | nodes | index | for each group: consumers, pending, order | for each producer: requests |
//	cursor: | tree, 31 bits | position, 32 bits |
//
// A group or a producer moves when one of its trees is entered. The tree of a consumer moves with the group's pending entries.

const (
	positionBits = 32

	// repointMax bounds the pending entries of a consumer that moves: each of them has its handle, and all must change in one
	// step. A consumer with more is a negligible part of their memory.
	repointMax = 1024
)

// The trees of a group.
const (
	consumersTree = iota
	pendingTree
	orderTree
	groupTrees
)

// streamMover is the state of one call of MoveValue.
type streamMover struct {
	arena    *mem.Arena
	budget   int // entries of trees that it may still look at
	bytes    int // moved
	position int // of the next entry in the current tree; 0 after its end
}

func (streamValue) move(h mem.Handle, from, budget int) (bytes, examined, next int) {
	root, bytes := moveRoot(h, from)
	budget = max(budget, 1)
	m := streamMover{arena: mem.ArenaOf(root), budget: budget, bytes: bytes, position: from & (1<<positionBits - 1)}
	for tree := from >> positionBits; next == 0 && m.moveTree(root, tree); {
		if m.position == 0 {
			tree++
		}
		if m.budget <= 0 {
			next = tree<<positionBits | m.position
		}
	}
	return m.bytes, budget - m.budget, next
}

// moveTree continues with tree number n, until its end or that of the budget. It reports whether the stream has such a tree.
func (m *streamMover) moveTree(root mem.Handle, n int) (exists bool) {
	if n == 0 {
		m.walk(root, StreamNodesAt, StreamNodeSeq, m.moveItem)
		return true
	}
	if n == 1 {
		m.moveIndex(root)
		return true
	}
	n -= 2

	if group := m.moveParty(root, StreamGroupsAt, n/groupTrees); group != 0 {
		switch n % groupTrees {
		case consumersTree:
			m.walk(group, GroupConsumersAt, PartyName, m.moveConsumer)
		case pendingTree:
			m.walk(group, GroupPendingAt, PendingSeq, m.movePending)
		case orderTree:
			m.walk(group, GroupOrderAt, OrderedID, m.moveItem)
		}
		return true
	}
	groups := btree.Load(root, StreamGroupsAt, PartyName)
	n -= groupTrees * int(groups.Len())

	if producersOf(root) == 0 {
		return false
	}
	mem.Store64(root, StreamProducersAt, uint64(m.moveBlock(producersOf(root))))
	producer := m.moveParty(producersOf(root), ProducersTreeAt, n)
	if producer == 0 {
		return false
	}
	// The list of requests has no back links, so each request moves its successor.
	m.moveRequest(producer, producer, ProducerOldestAt)
	m.walk(producer, ProducerRequestsAt, PartyName, func(e btree.Entry) mem.Handle {
		m.moveRequest(producer, mem.Handle(e.B), RequestNextAt)
		return mem.Handle(e.B)
	})
	return true
}

func (m *streamMover) moveIndex(root mem.Handle) {
	index := StreamIndex(root)
	if index == 0 {
		m.position = 0
		return
	}
	index = m.moveBlock(index)
	SetStreamIndex(root, index)
	m.walk(index, IndexTreeAt, PartyName, m.moveItem)
}

// walk moves the nodes of the tree at the offset at of owner, from m.position on. move returns the new handle of an entry's item.
// It may search the tree and replace other items.
func (m *streamMover) walk(owner mem.Handle, at int, names btree.Namer, move func(btree.Entry) mem.Handle) {
	t := btree.Load(owner, at, names)
	c, _ := t.At(uint64(m.position))
	if !c.Valid() {
		m.budget--
	}
	for ; c.Valid() && m.budget > 0; c.Next() {
		m.bytes += c.Evacuate(m.arena)
		t.Save(owner, at)
		replaceItem(&c, move(c.Entry()))
		m.position++
		m.budget--
	}
	if !c.Valid() {
		m.position = 0
	}
}

// replaceItem gives the entry at the cursor the handle that its item has now.
func replaceItem(c *btree.Cursor, item mem.Handle) {
	if e := c.Entry(); e.B != uint64(item) {
		c.Replace(btree.Entry{A: e.A, B: uint64(item)})
	}
}

func (m *streamMover) moveBlock(h mem.Handle) mem.Handle {
	to, bytes := moveBlock(m.arena, h, mem.KindNode)
	m.bytes += bytes
	return to
}

// moveItem moves an item that only its tree refers to.
func (m *streamMover) moveItem(e btree.Entry) mem.Handle { return m.moveBlock(mem.Handle(e.B)) }

// moveParty moves group or producer number n of the tree at the offset at of owner. It returns the block, 0 if there is none.
func (m *streamMover) moveParty(owner mem.Handle, at, n int) mem.Handle {
	t := btree.Load(owner, at, PartyName)
	c, _ := t.At(uint64(n))
	if !c.Valid() {
		return 0
	}
	m.bytes += c.Evacuate(m.arena)
	t.Save(owner, at)
	party := m.moveItem(c.Entry())
	replaceItem(&c, party)
	return party
}

func (m *streamMover) moveConsumer(e btree.Entry) mem.Handle {
	consumer := mem.Handle(e.B)
	own := btree.Load(consumer, ConsumerPendingAt, PendingSeq)
	if !mem.Evacuating(consumer) || own.Len() > repointMax {
		return consumer
	}
	consumer = m.moveBlock(consumer)
	for c := own.First(); c.Valid(); c.Next() {
		SetPendingConsumer(mem.Handle(c.Entry().B), consumer)
	}
	m.budget -= int(own.Len())
	return consumer
}

// movePending moves a pending block, and the path to it in its consumer's tree.
func (m *streamMover) movePending(e btree.Entry) mem.Handle {
	pending := mem.Handle(e.B)
	consumer := PendingConsumer(pending)
	if consumer == 0 {
		return m.moveBlock(pending)
	}
	own := btree.Load(consumer, ConsumerPendingAt, PendingSeq)
	c := own.Seek(btree.Key{A: e.A, Name: PendingSeq(pending)}) // first, because the search reads the old block
	m.bytes += c.Evacuate(m.arena)
	own.Save(consumer, ConsumerPendingAt)
	pending = m.moveBlock(pending)
	replaceItem(&c, pending)
	return pending
}

// moveRequest moves the request of a producer that the link at the offset at of the block before refers to, if any.
func (m *streamMover) moveRequest(producer, before mem.Handle, at int) {
	request := mem.Handle(mem.Load64(before, at))
	if request == 0 || !mem.Evacuating(request) {
		return
	}
	requests, name := btree.Load(producer, ProducerRequestsAt, PartyName), PartyName(request)
	c := requests.Seek(btree.Key{A: PartyWord(name), Name: name})
	request = m.moveBlock(request)
	replaceItem(&c, request)
	mem.Store64(before, at, uint64(request))
	if mem.Load64(request, RequestNextAt) == 0 {
		mem.Store64(producer, producerNewestAt, uint64(request))
	}
}
