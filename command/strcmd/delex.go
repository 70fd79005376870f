package strcmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

var delexSpec = &command.Spec{
	Name: "delex", Since: "8.4.0", Group: "string",
	Complexity: "O(1) for IFEQ/IFNE, O(N) for IFDEQ/IFDNE where N is the length of the string value.",
	Summary:    "Deletes a key, optionally only if the string under it is the expected one.",
	Arity:      -2, Flags: command.Write | command.Fast, Categories: command.CatString,
	Keys: []command.KeySpec{{Flags: command.RW | command.Delete | command.VariableFlags, Index: 1, Step: 1}},
	Args: []command.Arg{
		argKey,
		{Name: "condition", Type: "oneof", Optional: true, Args: matchArgs("")},
	},
	VaryFlags: delexKeyFlags,
	Handler:   delex,
}

// delexKeyFlags says what a DELEX does with its key: without a condition it does not look at the value.
func delexKeyFlags(args [][]byte, refs []command.KeyRef) {
	flags := command.RM | command.Delete
	for _, arg := range args[2:] {
		if matchNamed(arg) != noMatch {
			flags = command.RW | command.Delete
		}
	}
	for i := range refs {
		refs[i].Flags = flags
	}
}

func delex(c *command.Ctx) {
	var e keyspace.Entry
	met := true
	switch len(c.Args) {
	case 2:
		e = c.PeekKey(0)
	case 4:
		if e = c.Read(0); e.OK() {
			var ok bool
			if met, ok = delexMet(c, e); !ok {
				return
			}
		}
	default:
		c.Err(c.Spec.ErrArity())
		return
	}
	if !e.OK() || !met {
		c.W.Int(0)
		return
	}
	k := c.Keys[0]
	c.Remove(k, e)
	c.Dirty++
	c.Effect(delName, k.Bytes)
	c.W.Int(1)
}

// delexMet reports whether the condition of a DELEX holds for the entry of its key; ok is false after
// the error reply.
func delexMet(c *command.Ctx, e keyspace.Entry) (met, ok bool) {
	if e.Type() != object.String {
		c.Err("-ERR Key should be of string type if conditions are specified")
		return false, false
	}
	m := matchNamed(c.Args[2])
	if m == noMatch {
		c.Err("-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
		return false, false
	}
	return m.met(c, e, c.Args[3])
}
