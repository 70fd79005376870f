package streamcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object/stream"
)

var xdelexSpec = &command.Spec{
	Name: "xdelex", Since: "8.2.0", Group: "stream",
	Complexity: "O(1) for each single item to delete in the stream, regardless of the stream size.",
	Summary:    "Removes entries from a stream by their ids, with regard to the groups in which they are pending.",
	Arity:      -5, Flags: command.Write | command.Fast, Categories: command.CatStream,
	Keys:    []command.KeySpec{{Flags: command.RW | command.Delete, Index: 1, Step: 1}},
	Args:    []command.Arg{argKey, argReferences, argIDs},
	Handler: xdelex,
}

var xackdelSpec = &command.Spec{
	Name: "xackdel", Since: "8.2.0", Group: "stream",
	Complexity: "O(1) for each message ID processed.",
	Summary:    "Acknowledges entries for a consumer group and removes them from the stream.",
	Arity:      -6, Flags: command.Write | command.Fast, Categories: command.CatStream,
	Keys:    []command.KeySpec{{Flags: command.RW | command.Update | command.Delete, Index: 1, Step: 1}},
	Args:    []command.Arg{argKey, argGroup, argReferences, argIDs},
	Handler: xackdel,
}

var (
	argReferences = command.Arg{Name: "condition", Type: "oneof", Optional: true, Args: []command.Arg{
		{Name: "keepref", Type: "pure-token", Token: "KEEPREF"},
		{Name: "delref", Type: "pure-token", Token: "DELREF"},
		{Name: "acked", Type: "pure-token", Token: "ACKED"},
	}}
	argIDs = command.Arg{Name: "ids", Type: "block", Token: "IDS", Args: []command.Arg{
		{Name: "numids", Type: "integer"},
		{Name: "id", Type: "string", Multiple: true},
	}}
)

// The replies for an id.
const (
	entryAbsent  = -1 // no such entry, or, in XACKDEL, it is not pending in the group
	entryRemoved = 1
	entryNeeded  = 2 // groups still need the entry
)

// removal is one request of XDELEX or XACKDEL.
type removal struct {
	refs     references
	from     int // number of the argument with the first id, 0 if there is none
	count    int
	ids      idSeq
	removed  [][]byte // ids of removed entries, as the request names them
	acked    [][]byte // ids that XACKDEL has acknowledged
	unlinked int      // number of times that an entry ceased to be pending in another group
}

// parse reads the arguments from i on; ok is false after the error reply. The ids are checked later.
func (r *removal) parse(c *command.Ctx, i int) (ok bool) {
	for ; i < len(c.Args); i++ {
		if c.Is(i, "ids") && i+1 < len(c.Args) {
			n, ok := num.ParseInt64(c.Args[i+1])
			if !ok || n < 1 {
				c.Err("-ERR Number of IDs must be a positive integer")
				return false
			}
			r.from = i + 2
			if n > int64(len(c.Args)-r.from) {
				c.Err("-ERR The `numids` parameter must match the number of arguments")
				return false
			}
			r.count = int(n)
			i = r.from + r.count - 1
			continue
		}
		refs := referencesAt(c, i)
		if refs == refsDefault || r.refs != refsDefault {
			c.Err(command.ErrSyntax)
			return false
		}
		r.refs = refs
	}
	if r.from == 0 {
		c.Err("-ERR IDS option is required")
		return false
	}
	return true
}

func xdelex(c *command.Ctx) {
	e := c.Write(0)
	if !isStream(c, e) {
		return
	}
	var r removal
	if !r.parse(c, 2) {
		return
	}
	if !e.OK() {
		r.replyAbsent(c)
		return
	}
	if !r.ids.read(c, r.from, r.from+r.count) {
		return
	}
	var s stream.Stream
	s.Open(e.Rec, &c.Buf)
	c.W.Array(r.count)
	for i := range r.count {
		c.W.Int(r.remove(c, &s, i))
	}
	r.finish(c, &s)
}

func xackdel(c *command.Ctx) {
	var s stream.Stream
	g, found, ok := groupOf(c, c.Args[2], &s)
	if !ok {
		return
	}
	var r removal
	if !r.parse(c, 3) {
		return
	}
	if !found {
		r.replyAbsent(c)
		return
	}
	if !r.ids.read(c, r.from, r.from+r.count) {
		return
	}
	c.W.Array(r.count)
	for i := range r.count {
		if !g.Ack(r.ids.at(i)) {
			c.W.Int(entryAbsent)
			continue
		}
		r.acked = append(r.acked, c.Args[r.from+i])
		// An entry that was only pending, and removed from the stream before, counts as removed.
		c.W.Int(max(r.remove(c, &s, i), entryRemoved))
	}
	if len(r.acked) > 0 {
		c.Dirty += len(r.acked)
		c.Words = append(append(c.Words[:0], xackName, c.Keys[0].Bytes, g.Name()), r.acked...)
		c.Effect(c.Words...)
	}
	r.finish(c, &s)
}

func (r *removal) replyAbsent(c *command.Ctx) {
	c.W.Array(r.count)
	for range r.count {
		c.W.Int(entryAbsent)
	}
}

// remove removes the entry with id i of the request, if the options allow it, and returns the reply.
func (r *removal) remove(c *command.Ctx, s *stream.Stream, i int) (reply int64) {
	id := r.ids.at(i)
	switch r.refs {
	case refsNone:
		if isNeeded(s, id) {
			return entryNeeded
		}
	case refsDrop:
		r.unlinked += unlink(c, s, id)
	}
	if !deleteEntry(s, id) {
		return entryAbsent
	}
	r.removed = append(r.removed, c.Args[r.from+i])
	return entryRemoved
}

// finish counts, feeds and tells what was removed.
func (r *removal) finish(c *command.Ctx, s *stream.Stream) {
	key := c.Keys[0]
	recount(c, key, s)
	if len(r.removed) == 0 {
		if r.unlinked > 0 {
			c.Dirty++ // there is something to save
		}
		return
	}
	c.Words = append(append(c.Words[:0], xdelName, key.Bytes), r.removed...)
	c.Effect(c.Words...)
	c.DB.Modified(key)
	c.Notify(command.NotifyStream, "xdel", key.Bytes)
	if len(r.acked) == 0 {
		c.Dirty += len(r.removed)
	}
}
