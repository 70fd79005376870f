package stream

import (
	"kvorum/data/ds/btree"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Group is a group of consumers of a stream. It is valid until a group is created or destroyed.
// The zero value is no group.
type Group struct {
	arena *mem.Arena
	root  mem.Handle // of the stream
	h     mem.Handle
}

// Consumer is a consumer of a group. It is valid until a consumer of the group is created or
// deleted. The zero value is no consumer.
type Consumer struct{ h mem.Handle }

// partyKey returns the key of a name in a tree of groups or of consumers.
func partyKey(name []byte) btree.Key {
	if name == nil {
		name = []byte{}
	}
	return btree.Key{A: object.PartyWord(name), Name: name}
}

// find returns the group or consumer with a name, 0 if there is none, and the place in the tree
// where it is or belongs.
func find(t *btree.Tree, name []byte) (c btree.Cursor, h mem.Handle) {
	c = t.Seek(partyKey(name))
	if c.Valid() {
		if h = mem.Handle(c.Entry().B); string(object.PartyName(h)) == string(name) {
			return c, h
		}
	}
	return c, 0
}

func (s *Stream) groups() btree.Tree {
	return btree.Load(s.root, object.StreamGroupsAt, object.PartyName)
}

// GroupCount returns the number of groups. O(1).
func (s *Stream) GroupCount() int { t := s.groups(); return int(t.Len()) }

// Group returns the group of a name; ok is false if there is none. O(log n).
func (s *Stream) Group(name []byte) (g Group, ok bool) {
	t := s.groups()
	_, h := find(&t, name)
	return Group{s.arena, s.root, h}, h != 0
}

// CreateGroup creates a group that will read the entries after the id last. read is the number
// of entries up to last, or ReadUnknown. If there is a group with this name, CreateGroup
// changes nothing and returns it, with ok false.
func (s *Stream) CreateGroup(name []byte, last ID, read int64) (g Group, ok bool) {
	t := s.groups()
	c, h := find(&t, name)
	if h != 0 {
		return Group{s.arena, s.root, h}, false
	}
	g = Group{s.arena, s.root, object.NewGroup(s.arena, name)}
	g.storeLast(last, read)
	g.index().groupCreated(&c, last)
	c.Insert(s.arena, btree.Entry{A: object.PartyWord(name), B: uint64(g.h)})
	t.Save(s.root, object.StreamGroupsAt)
	return g, true
}

// DestroyGroup removes a group with its consumers and pending entries. It returns a record
// without a key that holds them, which the caller must free, perhaps in slices, or 0 if there
// is no group with this name. O(log groups), and bounded work for the index.
func (s *Stream) DestroyGroup(name []byte) (rest mem.Handle) {
	t := s.groups()
	c, h := find(&t, name)
	if h == 0 {
		return 0
	}
	rest = New(s.arena, nil, 0)
	s.unindexGroup(&c, object.Root(rest))
	c.Delete(s.arena)
	t.Save(s.root, object.StreamGroupsAt)
	alone := Stream{root: object.Root(rest), arena: s.arena}
	t = alone.groups()
	c, _ = find(&t, name)
	c.Insert(s.arena, btree.Entry{A: object.PartyWord(name), B: uint64(h)})
	t.Save(alone.root, object.StreamGroupsAt)
	s.cut.LeaveGroup(rest, h)
	return rest
}

// Groups are the groups of a stream. They are valid until a group is created or destroyed.
type Groups struct {
	arena *mem.Arena
	root  mem.Handle
	t     btree.Tree
}

// Groups returns the groups of the stream.
func (s *Stream) Groups() Groups { return Groups{s.arena, s.root, s.groups()} }

// GroupCursor walks over the groups of a stream in the order of their names.
type GroupCursor struct {
	arena *mem.Arena
	root  mem.Handle
	c     btree.Cursor
}

// First returns a cursor on the first group.
func (g *Groups) First() GroupCursor { return GroupCursor{g.arena, g.root, g.t.First()} }

// Valid reports whether the cursor is on a group.
func (c *GroupCursor) Valid() bool { return c.c.Valid() }

// Next goes to the next group, or after the last; false there.
func (c *GroupCursor) Next() bool { return c.c.Next() }

// Group returns the group that the cursor is on.
func (c *GroupCursor) Group() Group { return Group{c.arena, c.root, mem.Handle(c.c.Entry().B)} }

// Name returns the name of the group: borrowed.
func (g Group) Name() []byte { return object.PartyName(g.h) }

// Last returns the id of the last entry that was delivered to a consumer.
func (g Group) Last() ID { return loadID(g.h, object.GroupLastAt) }

// Read returns how many entries the group has read, or ReadUnknown.
func (g Group) Read() int64 { return int64(mem.Load64(g.h, object.GroupReadAt)) }

// SetLast sets Last and Read.
func (g Group) SetLast(last ID, read int64) {
	if x := g.index(); x.h != 0 {
		x.addLast(last)
		x.removeLast(g.Last())
	}
	g.storeLast(last, read)
}

func (g Group) storeLast(last ID, read int64) {
	storeID(g.h, object.GroupLastAt, last)
	mem.Store64(g.h, object.GroupReadAt, uint64(read))
}

// PendingCount returns the number of pending entries. O(1).
func (g Group) PendingCount() int { t := g.pending(); return int(t.Len()) }

// ConsumerCount returns the number of consumers. O(1).
func (g Group) ConsumerCount() int { t := g.consumers(); return int(t.Len()) }

func (g Group) consumers() btree.Tree {
	return btree.Load(g.h, object.GroupConsumersAt, object.PartyName)
}

func (g Group) pending() btree.Tree {
	return btree.Load(g.h, object.GroupPendingAt, object.PendingSeq)
}

// Consumer returns the consumer of a name; ok is false if there is none. O(log n).
func (g Group) Consumer(name []byte) (c Consumer, ok bool) {
	t := g.consumers()
	_, h := find(&t, name)
	return Consumer{h}, h != 0
}

// CreateConsumer creates a consumer with Seen set to now, in Unix milliseconds, and Active to
// NeverActive. If there is a consumer with this name, CreateConsumer changes nothing and
// returns it, with ok false.
func (g Group) CreateConsumer(name []byte, now int64) (c Consumer, ok bool) {
	t := g.consumers()
	at, h := find(&t, name)
	if h != 0 {
		return Consumer{h}, false
	}
	c = Consumer{object.NewConsumer(g.arena, name)}
	c.SetSeen(now)
	c.SetActive(NeverActive)
	at.Insert(g.arena, btree.Entry{A: object.PartyWord(name), B: uint64(c.h)})
	t.Save(g.h, object.GroupConsumersAt)
	return c, true
}

// DeleteConsumer deletes a consumer with its pending entries, and returns their number. ok is
// false if there is no consumer with this name. O(pending log n).
func (g Group) DeleteConsumer(name []byte) (pending int, ok bool) {
	t := g.consumers()
	at, h := find(&t, name)
	if h == 0 {
		return 0, false
	}
	c := Consumer{h}
	own, all := c.pending(), g.pending()
	for p := own.First(); p.Valid(); p.Next() {
		e := p.Entry()
		object.KeepClaim(g.arena, g.h, e.A, mem.Handle(e.B))
		g.unorder(pendingOf(e))
		g.unindex(pendingOf(e))
		drop(g.arena, &all, e)
		pending++
	}
	all.Save(g.h, object.GroupPendingAt)
	// Clear never reads the names of tree entries, so it can free the pending blocks.
	own.Clear(g.arena, pending+1, func(e btree.Entry) { mem.Free(mem.Handle(e.B), mem.KindNode) })
	at.Delete(g.arena)
	t.Save(g.h, object.GroupConsumersAt)
	mem.Free(h, mem.KindNode)
	return pending, true
}

// drop removes the entry e from a tree of pending entries, which must have it.
func drop(a *mem.Arena, t *btree.Tree, e btree.Entry) {
	c := t.Seek(btree.Key{A: e.A, Name: object.PendingSeq(mem.Handle(e.B))})
	c.Delete(a)
}

// Consumers are the consumers of a group. They are valid until a consumer is created or deleted.
type Consumers struct{ t btree.Tree }

// Consumers returns the consumers of the group.
func (g Group) Consumers() Consumers { return Consumers{g.consumers()} }

// ConsumerCursor walks over the consumers of a group in the order of their names.
type ConsumerCursor struct{ c btree.Cursor }

// First returns a cursor on the first consumer.
func (c *Consumers) First() ConsumerCursor { return ConsumerCursor{c.t.First()} }

// Valid reports whether the cursor is on a consumer.
func (c *ConsumerCursor) Valid() bool { return c.c.Valid() }

// Next moves the cursor to the next consumer. If there is none, it moves after the last
// consumer and returns false.
func (c *ConsumerCursor) Next() bool { return c.c.Next() }

// Consumer returns the consumer that the cursor is on.
func (c *ConsumerCursor) Consumer() Consumer { return Consumer{mem.Handle(c.c.Entry().B)} }

// NeverActive is what Active returns for a consumer that never got an entry.
const NeverActive = -1

// Ref returns a number that identifies the consumer: no other consumer of the group has it now.
func (c Consumer) Ref() uint64 { return uint64(c.h) }

// Name returns the name of the consumer: borrowed.
func (c Consumer) Name() []byte { return object.PartyName(c.h) }

// Seen returns when the consumer last tried to read or claim entries, in Unix milliseconds.
func (c Consumer) Seen() int64 { return int64(mem.Load64(c.h, object.ConsumerSeenAt)) }

// SetSeen sets Seen.
func (c Consumer) SetSeen(ms int64) { mem.Store64(c.h, object.ConsumerSeenAt, uint64(ms)) }

// Active returns when the consumer last got an entry, in Unix milliseconds, or NeverActive.
func (c Consumer) Active() int64 { return int64(mem.Load64(c.h, object.ConsumerActiveAt)) }

// SetActive sets Active.
func (c Consumer) SetActive(ms int64) { mem.Store64(c.h, object.ConsumerActiveAt, uint64(ms)) }

// PendingCount returns the number of entries pending with the consumer. O(1).
func (c Consumer) PendingCount() int { t := c.pending(); return int(t.Len()) }

func (c Consumer) pending() btree.Tree {
	return btree.Load(c.h, object.ConsumerPendingAt, object.PendingSeq)
}
