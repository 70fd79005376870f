package strcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
)

var msetexSpec = &command.Spec{
	Name: "msetex", Since: "8.4.0", Group: "string", Complexity: "O(N) where N is the number of keys to set.",
	Summary: "Atomically stores strings under several keys, optionally with a condition and a TTL.",
	Arity:   -4, Flags: command.Write | command.DenyOOM, Categories: command.CatString,
	Tips: []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
	Keys: []command.KeySpec{{Flags: command.OW | command.Update, Index: 1, KeyNum: true, FirstKey: 1, NumStep: 2}},
	Args: []command.Arg{
		{Name: "numkeys", Type: "integer"},
		argPairs[0],
		{Name: "condition", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "nx", Type: "pure-token", Token: "NX"},
			{Name: "xx", Type: "pure-token", Token: "XX"},
		}},
		command.ExpirationArg("keepttl"),
	},
	Handler: msetex,
}

func msetex(c *command.Ctx) {
	n, ok := num.ParseInt64(c.Args[1])
	if !ok || n < 1 || n > math.MaxInt32 {
		c.Err("-ERR invalid numkeys value")
		return
	}
	if 2*n > int64(len(c.Args)-2) {
		c.Err("-ERR wrong number of key-value pairs")
		return
	}
	var o setOptions
	if !o.parse(c, 2+2*int(n), setNX|setXX|setKeepTTL|setExpire) {
		return
	}
	ttl, ok := o.ttl(c)
	if !ok {
		return
	}
	if o.flags&(setNX|setXX) != 0 {
		for i := range c.Keys {
			if met, _ := o.met(c, c.WriteKey(i)); !met {
				c.W.Int(0)
				return
			}
		}
	}
	pairs := c.Args[2 : 2+2*int(n)]
	for i := range c.Keys {
		storePair(c, i, pairs[2*i+1], ttl)
	}
	feedPairs(c, pairs, ttl)
	c.W.Int(1)
}

var msetName = []byte("MSET")

// feedPairs feeds what an MSETEX has stored in commands that older servers know.
func feedPairs(c *command.Ctx, pairs [][]byte, ttl keyspace.TTL) {
	if ttl == keyspace.NoTTL {
		c.Words = append(append(c.Words[:0], msetName), pairs...)
		c.Effect(c.Words...)
		return
	}
	for i := 0; i < len(pairs); i += 2 {
		if ttl == keyspace.KeepTTL {
			c.Effect(setName, pairs[i], pairs[i+1], keepttlName)
		} else {
			c.Effect(setName, pairs[i], pairs[i+1], pxatName, num.AppendInt(c.Scratch[:0], int64(ttl)))
		}
	}
}
