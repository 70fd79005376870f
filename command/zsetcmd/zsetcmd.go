// Package zsetcmd holds the commands on sorted sets, one file each.
//
// Handlers run as the package command says. Each replies and changes what Redis 7.2 does, in the
// same order of checks. [Pop] gets its key as a parameter, so that the same code also serves a
// client that has waited.
package zsetcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/zset"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		bzmpopSpec, bzpopmaxSpec, bzpopminSpec,
		zaddSpec, zcardSpec, zcountSpec, zdiffSpec, zdiffstoreSpec, zincrbySpec, zinterSpec, zintercardSpec, zinterstoreSpec,
		zlexcountSpec, zmpopSpec, zmscoreSpec, zpopmaxSpec, zpopminSpec, zrandmemberSpec, zrangeSpec, zrangebylexSpec,
		zrangebyscoreSpec, zrangestoreSpec, zrankSpec, zremSpec, zremrangebylexSpec, zremrangebyrankSpec,
		zremrangebyscoreSpec, zrevrangeSpec, zrevrangebylexSpec, zrevrangebyscoreSpec, zrevrankSpec, zscanSpec, zscoreSpec,
		zunionSpec, zunionstoreSpec,
	}
}

// isZSet reports whether the entry is absent or a sorted set; if not it replies the
// error.
func isZSet(c *command.Ctx, e keyspace.Entry) bool { return c.IsType(e, object.ZSet) }

// open returns the view of the sorted set of an entry.
func open(c *command.Ctx, e keyspace.Entry) *zset.Set {
	s := &c.ZSets[0]
	s.Open(e.Rec)
	return s
}

// openNew returns the view of a new sorted set under the absent key k.
func openNew(c *command.Ctx, k keyspace.Key) *zset.Set {
	rec := zset.New(c.DB.ArenaOf(k), k.Bytes, c.Access)
	e := c.DB.Add(k, rec)
	c.Notify(command.NotifyNew, "new", k.Bytes)
	return open(c, e)
}

// Store makes the record of a sorted set, built in the key's arena, the new value of k, replies the
// number of members and publishes event. If the record has no members it is freed, and the key is
// deleted.
func Store(c *command.Ctx, k keyspace.Key, rec *zset.Draft, event string) {
	n := rec.Len()
	if n == 0 {
		rec.Free()
		c.W.Int(0)
		c.RemoveStored(k)
		return
	}
	c.Store(k, rec.Rec)
	c.W.Int(int64(n))
	c.Notify(command.NotifyZSet, event, k.Bytes)
}

var zaddName = []byte("ZADD")

// fedMembersMax is the number of members in one ZADD of FeedStored.
const fedMembersMax = 512

// FeedStored feeds what Store has left under k in place of the request. Cost: O(N) while the key's shard stays locked.
//
// COMPAT: newer-effects: older servers get the result of an option that they do not know.
func FeedStored(c *command.Ctx, k keyspace.Key) {
	if c.Dirty == 0 || c.Feed == nil {
		return
	}
	c.Effect(command.Removal(true), k.Bytes)
	e := c.DB.Find(k)
	if !e.OK() {
		return
	}
	var at zset.Cursor
	for open(c, e).At(0, &at); at.Valid(); {
		// A word stays valid if text grows: it keeps the former array.
		words, text := append(c.Words[:0], zaddName, k.Bytes), c.Buf[:0]
		for n := 0; n < fedMembersMax && at.Valid(); n++ {
			score := len(text)
			text = num.AppendFloat(text, at.Score())
			name := len(text)
			text = append(text, at.Member()...)
			words = append(words, text[score:name], text[name:])
			at.Next()
		}
		c.Effect(words...)
		c.Words, c.Buf = words, text
	}
}

// removed counts and publishes that count members were taken from the sorted set under k, whose
// entry is e, and deletes the key if no member is left.
func removed(c *command.Ctx, k keyspace.Key, e keyspace.Entry, s *zset.Set, event string, count int) {
	c.Dirty += count
	c.Notify(command.NotifyZSet, event, k.Bytes)
	if s.Len() == 0 {
		c.Remove(k, e)
		return
	}
	c.DB.Modified(k)
}

// pairs replies the header of an array of n members, with or without scores: one flat array in
// RESP2, an array of pairs in RESP3.
func pairs(c *command.Ctx, n int, withScores bool) {
	if withScores && c.W.Proto != 3 {
		n *= 2
	}
	c.W.Array(n)
}

// member replies the member at a cursor in an array that pairs has begun.
func member(c *command.Ctx, at *zset.Cursor, withScores bool) {
	if !withScores {
		c.W.Bulk(at.Member())
		return
	}
	if c.W.Proto == 3 {
		c.W.Array(2)
	}
	name, score := at.Texts(c.Scratch[:])
	c.W.Bulk(name)
	c.W.DoubleText(score)
}
