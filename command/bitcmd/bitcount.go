package bitcmd

import (
	"kvorum/command"
	"kvorum/data/ds/bitmap"
)

var bitcountSpec = &command.Spec{
	Name: "bitcount", Since: "2.6.0", Group: "bitmap", Complexity: "O(N)",
	Summary: "Counts the bits that are 1 in the string stored under a key, or in a part of it.",
	Arity:   -2, Flags: command.ReadOnly, Categories: command.CatBitmap,
	History: unitHistory,
	Keys:    keyRead,
	Args: []command.Arg{argKey, {Name: "range", Type: "block", Optional: true, Args: []command.Arg{
		{Name: "start", Type: "integer"}, {Name: "end", Type: "integer"}, argUnit,
	}}},
	Handler: bitcount,
}

// bitcount looks at the key before its arguments: if the key is absent, wrong arguments are no
// error. Redis 8 checks them first.
func bitcount(c *command.Ctx) {
	if c.AsRedis8 && !checkCountRange(c) {
		return
	}
	e := c.Read(0)
	if !isString(c, e) {
		return
	}
	if !e.OK() {
		c.W.Int(0)
		return
	}
	b := bitsOf(c, e)
	switch len(c.Args) {
	case 2:
		c.W.Int(bitmap.Count(b))
		return
	case 3:
		if !c.AsValkey9 {
			c.Err(command.ErrSyntax)
			return
		}
	case 4, 5:
	default:
		c.Err(command.ErrSyntax)
		return
	}
	start, ok := c.Int(2)
	if !ok {
		return
	}
	end := int64(-1)
	if len(c.Args) > 3 {
		if end, ok = c.Int(3); !ok {
			return
		}
	}
	if start < 0 && end < 0 && start > end {
		c.W.Int(0)
		return
	}
	unit := int64(byteBits)
	if len(c.Args) == 5 {
		if unit, ok = unitOf(c, 4); !ok {
			return
		}
	}
	from, to := within(len(b), start, end, unit)
	c.W.Int(bitmap.CountRange(b, from, to))
}

// checkCountRange checks the arguments of BITCOUNT behind the key; ok is false after the error reply.
func checkCountRange(c *command.Ctx) (ok bool) {
	if len(c.Args) == 3 && !c.AsValkey9 || len(c.Args) > 5 {
		c.Err(command.ErrSyntax)
		return false
	}
	ok = true
	for i := 2; ok && i < min(len(c.Args), 4); i++ {
		_, ok = c.Int(i)
	}
	if ok && len(c.Args) == 5 {
		_, ok = unitOf(c, 4)
	}
	return ok
}

// unitOf returns how many bits the unit has that argument i names, BIT or BYTE; ok is false after
// the error reply.
func unitOf(c *command.Ctx, i int) (unit int64, ok bool) {
	switch {
	case c.Is(i, "bit"):
		return 1, true
	case c.Is(i, "byte"):
		return byteBits, true
	}
	c.Err(command.ErrSyntax)
	return 0, false
}

// within returns the bits from .. to-1 that the range from start to end, end included, means in a
// string of size bytes, if start and end count units of unit bits. Negative numbers count from the
// end. An empty range has from >= to.
func within(size int, start, end, unit int64) (from, to int64) {
	total := int64(size) * byteBits / unit
	if start < 0 {
		start = max(start+total, 0)
	}
	if end < 0 {
		end = max(end+total, 0)
	}
	end = min(end, total-1)
	if start > end {
		return 0, 0
	}
	return start * unit, (end + 1) * unit
}
