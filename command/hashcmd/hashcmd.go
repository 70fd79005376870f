// Package hashcmd holds the commands on hashes, one file each.
//
// Handlers run as the package command says. Each replies and changes what Redis 7.2 does, in the
// same order of checks. The commands on the TTL of fields do what Redis 7.4 does, HGETDEL, HGETEX and
// HSETEX what Redis 8 does.
package hashcmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		hdelSpec, hexistsSpec, hgetSpec, hgetallSpec, hincrbySpec, hincrbyfloatSpec, hkeysSpec, hlenSpec,
		hmgetSpec, hmsetSpec, hrandfieldSpec, hscanSpec, hsetSpec, hsetnxSpec, hstrlenSpec, hvalsSpec,

		hexpireSpec, hexpireatSpec, hexpiretimeSpec, hpersistSpec, hpexpireSpec, hpexpireatSpec, hpexpiretimeSpec,
		hpttlSpec, httlSpec,

		hgetdelSpec, hgetexSpec, hsetexSpec,
	}
}

var argKey = command.Arg{Name: "key", Type: "key", Key: 1}

// openHash makes h the view of the hash of e; ok is false after the error reply for a value of
// another type. Expired fields are removed. If none is left, or if the key is absent, e is the
// entry of an absent key, and h is no view.
func openHash(c *command.Ctx, e *keyspace.Entry, h *hash.Hash) (ok bool) {
	if !e.OK() {
		return true
	}
	d := object.Load(e.Rec)
	if d.Type() != object.Hash {
		c.WrongType()
		return false
	}
	if d.Timed() {
		return openTimed(c, e, h)
	}
	open(c, h, e.Rec, 0)
	return true
}

func openTimed(c *command.Ctx, e *keyspace.Entry, h *hash.Hash) (ok bool) {
	c.PurgeExpiredFields(c.Keys[0], e)
	if e.OK() {
		open(c, h, e.Rec, c.FieldsNow())
	}
	return true
}

// open is [hash.Hash.Open], with an index if the request names many fields. In a long request at least every other argument is one.
func open(c *command.Ctx, h *hash.Hash, rec mem.Handle, nowMs int64) {
	h.Open(rec, nowMs)
	h.UseIndex(c.Index(0, (len(c.Args)-2)/2))
}

// openField is openHash for a command that is fed unchanged and whose effect depends on whether the field
// exists. If the field has expired but is still stored, its removal is fed first, so that replicas do the same.
func openField(c *command.Ctx, e *keyspace.Entry, h *hash.Hash, field []byte) (ok bool) {
	if !openHash(c, e, h) {
		return false
	}
	command.FeedGone(c, c.Keys[0], *e, field)
	return true
}

// orNew makes e and h the entry and the view of a new hash under the key, if e is the entry of an
// absent key.
func orNew(c *command.Ctx, e *keyspace.Entry, h *hash.Hash) {
	if e.OK() {
		return
	}
	k := c.Keys[0]
	rec := hash.New(c.DB.ArenaOf(k), k.Bytes, c.Access)
	*e = c.DB.Add(k, rec)
	c.Notify(command.NotifyNew, "new", k.Bytes)
	open(c, h, rec, 0)
}

// changed counts changes of the fields of the key's hash, and tells watchers and publishes the
// event with the fields of Ctx.NoteField.
func changed(c *command.Ctx, event string, count int) {
	k := c.Keys[0]
	c.Dirty += count
	c.DB.Modified(k)
	c.NotifyFields(c.DB.Index(), event, k.Bytes)
}

// notePairs is Ctx.NoteField for the fields of a list of fields and values.
func notePairs(c *command.Ctx, pairs [][]byte) {
	for i := 0; i < len(pairs) && c.NotifyMask&command.NotifySubkeys != 0; i += 2 {
		c.NoteField(pairs[i])
	}
}

// fieldsGone counts fields that a command has deleted, and removes the key with its last field. e and h are the
// entry and the view of the key's hash.
func fieldsGone(c *command.Ctx, e keyspace.Entry, h *hash.Hash, count int) {
	if count == 0 {
		return
	}
	changed(c, "hdel", count)
	if h.Stored() == 0 {
		c.Remove(c.Keys[0], e)
	} else if object.Load(e.Rec).Timed() {
		c.DB.FieldsPersisted(c.Keys[0], e.Rec) // on a replica no timer would ever tell
	}
}
