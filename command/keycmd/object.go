package keycmd

import (
	"math"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

var objectSpec = &command.Spec{
	Name: "object", Since: "2.2.3", Group: "generic", Complexity: "Depends on subcommand.",
	Summary: "Groups the commands that look at how a value is stored.",
	Arity:   -2,
	Subs: []*command.Spec{
		objectRow("encoding", "2.2.3", "Reports the encoding of a value in memory.", objectEncoding),
		objectRow("freq", "4.0.0", "Reports a key's logarithmic LFU counter.", objectFreq),
		{
			Name: "help", Since: "6.2.0", Group: "generic", Complexity: "O(1)",
			Summary: "Lists the subcommands.",
			Arity:   2, Flags: command.Loading | command.Stale, Categories: command.CatKeyspace,
			Handler: command.HelpOfRows,
		},
		objectRow("idletime", "2.2.3", "Reports a key's idle time in seconds.", objectIdletime),
		objectRow("refcount", "2.2.3", "Tells the number of references to a value.", objectRefcount),
	},
}

// objectRow makes the row of a subcommand that inspects a value.
func objectRow(name, since, summary string, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: since, Group: "generic", Complexity: "O(1)", Summary: summary,
		Arity: 3, Flags: command.ReadOnly, Categories: command.CatKeyspace, Tips: []string{"nondeterministic_output"},
		Keys: []command.KeySpec{{Flags: command.RO, Index: 2, Step: 1}},
		Args: []command.Arg{argKey}, Handler: handler,
	}
}

// inspect finds the key without recording an access; only hits and misses are counted. If the key
// is absent it replies null.
func inspect(c *command.Ctx) (e keyspace.Entry, ok bool) {
	if e = c.PeekKey(0); !e.OK() {
		c.St.Misses++
		c.W.Null()
		return e, false
	}
	c.St.Hits++
	return e, true
}

func objectEncoding(c *command.Ctx) {
	if e, ok := inspect(c); ok {
		c.W.BulkString(object.PlainEncoding(e.Rec).Name())
	}
}

const (
	errNoLFU = "-ERR An LFU maxmemory policy is not selected, access frequency not tracked." + policyNote
	errLFU   = "-ERR An LFU maxmemory policy is selected, idle time not tracked." + policyNote

	policyNote = " Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
)

func objectFreq(c *command.Ctx) {
	e, ok := inspect(c)
	if !ok {
		return
	}
	if c.LFU == nil {
		c.Err(errNoLFU)
		return
	}
	c.W.Int(int64(c.LFU.Counter(object.Load(e.Rec).Access(), c.Now)))
}

func objectIdletime(c *command.Ctx) {
	e, ok := inspect(c)
	if !ok {
		return
	}
	if c.LFU != nil {
		c.Err(errLFU)
		return
	}
	c.W.Int(command.IdleSec(object.Load(e.Rec).Access(), c.Now))
}

// sharedInts is the number of small integers that Redis keeps as shared objects. Redis reports the
// largest int as their reference count.
const sharedInts = 10000

// objectRefcount replies the reference count that Redis would have; here records are never shared.
func objectRefcount(c *command.Ctx) {
	e, ok := inspect(c)
	if !ok {
		return
	}
	if d := object.Load(e.Rec); d.Type() == object.String && d.Encoding() == object.EncInt {
		// COMPAT: refcount: a small integer that COPY has made looks shared, too.
		if n := object.IntAt(e.Rec); n >= 0 && n < sharedInts && !c.Unshared {
			c.W.Int(math.MaxInt32)
			return
		}
	}
	c.W.Int(1)
}
