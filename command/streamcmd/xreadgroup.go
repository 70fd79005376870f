package streamcmd

import (
	"kvorum/command"
	"kvorum/data/object/stream"
)

var xreadgroupSpec = &command.Spec{
	Name: "xreadgroup", Since: "5.0.0", Group: "stream",
	Complexity: "For each stream mentioned: O(M) with M being the number of elements returned. If M is constant (e.g. always asking for the first 10 elements with COUNT), you can consider it O(1). On the other side when XREADGROUP blocks, XADD will pay the O(N) time in order to serve the N clients blocked on the stream getting new data.",
	Summary:    "Returns entries of streams to a consumer of a group, new ones or its pending ones, optionally blocking until some arrive.",
	Arity:      -7, Flags: command.Blocking | command.Write, Categories: command.CatStream,
	Keys: []command.KeySpec{{Flags: command.RO | command.Access, Keyword: "STREAMS", StartFrom: 4, LastKey: -1, Step: 1, Limit: 2}},
	Args: []command.Arg{
		{Name: "group-block", Type: "block", Token: "GROUP", Args: []command.Arg{
			argGroup,
			argConsumer,
		}},
		{Name: "count", Type: "integer", Token: "COUNT", Optional: true},
		{Name: "milliseconds", Type: "integer", Token: "BLOCK", Optional: true},
		{Name: "min-idle-time", Type: "integer", Token: "CLAIM", Optional: true},
		{Name: "noack", Type: "pure-token", Token: "NOACK", Optional: true},
		{Name: "streams", Type: "block", Token: "STREAMS", Args: []command.Arg{
			{Name: "key", Type: "key", Key: 1, Multiple: true},
			{Name: "id", Type: "string", Multiple: true},
		}},
	},
	GetKeys: readKeys,
	Handler: xreadgroup, WaitsGone: true,
}

func xreadgroup(c *command.Ctx) {
	r := reading{grouped: true}
	if r.parse(c) && r.parseIDs(c) {
		r.serve(c)
	}
}

// hasGroup reports whether stream i exists and has the group, and replies the error if not.
func (r *reading) hasGroup(c *command.Ctx, i int, there bool, s *stream.Stream) bool {
	if there {
		if _, ok := s.Group(r.group); ok {
			return true
		}
	}
	c.Err("-NOGROUP No such key '" + command.Text(c.Keys[i].Bytes) + "' or consumer group '" + command.Text(r.group) +
		"' in XREADGROUP with GROUP option")
	return false
}

// serveGroup replies new entries of a stream to the consumer, or entries that are pending with it,
// and reports whether it did.
func (r *reading) serveGroup(c *command.Ctx, i int, s *stream.Stream) bool {
	g, _ := s.Group(r.group)
	key := c.Keys[i]
	fresh := r.ids.at(i) == stream.MaxID
	var idle idSeq
	if fresh && r.claims {
		r.findIdle(c, s, g, &idle)
	}
	some := !fresh || idle.n > 0 || hasUndelivered(s, g)
	if c.Serving && !some {
		return false // the change of the key has added no entry
	}
	consumer, created := consumerOf(c, key, g, r.consumer)
	if created && (r.noAck || !fresh || !some) { // no XCLAIM will create it
		consumerEffect(c, key.Bytes, g, consumer)
	}
	if !some {
		return false
	}
	r.beginStream(c, i)
	if fresh {
		r.deliver(c, key.Bytes, s, g, consumer, &idle)
	} else {
		r.history(c, r.ids.at(i), s, g, consumer)
	}
	recount(c, key, s)
	c.Dirty++
	return true
}

// hasUndelivered reports whether a stream has an entry that a group has not been given yet.
func hasUndelivered(s *stream.Stream, g stream.Group) bool {
	if !g.Last().Less(s.LastID()) { // no entry has a larger ID, and this costs no search
		return false
	}
	last := s.SeekBack(stream.MaxID)
	return last.Valid() && g.Last().Less(last.ID())
}

// deliver replies the pending entries idle, then entries that the group has not been given yet, and
// makes them pending with the consumer.
func (r *reading) deliver(c *command.Ctx, key []byte, s *stream.Stream, g stream.Group, consumer stream.Consumer, idle *idSeq) {
	past := s.Counters()
	from, _ := g.Last().Next()
	d, n := c.W.DeferLen(), int64(idle.n)
	var e stream.Cursor
	for i := range idle.n {
		p, _ := g.Pending(idle.at(i))
		if !e.NextIs(p.ID()) {
			e = s.Seek(p.ID())
		}
		replyClaimed(c, &e, max(c.Now-p.Time(), 0), p.Count())
		g.Assign(p, consumer)
		g.Deliver(p, c.Now, p.NextCount())
		consumer.SetActive(c.Now)
		claimEffect(c, key, g, p, nil)
	}
	for at := s.Seek(from); at.Valid() && (r.count == 0 || n < r.count); at.Next() {
		id := at.ID()
		g.SetLast(id, past.Advance(g.Last(), g.Read(), id))
		if r.claims {
			replyClaimed(c, &at, 0, 0)
		} else {
			replyEntry(c, &at)
		}
		if !r.noAck {
			p := g.Give(id, consumer, c.Now, 1)
			consumer.SetActive(c.Now)
			claimEffect(c, key, g, p, nil)
		}
		n++
	}
	if n > int64(idle.n) {
		groupEffect(c, key, g) // XCLAIM does not carry the number of entries read
	}
	c.W.SetDeferredArray(d, int(n))
}

// history replies the entries behind an id that are pending with the consumer.
func (r *reading) history(c *command.Ctx, after stream.ID, s *stream.Stream, g stream.Group, consumer stream.Consumer) {
	from, _ := after.Next()
	set := consumer.AllPending()
	d, n := c.W.DeferLen(), int64(0)
	var e stream.Cursor
	for at := set.Seek(from); at.Valid() && (r.count == 0 || n < r.count); at.Next() {
		p := at.Pending()
		if !e.NextIs(p.ID()) {
			e = s.Seek(p.ID())
		}
		if e.Valid() && e.ID() == p.ID() {
			replyEntry(c, &e)
			g.Deliver(p, c.Now, p.NextCount())
		} else {
			c.W.Array(2)
			replyID(c, p.ID())
			c.W.NullArray()
		}
		n++
	}
	c.W.SetDeferredArray(d, int(n))
}
