package sketchcmd

import (
	"kvorum/command"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// A command cannot take steps while it changes a value in place, because readers and snapshots would see half of the change. So a long
// command works on a draft, which no key has: a new filter, or a copy that replaces the value at the end. A value that takes longer to
// copy than to change, or whose copy would evict keys, is changed in place and at once.

// draftBytesPerStep is how many bytes of a value may be copied for each step of work, such as adding an item to a filter.
const draftBytesPerStep = 256

// lightSteps is the most steps of an item after which a check of the clock is not worth its cost.
const lightSteps = 8

// edit is a change to the value of the first key.
type edit struct {
	rec   mem.Handle // what the command changes
	draft bool

	// loader and header are the LOADCHUNK command and the first chunk that create a new filter; nil for other values.
	loader, header []byte
}

var bfLoaderName, cfLoaderName, headerIterator = []byte("BF.LOADCHUNK"), []byte("CF.LOADCHUNK"), []byte("1")

// beginEdit begins a change of so many steps to the record of the first key. ok is false if the command leaves the loop.
func beginEdit(c *command.Ctx, rec mem.Handle, steps int) (e edit, ok bool) {
	if steps < c.LongFrom || object.SketchOf(rec).Bytes()/draftBytesPerStep > steps {
		return edit{rec: rec}, true
	}
	c.ExpectMemory(object.SketchOf(rec).Bytes())
	switch {
	case c.Long(steps):
		return e, false
	case c.LeftLoop() && c.MayCopy(object.SketchOf(rec).Bytes()):
		return edit{rec: c.DB.CopyOf(c.DB.Find(c.Keys[0]), c.Keys[0], c.Pause()), draft: true}, true
	}
	return edit{rec: rec}, true
}

// isNew reports whether the key is created.
func (e *edit) isNew() bool { return e.header != nil }

// step precedes an item that takes so many steps, and may let other commands run. The command goes on even if nobody waits for its reply.
func (e *edit) step(c *command.Ctx, steps int) {
	if !e.draft {
		return
	}
	if steps > lightSteps {
		c.CheckSoon()
	}
	c.Step()
}

// end gives a draft to the key. modified says whether the command has changed e.rec.
//
// A new filter is fed as its first chunk. RedisBloom's RESERVE would take a key's name for an option, and depends on bf-expansion-factor.
func (e *edit) end(c *command.Ctx, modified bool) {
	k := c.Keys[0]
	switch {
	case e.isNew():
		store(c, object.SketchOf(e.rec))
		c.Effect(e.loader, k.Bytes, headerIterator, e.header)
	case e.draft && modified:
		old := c.DB.Find(k)
		expiry, access := old.Expiry(), object.Load(old.Rec).Access()
		c.DB.Delete(k, old)
		c.DB.Place(k, e.rec, expiry, access)
	case e.draft:
		c.Free(e.rec)
	}
	if modified {
		changed(c)
	}
}

// reserved ends a command that only creates a filter, and replies.
func (e *edit) reserved(c *command.Ctx) {
	e.end(c, false)
	notify(c)
	c.W.OK()
}

// optionsFrom returns the index from which RESERVE looks for options. A Redis master has looked at the key as well.
func optionsFrom(c *command.Ctx, firstOption int) int {
	if acceptedElsewhere(c) {
		return 1
	}
	return firstOption
}
