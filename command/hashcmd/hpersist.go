package hashcmd

import (
	"kvorum/command"
	"kvorum/data/object/hash"
)

var hpersistSpec = &command.Spec{
	Name: "hpersist", Since: "7.4.0", Group: "hash",
	Complexity: fieldsComplexity,
	Summary:    "Removes the TTL of hash fields.",
	Arity:      -5, Flags: command.Write | command.Fast, Categories: command.CatHash,
	Keys:    []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}},
	Args:    []command.Arg{argKey, argFields},
	Handler: hpersist,
}

func hpersist(c *command.Ctx) {
	e := c.Write(0)
	var h hash.Hash
	fields, ok := openFields(c, &e, &h)
	if !ok {
		return
	}
	if !e.OK() {
		replyEach(c, fields, fieldAbsent)
		return
	}
	persisted := false
	for _, f := range fields {
		expiry, ok := h.Expiry(f)
		switch {
		case !ok:
			c.W.Int(fieldAbsent)
		case expiry == 0:
			c.W.Int(fieldNoTTL)
		default:
			h.SetExpiry(f, 0, &c.Buf)
			c.NoteField(f)
			persisted = true
			c.W.Int(fieldChanged)
		}
	}
	if persisted {
		c.DB.FieldsPersisted(c.Keys[0], e.Rec)
		changed(c, "hpersist", 1)
	}
}
