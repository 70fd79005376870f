package zsetcmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object/zset"
)

var zremrangebyrankSpec = &command.Spec{
	Name: "zremrangebyrank", Since: "2.0.0", Group: "sorted-set", Complexity: "O(log(N)+M) with N being the number of elements in the sorted set and M the number of elements removed by the operation.",
	Summary: "Removes members of a sorted set by rank.",
	Arity:   4, Flags: command.Write, Categories: command.CatSortedSet,
	Keys: []command.KeySpec{{Flags: command.RW | command.Delete, Index: 1, Step: 1}},
	Args: []command.Arg{
		{Name: "key", Type: "key", Key: 1},
		{Name: "start", Type: "integer"},
		{Name: "stop", Type: "integer"},
	},
	Handler: zremrangebyrank,
}

var zremrangebyscoreSpec = &command.Spec{
	Name: "zremrangebyscore", Since: "1.2.0", Group: "sorted-set", Complexity: "O(log(N)+M) with N being the number of elements in the sorted set and M the number of elements removed by the operation.",
	Summary: "Removes members of a sorted set with scores in a range.",
	Arity:   4, Flags: command.Write, Categories: command.CatSortedSet,
	Keys: []command.KeySpec{{Flags: command.RW | command.Delete, Index: 1, Step: 1}},
	Args: []command.Arg{
		{Name: "key", Type: "key", Key: 1},
		{Name: "min", Type: "double"},
		{Name: "max", Type: "double"},
	},
	Handler: zremrangebyscore,
}

var zremrangebylexSpec = &command.Spec{
	Name: "zremrangebylex", Since: "2.8.9", Group: "sorted-set", Complexity: "O(log(N)+M) with N being the number of elements in the sorted set and M the number of elements removed by the operation.",
	Summary: "Removes members of a sorted set of equal scores in a lexicographic range.",
	Arity:   4, Flags: command.Write, Categories: command.CatSortedSet,
	Keys: []command.KeySpec{{Flags: command.RW | command.Delete, Index: 1, Step: 1}},
	Args: []command.Arg{
		{Name: "key", Type: "key", Key: 1},
		{Name: "min", Type: "string"},
		{Name: "max", Type: "string"},
	},
	Handler: zremrangebylex,
}

func zremrangebyrank(c *command.Ctx) {
	q := query{order: byRank}
	if q.rank.parse(c, 2, 3) {
		removeRange(c, &q, "zremrangebyrank")
	}
}

func zremrangebyscore(c *command.Ctx) {
	q := query{order: byScore}
	if q.score.parse(c, 2, 3) {
		removeRange(c, &q, "zremrangebyscore")
	}
}

func zremrangebylex(c *command.Ctx) {
	q := query{order: byLex}
	if q.lex.parse(c, 2, 3) {
		removeRange(c, &q, "zremrangebylex")
	}
}

// removeRange removes the members in a range, and replies their number.
func removeRange(c *command.Ctx, q *query, event string) {
	k, e := c.Keys[0], c.Write(0)
	if !isZSet(c, e) {
		return
	}
	if !e.OK() {
		c.W.Int(0)
		return
	}
	s := open(c, e)
	from, to := q.ranks(s)
	n := to - from
	if longRemoval(c, s, n) {
		return
	}
	if n > 0 {
		e = deleteRange(c, k, e, s, from, n)
		removed(c, k, e, s, event, n)
	}
	c.W.Int(int64(n))
}

// removalsPerStep is how many members can be removed in the time in which one is replied: a command
// that removes command.LongSteps times as many leaves the loop.
const removalsPerStep = 16

// longRemoval reports whether a command that removes n members of a range leaves the loop.
func longRemoval(c *command.Ctx, s *zset.Set, n int) bool {
	return !s.Packed() && c.Long(min(n, s.Len()-n)/removalsPerStep)
}

// deleteRange removes n members, beginning at a rank, from the set s under k, whose entry is e. It
// returns the new entry, of which s is then the view. Off the loop it prepares the new set while
// others read the old one.
func deleteRange(c *command.Ctx, k keyspace.Key, e keyspace.Entry, s *zset.Set, rank, n int) keyspace.Entry {
	if s.Packed() {
		if c.LeftLoop() { // a snapshot may have begun while the command replied the members
			e = c.FindAgain(k)
			s.Open(e.Rec)
		}
		c.Free(s.DeleteRange(rank, n))
		return e
	}
	if !c.LeftLoop() {
		c.Free(s.DeleteRange(rank, n))
		return e
	}
	others := s.Without(rank, n, c.Pause())
	e = c.FindAfterWalks(k)
	s.Open(e.Rec)
	c.Free(s.DeleteRangeFor(others, rank, n))
	return e
}
