package strcmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

var msetSpec = &command.Spec{
	Name: "mset", Since: "1.0.1", Group: "string", Complexity: "O(N) where N is the number of keys to set.",
	Summary: "Atomically stores strings under several keys, whatever the keys held before.",
	Arity:   -3, Flags: command.Write | command.DenyOOM, Categories: command.CatString,
	Tips:    []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
	Keys:    []command.KeySpec{{Flags: command.OW | command.Update, Index: 1, LastKey: -1, Step: 2}},
	Args:    argPairs,
	Handler: mset,
}

var msetnxSpec = &command.Spec{
	Name: "msetnx", Since: "1.0.1", Group: "string", Complexity: "O(N) where N is the number of keys to set.",
	Summary: "Atomically stores strings under several keys, unless one of the keys exists.",
	Arity:   -3, Flags: command.Write | command.DenyOOM, Categories: command.CatString,
	Keys:    []command.KeySpec{{Flags: command.OW | command.Insert, Index: 1, LastKey: -1, Step: 2}},
	Args:    argPairs,
	Handler: msetnx,
}

var argPairs = []command.Arg{{Name: "data", Type: "block", Multiple: true, Args: []command.Arg{argKey, argValue}}}

// areEven reports whether every key has a value, and replies the error if not.
func areEven(c *command.Ctx) bool {
	if len(c.Args)%2 == 0 {
		c.Err(c.Spec.ErrArity())
		return false
	}
	return true
}

func mset(c *command.Ctx) {
	if areEven(c) {
		storePairs(c)
		c.W.OK()
	}
}

func msetnx(c *command.Ctx) {
	if !areEven(c) {
		return
	}
	for i := range c.Keys {
		if c.WriteKey(i).OK() {
			c.W.Int(0)
			return
		}
	}
	storePairs(c)
	c.W.Int(1)
}

// storePairs writes all pairs in order.
func storePairs(c *command.Ctx) {
	for i := range c.Keys {
		storePair(c, i, c.Args[2+2*i], keyspace.NoTTL)
	}
}

// storePair writes a string under key i. A key may be named several times, so each key is looked up when
// its turn comes.
func storePair(c *command.Ctx, i int, value []byte, ttl keyspace.TTL) {
	k := c.Keys[i]
	e := c.WriteKey(i)
	was := command.FormerOf(e)
	c.DB.SetString(k, e, value, ttl, c.Access)
	c.NotifyReplaced(c.DB.Index(), k.Bytes, was, object.String)
	if !was.Existed() {
		c.Notify(command.NotifyNew, "new", k.Bytes)
	}
	if ttl >= 0 {
		c.Notify(command.NotifyGeneric, "expire", k.Bytes)
	}
	c.Notify(command.NotifyString, "set", k.Bytes)
	c.Dirty++
}
