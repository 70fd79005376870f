package setcmd

import (
	"kvorum/command"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/set"
)

// What commands on several sets have in common.

// input is a set that a command reads; there is false if its key is absent.
type input struct {
	set.Set
	there bool
	rec   mem.Handle
}

// inputs opens the sets of the keys from index from on, in order; ok is false after the error reply
// if one key holds another type.
func inputs(c *command.Ctx, from int) (list []input, ok bool) {
	list = make([]input, len(c.Keys)-from)
	for i := range list {
		e := c.Read(from + i)
		if !isSet(c, e) {
			return nil, false
		}
		if e.OK() {
			list[i].there, list[i].rec = true, e.Rec
			list[i].Open(e.Rec)
		}
	}
	return list, true
}

// members returns the number of members of all sets.
func members(list []input) (n int) {
	for i := range list {
		if list[i].there {
			n += list[i].Len()
		}
	}
	return n
}

// result makes the record of an empty set for the first key, and opens it, so that members can be
// added: about so many.
func result(c *command.Ctx, count int) (rec mem.Handle, s set.Set) {
	k := c.Keys[0]
	rec = set.NewAs(c.DB.ArenaOf(k), k.Bytes, object.EncIntset, c.Access)
	s.Open(rec)
	s.UseIndex(c.Index(0, count))
	return rec, s
}

// indexOthers prepares the other sets for a lookup of each member of the first, which must be there. Index 0 is left to the result.
func indexOthers(c *command.Ctx, list []input) {
	for i := 1; i < len(list); i++ {
		list[i].UseIndex(c.Index(i, list[0].Len()))
	}
}

// longResult is Ctx.Long for a command whose result may have all members of some sets.
func longResult(c *command.Ctx, effort int, from []input) bool {
	bytes := 0
	for i := range from {
		if from[i].there {
			bytes += c.CopyBytes(from[i].rec, from[i].Len())
		}
	}
	c.ExpectMemory(bytes)
	return c.Long(effort)
}

// memberOverhead is command.MemberOverhead for a member of a set, which has no score and no rank.
const memberOverhead = command.MemberOverhead / 2

// addToResult adds a member that it lacks to a set that no key has yet.
func addToResult(c *command.Ctx, to *set.Set, member []byte) {
	to.AddNew(member, c.Packing.Set, &c.Buf)
	c.Draft(len(member) + memberOverhead)
}

// replyAndDrop replies the members of a result and frees it.
func replyAndDrop(c *command.Ctx, rec mem.Handle) {
	var s set.Set
	s.Open(rec)
	replySet(c, &s)
	c.FreeDraft(rec)
}

// store puts a result in the place of the first key's value, of whatever type, and replies its
// size. An empty result deletes the key.
func store(c *command.Ctx, rec mem.Handle, event string) {
	var s set.Set
	s.Open(rec)
	n := s.Len()
	if n == 0 {
		c.FreeDraft(rec)
		storeNothing(c)
		return
	}
	k := c.Keys[0]
	c.Store(k, rec)
	c.Notify(command.NotifySet, event, k.Bytes)
	c.W.Int(int64(n))
}

// storeNothing deletes the first key, even if it has expired, and replies 0.
func storeNothing(c *command.Ctx) {
	c.RemoveStored(c.Keys[0])
	c.W.Int(0)
}
