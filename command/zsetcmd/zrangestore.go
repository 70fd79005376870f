package zsetcmd

import (
	"kvorum/command"
	"kvorum/data/object/zset"
)

var zrangestoreSpec = &command.Spec{
	Name: "zrangestore", Since: "6.2.0", Group: "sorted-set", Complexity: "O(log(N)+M) with N being the number of elements in the sorted set and M the number of elements stored into the destination key.",
	Summary: "Stores members of a sorted set by rank, score or lexicographic range under another key.",
	Arity:   -5, Flags: command.Write | command.DenyOOM | command.Grows, Categories: command.CatSortedSet,
	Keys: []command.KeySpec{
		{Flags: command.OW | command.Update, Index: 1, Step: 1},
		{Flags: command.RO | command.Access, Index: 2, Step: 1},
	},
	Args: []command.Arg{
		{Name: "dst", Type: "key", Key: 1},
		{Name: "src", Type: "key", Key: 2},
		{Name: "min", Type: "string"},
		{Name: "max", Type: "string"},
		{Name: "sortby", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "byscore", Type: "pure-token", Token: "BYSCORE"},
			{Name: "bylex", Type: "pure-token", Token: "BYLEX"},
		}},
		{Name: "rev", Type: "pure-token", Token: "REV", Optional: true},
		{Name: "limit", Type: "block", Token: "LIMIT", Optional: true, Args: []command.Arg{
			{Name: "offset", Type: "integer"},
			{Name: "count", Type: "integer"},
		}},
	},
	Handler: zrangestore,
}

func zrangestore(c *command.Ctx) {
	q := &query{anyWay: true}
	if !q.parse(c, 2, true) {
		return
	}
	dst := c.Keys[0]
	e := c.Read(1)
	if !isZSet(c, e) {
		return
	}
	first, count := 0, 0
	if e.OK() {
		first, count = q.find(open(c, e))
		c.ExpectMemory(c.CopyBytes(e.Rec, count))
		if c.Long(count) {
			return
		}
	}
	d := zset.Begin(c.DB.ArenaOf(dst), dst.Bytes, c.Access, &c.ZSets[1])
	if e.OK() {
		q.copyRange(c, d.Set, open(c, e), first, count)
	}
	Store(c, dst, &d, "zrangestore")
}

const (
	reserveStep = 64 // members whose buckets are allocated in one step
	bucketShare = 8  // about how much of command.MemberOverhead is in the buckets, in bytes
)

// copyRange fills the new set to with the members that find has returned for the set from.
func (q *query) copyRange(c *command.Ctx, to, from *zset.Set, first, count int) {
	lim, pause := c.Packing.ZSet, c.Pause()
	var f zset.Filler
	f.Start(to)
	if count > lim.Entries {
		for n := 0; n < count; n += reserveStep {
			pause()
			c.Draft(reserveStep * bucketShare)
			f.Reserve(min(n+reserveStep, count))
		}
		if q.order == byRank {
			f.Unpack()
		}
	}

	if q.reverse { // the result is the same, and costs less in ascending order
		first -= count - 1
	}
	var at zset.Cursor
	for from.At(first, &at); count > 0; count-- {
		pause()
		at.PrefetchAhead()
		member := at.Member()
		c.Draft(len(member) + command.MemberOverhead - bucketShare)
		f.Add(member, at.Score(), lim, &c.Buf)
		at.Next()
	}
	f.Finish()
}
