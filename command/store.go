package command

import (
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// IsType reports whether the entry is absent or of type t; if not it replies the
// error.
func (c *Ctx) IsType(e keyspace.Entry, t object.Type) bool {
	if e.OK() && e.Type() != t {
		c.WrongType()
		return false
	}
	return true
}

// Remove deletes a key whose value has become empty, and publishes the event. The caller counts the
// change in Dirty.
//
// The removal of a copy is no event: the key lives on, and the node that serves its slot says what becomes of it. The engine drops all events
// of hidden slots, by which replicas know a copy.
func (c *Ctx) Remove(k keyspace.Key, e keyspace.Entry) {
	c.DB.Delete(k, e)
	if c.NotifyMask&NotifyGeneric != 0 && c.Sess.Flags&RemovesCopies == 0 {
		c.Notify(NotifyGeneric, "del", k.Bytes)
	}
}

// Free frees a record that belongs to no key, such as a part that was cut off a value; a large one
// in slices. rec may be 0, for none.
func (c *Ctx) Free(rec mem.Handle) {
	if rec != 0 {
		c.DB.Free(rec)
	}
}

// draftFreeBudget is the buckets or nodes that FreeDraft frees between two checks of the clock.
const draftFreeBudget = 32

// FreeDraft frees a temporary value that the command has made for itself. Others may run meanwhile, as in Step, so the command must not
// be in the middle of a change.
func (c *Ctx) FreeDraft(rec mem.Handle) {
	for !object.FreeSome(rec, draftFreeBudget) {
		if c.LeftLoop() {
			c.CheckSoon()
			c.Step() // even if nobody waits for the reply any more, the value must go
		}
	}
}

// RemoveStored is Store for an empty result: it deletes the key under which the result was to be
// stored, even if the key has expired.
func (c *Ctx) RemoveStored(k keyspace.Key) {
	if e := c.DB.Find(k); e.OK() {
		c.Dirty++
		c.Remove(k, e)
	}
}

// Store puts a record made for key k in the place of the value of k, whatever its type, and counts
// a change. The caller publishes the event of the command. The record takes over the access
// frequency of the old value, with one access more.
func (c *Ctx) Store(k keyspace.Key, rec mem.Handle) {
	old := c.find(k)
	was := FormerOf(old)
	if old.OK() {
		c.touch(old)
		if c.LFU != nil {
			keyspace.Touch(rec, object.Load(old.Rec).Access())
		}
		c.DB.Delete(k, old)
	}
	c.DB.Add(k, rec)
	c.Dirty++
	if !old.OK() {
		c.Notify(NotifyNew, "new", k.Bytes)
	}
	c.NotifyReplaced(c.DB.Index(), k.Bytes, was, object.Load(rec).Type())
}
