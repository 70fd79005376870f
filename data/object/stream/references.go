package stream

import (
	"encoding/binary"

	"kvorum/data/ds/btree"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/invariants"
)

// The options DELREF and ACKED ask which groups refer to an entry. With few groups, each of them is asked. With more, the first such
// question gives the stream an index, which is neither copied nor saved. It has:
//
//   - a tree of references: one for each pending entry of each group, ordered by id and then by the name of the group;
//   - the least Last of all groups, and how many groups are at it. When the last of these moves on, the next question searches again.
//
// The tree is built in slices. Until it is complete, each question asks every group, and adds about as many references as there are
// groups. So no command takes more than O(groups) steps for it, however many entries are pending.
//
// R1: every reference is to a pending entry. R2: all pending entries have one in the first "done" groups, and in the next group those
// before the id "next". R3: the count of groups at the least Last is exact, or 0 if that id is unknown.

const (
	// unindexedGroupsMax is the most groups for which asking each is cheap enough to save the memory of the index.
	unindexedGroupsMax = 32
	// unindexMax is the most references that DestroyGroup removes one by one. With more it drops the whole index.
	unindexMax = 1024
	// seqSize is the size of the seq of an id, with which the name of a reference begins.
	seqSize = 8
)

// index is a view of the index of a stream. h is 0 if there is none.
type index struct {
	arena *mem.Arena
	h     mem.Handle
}

func (g Group) index() index { return index{g.arena, object.StreamIndex(g.root)} }

// wantIndex returns the index, which it creates if the stream has many groups.
func (s *Stream) wantIndex() index {
	x := index{s.arena, object.StreamIndex(s.root)}
	if x.h == 0 && s.GroupCount() > unindexedGroupsMax {
		x.h = s.arena.Alloc(object.IndexSize, mem.KindNode)
		clear(mem.View(x.h, object.IndexSize))
		object.SetStreamIndex(s.root, x.h)
	}
	return x
}

// completeIndex returns the index and reports whether it has all references. If not, it has built another slice.
func (s *Stream) completeIndex() (x index, ok bool) {
	x = s.wantIndex()
	if x.h == 0 {
		return x, false
	}
	groups := s.groups()
	if x.done() == groups.Len() {
		return x, true
	}
	budget := groups.Len()
	for c, _ := groups.At(x.done()); c.Valid(); c.Next() {
		g := Group{s.arena, s.root, mem.Handle(c.Entry().B)}
		pending := g.AllPending()
		for at := pending.Seek(loadID(x.h, object.IndexNextAt)); at.Valid(); at.Next() {
			id := at.Pending().ID()
			if budget == 0 {
				storeID(x.h, object.IndexNextAt, id)
				return x, false
			}
			budget--
			x.add(id, g.Name())
		}
		x.setDone(x.done() + 1)
		storeID(x.h, object.IndexNextAt, ID{})
	}
	return x, true
}

func (x index) done() uint64     { return mem.Load64(x.h, object.IndexDoneAt) }
func (x index) setDone(n uint64) { mem.Store64(x.h, object.IndexDoneAt, n) }
func (x index) tree() btree.Tree { return btree.Load(x.h, object.IndexTreeAt, object.PartyName) }

// referenceKey returns the key of a reference. buf is scratch memory for it.
func referenceKey(id ID, group, buf []byte) btree.Key {
	return btree.Key{A: id.Ms, Name: append(binary.BigEndian.AppendUint64(buf[:0], id.Seq), group...)}
}

// groupAt returns the group's name, borrowed, if the cursor is on a reference to the entry id.
func groupAt(c *btree.Cursor, id ID) (name []byte, ok bool) {
	if !c.Valid() || c.Entry().A != id.Ms {
		return nil, false
	}
	name = object.PartyName(mem.Handle(c.Entry().B))
	return name[seqSize:], binary.BigEndian.Uint64(name) == id.Seq
}

// add adds a reference, unless it is there.
func (x index) add(id ID, group []byte) {
	var buf [64]byte
	t, k := x.tree(), referenceKey(id, group, buf[:])
	c := t.Seek(k)
	if name, ok := groupAt(&c, id); ok && string(name) == string(group) {
		return
	}
	c.Insert(x.arena, btree.Entry{A: k.A, B: uint64(object.NewReference(x.arena, k.Name))})
	t.Save(x.h, object.IndexTreeAt)
}

