package strcmd

import (
	"bytes"

	"kvorum/command"
)

var delifeqSpec = &command.Spec{
	Name: "delifeq", Since: "9.0.0", OfValkey: true, Group: "string", Complexity: "O(1)",
	Summary: "Deletes a key if the string under it is the expected one.",
	Arity:   3, Flags: command.Write | command.Fast, Categories: command.CatString,
	Keys:    []command.KeySpec{{Flags: command.RM | command.Delete, Index: 1, Step: 1}},
	Args:    []command.Arg{argKey, argValue},
	Handler: delifeq,
}

func delifeq(c *command.Ctx) {
	k, e := c.Keys[0], c.Write(0)
	if !isString(c, e) {
		return
	}
	if !e.OK() || !bytes.Equal(c.StringOf(e), c.Args[2]) {
		c.W.Int(0)
		return
	}
	c.Remove(k, e)
	c.Dirty++
	c.Effect(delName, k.Bytes)
	c.W.Int(1)
}
