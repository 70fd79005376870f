package bitcmd

import (
	"slices"

	"kvorum/command"
	"kvorum/data/ds/bitmap"
	"kvorum/data/object"
)

var bitopSpec = &command.Spec{
	Name: "bitop", Since: "2.6.0", Group: "bitmap", Complexity: "O(N)",
	Summary: "Combines the bits of strings by a logical operation and stores the result under another key.",
	Arity:   -4, Flags: command.Write | command.DenyOOM | command.Grows, Categories: command.CatBitmap,
	Keys: []command.KeySpec{
		{Flags: command.OW | command.Update, Index: 2, Step: 1},
		{Flags: command.RO | command.Access, Index: 3, LastKey: -1, Step: 1},
	},
	Args: []command.Arg{
		{Name: "operation", Type: "oneof", Args: []command.Arg{
			{Name: "and", Type: "pure-token", Token: "AND"},
			{Name: "or", Type: "pure-token", Token: "OR"},
			{Name: "xor", Type: "pure-token", Token: "XOR"},
			{Name: "not", Type: "pure-token", Token: "NOT"},
			{Name: "diff", Type: "pure-token", Token: "DIFF"},
			{Name: "diff1", Type: "pure-token", Token: "DIFF1"},
			{Name: "andor", Type: "pure-token", Token: "ANDOR"},
			{Name: "one", Type: "pure-token", Token: "ONE"},
		}},
		{Name: "destkey", Type: "key", Key: 1},
		{Name: "key", Type: "key", Key: 2, Multiple: true},
	},
	Handler: bitop,
}

// operation is what BITOP does with the bits.
type operation uint8

const (
	opAnd operation = iota
	opOr
	opXor
	opNot
	// The operations of Redis 8.2.
	opDiff  // the bit is set in the first source and in no other
	opDiff1 // not in the first source, but in another
	opAndOr // in the first source and in another
	opOne   // in exactly one source
)

var operationNames = [...]string{opAnd: "and", opOr: "or", opXor: "xor", opNot: "not", opDiff: "diff", opDiff1: "diff1", opAndOr: "andor", opOne: "one"}

var setName, delName = []byte("SET"), []byte("DEL")

// firstSource is the index of the first source among the keys.
const firstSource = 1

func bitop(c *command.Ctx) {
	op, ok := parseOperation(c)
	if !ok {
		return
	}
	size := 0
	for i := firstSource; i < len(c.Keys); i++ {
		e := c.Read(i)
		if !isString(c, e) {
			return
		}
		if e.OK() {
			size = max(size, object.StringLen(e.Rec))
		}
	}
	if size > 0 {
		combine(c, op, size)
	} else {
		c.RemoveStored(c.Keys[0])
	}
	// COMPAT: newer-effects: older servers get the result of an operation that they do not know.
	switch {
	case op < opDiff || c.Dirty == 0:
	case size > 0:
		c.Effect(setName, c.Keys[0].Bytes, bitsOf(c, c.Peek(0)))
	default:
		c.Effect(delName, c.Keys[0].Bytes)
	}
	c.W.Int(int64(size))
}

// parseOperation reads the operation and checks the number of sources; ok is false after the error reply.
func parseOperation(c *command.Ctx) (op operation, ok bool) {
	for int(op) < len(operationNames) && !c.Is(1, operationNames[op]) {
		op++
	}
	switch single := len(c.Keys) == firstSource+1; {
	case int(op) == len(operationNames):
		c.Err(command.ErrSyntax)
	case op == opNot && !single:
		c.Err("-ERR BITOP NOT must be called with a single source key.")
	case single && (op == opDiff || op == opDiff1 || op == opAndOr):
		c.Err("-ERR BITOP " + command.AsciiUpper(c.Args[1]) + " must be called with at least two source keys.")
	default:
		return op, true
	}
	return op, false
}

// combine stores the result, of size bytes, under key 0. All sources have been looked up already,
// so none of them has expired; key 0 may be one of them.
func combine(c *command.Ctx, op operation, size int) {
	k, e := c.Keys[0], c.Write(0)
	draft := c.DB.Draft(k, e, bitsOf(c, c.Peek(firstSource)), size, c.Access)
	dst := object.WritableString(draft)
	switch {
	case op == opNot:
		bitmap.Not(dst)
	case op < opNot:
		fold(c, op, dst)
	default:
		for at := 0; at < size; at += partBytes {
			combinePart(c, op, dst[at:min(at+partBytes, size)], at)
		}
	}
	was := command.FormerOf(e)
	c.DB.Publish(k, e, draft)
	c.NotifyReplaced(c.DB.Index(), k.Bytes, was, object.String)
	c.Dirty++
	if !e.OK() {
		c.Notify(command.NotifyNew, "new", k.Bytes)
	}
	c.Notify(command.NotifyString, "set", k.Bytes)
}

// fold applies AND, OR or XOR to dst, which has the first source, and each further source.
func fold(c *command.Ctx, op operation, dst []byte) {
	for i := firstSource + 1; i < len(c.Keys); i++ {
		src := bitsOf(c, c.Peek(i))
		switch op {
		case opAnd:
			bitmap.And(dst, src)
		case opOr:
			bitmap.Or(dst, src)
		case opXor:
			bitmap.Xor(dst, src)
		}
	}
}

// partBytes is how much of the result combinePart computes at a time. It bounds the memory for intermediate results.
const partBytes = 16 << 10

// combinePart computes the bytes of DIFF, DIFF1, ANDOR or ONE from offset at on. dst has those of the first source.
func combinePart(c *command.Ctx, op operation, dst []byte, at int) {
	c.Buf, c.Buf2 = slices.Grow(c.Buf[:0], len(dst)), slices.Grow(c.Buf2[:0], len(dst))
	mask, both := c.Buf[:len(dst)], c.Buf2[:len(dst)] // mask has the bits of the other sources; for ONE those that were seen twice
	clear(mask)
	defer c.EndLookups(c.Lookups()) // the sources are looked up again for each part
	for i := firstSource + 1; i < len(c.Keys); i++ {
		src := bitsOf(c, c.Peek(i))
		src = src[min(at, len(src)):min(at+len(dst), len(src))]
		if op != opOne {
			bitmap.Or(mask, src)
			continue
		}
		copy(both, dst)
		bitmap.And(both, src)
		bitmap.Or(mask, both)
		bitmap.Or(dst, src)
	}
	switch op {
	case opDiff, opOne:
		bitmap.Not(mask)
	case opDiff1:
		bitmap.Not(dst)
	}
	bitmap.And(dst, mask)
}