// unindex removes the reference to a pending entry, if there is one.
func (g Group) unindex(p Pending) {
	x := g.index()
	if x.h == 0 {
		return
	}
	var buf [64]byte
	t := x.tree()
	c := t.Seek(referenceKey(p.ID(), g.Name(), buf[:]))
	if name, ok := groupAt(&c, p.ID()); ok && string(name) == string(g.Name()) {
		mem.Free(mem.Handle(c.Delete(x.arena).B), mem.KindNode)
		t.Save(x.h, object.IndexTreeAt)
	}
}

// firstGroup returns the name of the first group in which an entry is pending, borrowed.
func (x index) firstGroup(id ID) (name []byte, ok bool) {
	var seq [seqSize]byte
	t := x.tree()
	c := t.Seek(idKey(id, &seq))
	return groupAt(&c, id)
}

func (x index) least() (last ID, groups uint64) {
	return loadID(x.h, object.IndexLeastAt), mem.Load64(x.h, object.IndexAtLeastAt)
}

func (x index) setLeast(last ID, groups uint64) {
	storeID(x.h, object.IndexLeastAt, last)
	mem.Store64(x.h, object.IndexAtLeastAt, groups)
}

// addLast notes that one more group has this Last.
func (x index) addLast(last ID) {
	switch least, groups := x.least(); {
	case groups == 0: // unknown
	case last == least:
		x.setLeast(least, groups+1)
	case last.Less(least):
		x.setLeast(last, 1)
	}
}

// removeLast notes that one group less has this Last.
func (x index) removeLast(last ID) {
	if least, groups := x.least(); groups > 0 && last == least {
		x.setLeast(least, groups-1)
	}
}

// groupCreated notes a group that is about to be inserted at a cursor.
func (x index) groupCreated(at *btree.Cursor, last ID) {
	if x.h == 0 {
		return
	}
	x.addLast(last)
	if at.Position() <= x.done() {
		x.setDone(x.done() + 1)
	}
}

// unindexGroup takes the group at a cursor, which is about to be destroyed, out of the index. If that would take long, or few groups are
// left, it hands the index over to the root rest, to be freed with it.
func (s *Stream) unindexGroup(at *btree.Cursor, rest mem.Handle) {
	g := Group{s.arena, s.root, mem.Handle(at.Entry().B)}
	x := g.index()
	if x.h == 0 {
		return
	}
	if g.PendingCount() > unindexMax || s.GroupCount() <= unindexedGroupsMax/2 {
		object.SetStreamIndex(rest, x.h)
		object.SetStreamIndex(s.root, 0)
		return
	}
	pending := g.pending()
	for c := pending.First(); c.Valid(); c.Next() {
		g.unindex(pendingOf(c.Entry()))
	}
	x.removeLast(g.Last())
	switch position := at.Position(); {
	case position < x.done():
		x.setDone(x.done() - 1)
	case position == x.done():
		storeID(x.h, object.IndexNextAt, ID{})
	}
}

// DeliveredToAll returns the least Last of the groups, MaxID if there are none. Like IsPending it may change the index.
func (s *Stream) DeliveredToAll() ID {
	x := s.wantIndex()
	if x.h != 0 {
		if least, groups := x.least(); groups > 0 {
			return least
		}
	}
	least, atLeast := MaxID, uint64(0)
	groups := s.Groups()
	for at := groups.First(); at.Valid(); at.Next() {
		switch last := at.Group().Last(); {
		case last == least:
			atLeast++
		case last.Less(least):
			least, atLeast = last, 1
		}
	}
	if x.h != 0 {
		x.setLeast(least, atLeast)
	}
	return least
}

// IsPending reports whether an entry is pending in any group. It may change the index, so it is for commands that write.
func (s *Stream) IsPending(id ID) bool {
	if x, ok := s.completeIndex(); ok {
		_, pending := x.firstGroup(id)
		return pending
	}
	groups := s.Groups()
	for at := groups.First(); at.Valid(); at.Next() {
		if _, pending := at.Group().Pending(id); pending {
			return true
		}
	}
	return false
}

// AckAll makes an entry pending in no group, and calls acked for each group in which it was, in the order of their names.
func (s *Stream) AckAll(id ID, acked func(Group)) {
	x, ok := s.completeIndex()
	if !ok {
		groups := s.Groups()
		for at := groups.First(); at.Valid(); at.Next() {
			if g := at.Group(); g.Ack(id) {
				acked(g)
			}
		}
		return
	}
	for name, ok := x.firstGroup(id); ok; name, ok = x.firstGroup(id) {
		g, _ := s.Group(name)
		if !g.Ack(id) {
			invariants.Fail("stream: group %q has a reference to %v, which is not pending", name, id)
		}
		acked(g)
	}
}
