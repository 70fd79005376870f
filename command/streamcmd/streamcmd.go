// Package streamcmd is the family of stream commands: one file per command, each
// with its row and its handler.
//
// Handlers run under the locks of their keys' shards; see package command for what
// they may do. They check everything that can fail before they write, in Redis's
// order, since the order decides which error a client sees.
//
// I1: what a handler feeds gives the same data at any later time: it has the ids, delivery times
// and lengths that resulted here. I2: a stream whose last entry is removed stays as an empty
// stream.
package streamcmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/stream"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		xackSpec, xackdelSpec, xaddSpec, xautoclaimSpec, xcfgsetSpec, xclaimSpec, xdelSpec, xdelexSpec, xgroupSpec,
		xidmprecordSpec, xinfoSpec, xlenSpec, xnackSpec, xpendingSpec, xrangeSpec, xreadSpec, xreadgroupSpec,
		xrevrangeSpec, xsetidSpec, xtrimSpec,
	}
}

// Parts of rows that many commands share.
var (
	argKey      = command.Arg{Name: "key", Type: "key", Key: 1}
	argGroup    = command.Arg{Name: "group", Type: "string"}
	argConsumer = command.Arg{Name: "consumer", Type: "string"}
)

// isStream reports whether the entry is absent or a stream; if not it replies the
// error.
func isStream(c *command.Ctx, e keyspace.Entry) bool { return c.IsType(e, object.Stream) }

// create makes the stream of a key that is absent.
func create(c *command.Ctx, k keyspace.Key) keyspace.Entry {
	e := c.DB.Add(k, stream.New(c.DB.ArenaOf(k), k.Bytes, c.Access))
	c.Notify(command.NotifyNew, "new", k.Bytes)
	return e
}

// groupOf looks key 0 up, which counts as a read though the caller may change the stream, and finds
// the group name in it. ok is false after the error reply if the key holds another type. found is
// false, without an error reply, if the key or the group is absent.
func groupOf(c *command.Ctx, name []byte, s *stream.Stream) (g stream.Group, found, ok bool) {
	e := c.ReadWrite(0)
	if !isStream(c, e) {
		return g, false, false
	}
	g, found = groupIn(c, e, name, s)
	return g, found, true
}

// groupIn opens the stream of an entry, and finds the group name in it. found is false if the key or the group is absent.
func groupIn(c *command.Ctx, e keyspace.Entry, name []byte, s *stream.Stream) (g stream.Group, found bool) {
	if !e.OK() {
		return g, false
	}
	s.Open(e.Rec, &c.Buf)
	return s.Group(name)
}

// openExisting opens the stream of an entry; ok is false after the error reply, also if the key is absent.
func openExisting(c *command.Ctx, e keyspace.Entry, s *stream.Stream) (ok bool) {
	switch {
	case !e.OK():
		c.Err(command.ErrNoSuchKey)
		return false
	case !isStream(c, e):
		return false
	}
	s.Open(e.Rec, &c.Buf)
	return true
}

// recount must be called after a change that may have taken the last released entry from a stream.
func recount(c *command.Ctx, k keyspace.Key, s *stream.Stream) {
	if object.StreamCounted(s.Record()) != 0 {
		c.DB.CountStream(k, s.Record())
	}
}

// noGroup replies the error for an absent key or group.
func noGroup(c *command.Ctx, key, group []byte) {
	c.Err("-NOGROUP No such key '" + command.Text(key) + "' or consumer group '" + command.Text(group) + "'")
}

// noGroupOfKey replies the error for a key without such a group.
func noGroupOfKey(c *command.Ctx, key, group []byte) {
	c.Err("-NOGROUP No such consumer group '" + command.Text(group) + "' for key name '" + command.Text(key) + "'")
}

// replyID replies an id.
func replyID(c *command.Ctx, id stream.ID) { c.W.Bulk(id.Append(c.Scratch[:0])) }

// replyEntry replies the entry at the cursor.
func replyEntry(c *command.Ctx, at *stream.Cursor) {
	c.W.Array(2)
	replyContent(c, at)
}

// replyContent replies the id and the fields of the entry at the cursor.
func replyContent(c *command.Ctx, at *stream.Cursor) {
	replyID(c, at.ID())
	c.W.Array(2 * at.Fields())
	for range at.Fields() {
		field, value := at.Pair()
		c.W.Bulk(field.Bytes(c.Scratch[:]))
		c.W.Bulk(value.Bytes(c.Scratch[:]))
	}
}

// consumerOf returns the consumer with a name, and notes that it was seen. If the consumer does not
// exist it is created, and an event is published.
func consumerOf(c *command.Ctx, k keyspace.Key, g stream.Group, name []byte) (consumer stream.Consumer, created bool) {
	consumer, found := g.Consumer(name)
	if !found {
		consumer, created = g.CreateConsumer(name, c.Now)
		c.Dirty++
		c.Notify(command.NotifyStream, "xgroup-createconsumer", k.Bytes)
	}
	consumer.SetSeen(c.Now)
	return consumer, created
}
