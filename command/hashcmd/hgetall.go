package hashcmd

import (
	"kvorum/command"
	"kvorum/data/object"
	"kvorum/data/object/hash"
)

var (
	hgetallSpec = wholeRow("hgetall", "Reads all fields of a hash with their values.", hgetall)
	hkeysSpec   = wholeRow("hkeys", "Reads the names of all fields of a hash.", hkeys)
	hvalsSpec   = wholeRow("hvals", "Reads the values of all fields of a hash.", hvals)
)

// wholeRow makes the row of a command that reads a whole hash.
func wholeRow(name, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: "2.0.0", Group: "hash",
		Complexity: "O(N) where N is the size of the hash.",
		Summary:    summary,
		Arity:      2, Flags: command.ReadOnly, Categories: command.CatHash,
		Tips:    []string{"nondeterministic_output_order"},
		Keys:    []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}},
		Args:    []command.Arg{argKey},
		Handler: handler,
	}
}

func hgetall(c *command.Ctx) {
	e := c.Read(0)
	var h hash.Hash
	if !openHash(c, &e, &h) {
		return
	}
	if !e.OK() {
		c.W.Map(0)
		return
	}
	if c.Long(h.Len()) {
		return
	}
	c.W.Map(h.Len())
	if object.Load(e.Rec).Encoding() == object.EncListpack {
		c.AllBulks(object.Packed(e.Rec))
		return
	}
	var it hash.Iter
	for it.Start(&h); it.Next() && c.Step(); {
		field, value := it.Pair()
		c.W.Bulk(field)
		c.W.Bulk(value)
	}
}

func hkeys(c *command.Ctx) { halves(c, false) }

func hvals(c *command.Ctx) { halves(c, true) }

// halves replies all fields, or with values set all values.
func halves(c *command.Ctx, values bool) {
	e := c.Read(0)
	var h hash.Hash
	if !openHash(c, &e, &h) {
		return
	}
	if !e.OK() {
		c.W.Array(0)
		return
	}
	if c.Long(h.Len()) {
		return
	}
	c.W.Array(h.Len())
	var it hash.Iter
	for it.Start(&h); it.Next() && c.Step(); {
		if values {
			c.W.Bulk(it.Value())
		} else {
			c.W.Bulk(it.Field())
		}
	}
}
