package strcmd

import (
	"kvorum/command"
	"kvorum/data/object"
)

var mgetSpec = &command.Spec{
	Name: "mget", Since: "1.0.0", Group: "string", Complexity: "O(N) where N is the number of keys to retrieve.",
	Summary: "Atomically reads the strings stored under several keys.",
	Arity:   -2, Flags: command.ReadOnly | command.Fast, Categories: command.CatString,
	Tips:    []string{"request_policy:multi_shard"},
	Keys:    []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, LastKey: -1, Step: 1}},
	Args:    []command.Arg{{Name: "key", Type: "key", Key: 1, Multiple: true}},
	Handler: mget,
}

func mget(c *command.Ctx) {
	c.W.Array(len(c.Keys))
	goesOn := true
	mark := c.Lookups()
	for i := range c.Keys {
		c.EndLookups(mark)
		e := c.Read(i) // also when the reply is given up: the next call does not count hits and misses
		if goesOn = goesOn && c.Step(); !goesOn {
			continue
		}
		if !e.OK() || e.Type() != object.String {
			c.W.Null()
			continue
		}
		c.W.Bulk(c.StringOf(e))
	}
}
