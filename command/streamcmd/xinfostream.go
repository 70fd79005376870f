package streamcmd

import (
	"math"

	"kvorum/command"
	"kvorum/data/object"
	"kvorum/data/object/stream"
)

var xinfostreamSpec = &command.Spec{
	Name: "stream", Since: "5.0.0", Group: "stream",
	Complexity: "O(1)",
	Summary:    "Tells about a stream: its size, its ids, its ends, or all of it.",
	Arity:      -3, Flags: command.ReadOnly, Categories: command.CatStream,
	History: []command.Change{
		{Since: "6.0.0", Text: "Added the `FULL` modifier."},
		{Since: "7.0.0", Text: "Added the `max-deleted-entry-id`, `entries-added`, `recorded-first-entry-id`, `entries-read` and `lag` fields"},
		{Since: "7.2.0", Text: "Added the `active-time` field, and changed the meaning of `seen-time`."},
	},
	Keys: []command.KeySpec{{Flags: command.RO | command.Access, Index: 2, Step: 1}},
	Args: []command.Arg{
		argKey,
		{Name: "full-block", Type: "block", Optional: true, Args: []command.Arg{
			{Name: "full", Type: "pure-token", Token: "FULL"},
			{Name: "count", Type: "integer", Token: "COUNT", Optional: true},
		}},
	},
	Handler: xinfoStream,
}

// fullCount is how many entries of each kind FULL shows if the request has no COUNT.
const fullCount = 10

func xinfoStream(c *command.Ctx) {
	var s stream.Stream
	e := c.Read(0)
	if !openExisting(c, e, &s) {
		return
	}
	expireOnReplica(c, e, &s)
	full, count := len(c.Args) > 3, int64(fullCount)
	switch {
	case !full:
	case len(c.Args) != 4 && len(c.Args) != 6, !c.Is(3, "full"), len(c.Args) == 6 && !c.Is(4, "count"):
		command.UnknownForm(c)
		return
	case len(c.Args) == 6:
		var ok bool
		if count, ok = c.Int(5); !ok {
			return
		}
		if count < 0 {
			count = fullCount
		}
	}
	if full && c.Long(fullEffort(&s, count)) {
		return
	}
	past := s.Counters()
	// COMPAT: xinfo-newer: clients that count the fields see those of Redis 7.2 for other streams.
	_, newer := s.Producers()
	newer = newer || object.StreamCounted(s.Record()) != 0
	fields := 10
	if full {
		fields--
	}
	if newer {
		fields += producerFields
	}
	c.W.Map(fields)
	intField(c, "length", int64(past.Length))
	intField(c, "radix-tree-keys", int64(s.NodeCount()))
	intField(c, "radix-tree-nodes", int64(s.RadixNodes()))
	idField(c, "last-generated-id", past.Last)
	idField(c, "max-deleted-entry-id", past.MaxDeleted)
	intField(c, "entries-added", int64(past.Added))
	idField(c, "recorded-first-entry-id", past.First)
	if newer {
		replyProducers(c, &s)
	}
	if full {
		c.W.BulkString("entries")
		replyRange(c, &s, stream.ID{}, stream.MaxID, count, false, false)
		replyGroups(c, &s, &past, count, newer)
		return
	}
	intField(c, "groups", int64(s.GroupCount()))
	c.W.BulkString("first-entry")
	first := s.Seek(stream.ID{})
	replyEnd(c, &first)
	c.W.BulkString("last-entry")
	last := s.SeekBack(stream.MaxID)
	replyEnd(c, &last)
}

// producerFields is the number of fields of replyProducers.
const producerFields = 6

// replyProducers replies the fields about idempotent producers.
func replyProducers(c *command.Ctx, s *stream.Stream) {
	retention := configuredRetention(c)
	var producers, requests, added, duplicates int64
	if p, ok := s.Producers(); ok {
		retention, producers, requests = p.Retention(), int64(p.Len()), p.Requests()
		added, duplicates = p.Totals()
	}
	intField(c, "idmp-duration", retention.Seconds)
	intField(c, "idmp-maxsize", retention.Size)
	intField(c, "pids-tracked", producers)
	intField(c, "iids-tracked", requests)
	intField(c, "iids-added", added)
	intField(c, "iids-duplicates", duplicates)
}

// fullEffort returns how many entries FULL shows. A pending entry counts twice: it is shown with
// its group and with its consumer.
func fullEffort(s *stream.Stream, count int64) int {
	if count == 0 {
		count = math.MaxInt64
	}
	n := min(count, int64(s.Len()))
	all := s.Groups()
	for at := all.First(); at.Valid(); at.Next() {
		g := at.Group()
		n += 2 * min(count, int64(g.PendingCount()))
	}
	return int(n)
}

// replyEnd replies the entry at an end of a stream, null if there is none.
func replyEnd(c *command.Ctx, at *stream.Cursor) {
	if at.Valid() {
		replyEntry(c, at)
	} else {
		c.W.Null()
	}
}

// replyGroups replies the groups with their consumers and pending entries, at most count entries of
// each (0: all). newer adds the number of released entries.
func replyGroups(c *command.Ctx, s *stream.Stream, past *stream.Counters, count int64, newer bool) {
	c.W.BulkString("groups")
	c.W.Array(s.GroupCount())
	all := s.Groups()
	for at := all.First(); at.Valid(); at.Next() {
		g := at.Group()
		if newer {
			c.W.Map(8)
		} else {
			c.W.Map(7)
		}
		c.W.BulkString("name")
		c.W.Bulk(g.Name())
		replyProgress(c, g, past)
		intField(c, "pel-count", int64(g.PendingCount()))
		if newer {
			intField(c, "nacked-count", int64(g.ReleasedCount()))
		}
		replyPending(c, g.AllPending(), count, true)
		replyConsumers(c, g, count)
	}
}

func replyConsumers(c *command.Ctx, g stream.Group, count int64) {
	c.W.BulkString("consumers")
	c.W.Array(g.ConsumerCount())
	all := g.Consumers()
	for at := all.First(); at.Valid(); at.Next() {
		k := at.Consumer()
		c.W.Map(5)
		c.W.BulkString("name")
		c.W.Bulk(k.Name())
		intField(c, "seen-time", k.Seen())
		intField(c, "active-time", k.Active())
		intField(c, "pel-count", int64(k.PendingCount()))
		replyPending(c, k.AllPending(), count, false)
	}
}

// replyPending replies pending entries; with named set each with the name of its consumer.
func replyPending(c *command.Ctx, set stream.PendingSet, count int64, named bool) {
	c.W.BulkString("pending")
	d, n := c.W.DeferLen(), int64(0)
	for at := set.Seek(stream.ID{}); at.Valid() && (count == 0 || n < count) && c.Step(); at.Next() {
		p := at.Pending()
		if named {
			c.W.Array(4)
			replyID(c, p.ID())
			replyOwner(c, p)
		} else {
			c.W.Array(3)
			replyID(c, p.ID())
		}
		c.W.Int(p.Time())
		c.W.Int(p.Count())
		n++
	}
	c.W.SetDeferredArray(d, int(n))
}
