package streamcmd

import (
	"kvorum/command"
	"kvorum/data/object/stream"
)

var xidmprecordSpec = &command.Spec{
	Name: "xidmprecord", Since: "8.6.2", Group: "stream",
	Complexity: "O(1)",
	Summary:    "Records that a request of an idempotent producer has added an entry. For internal use.",
	Arity:      5, Flags: command.Write | command.DenyOOM | command.Fast, Categories: command.CatStream,
	Keys: []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}},
	Args: []command.Arg{
		argKey,
		{Name: "pid", Type: "string"},
		{Name: "iid", Type: "string"},
		{Name: "stream-id", Type: "string"},
	},
	Handler: xidmprecord,
}

const (
	errRecordProducer = "-ERR producer ID must be non-empty"
	errRecordRequest  = "-ERR idempotent ID must be non-empty"
	errRecordEntry    = "-ERR No such message in stream"
	errRecordOther    = "-ERR IID already exists for this producer with a different stream ID"
)

func xidmprecord(c *command.Ctx) {
	id, ok := argID(c, 4)
	if !ok {
		return
	}
	r := request{producer: c.Args[2], name: c.Args[3]}
	switch {
	case len(r.producer) == 0:
		c.Err(errRecordProducer)
		return
	case len(r.name) == 0:
		c.Err(errRecordRequest)
		return
	}
	var s stream.Stream
	if !openExisting(c, c.Write(0), &s) {
		return
	}
	// A master and an AOF are always right: the request of a trimmed entry is still a duplicate.
	obey := c.Sess.Flags&command.Internal != 0
	if !obey && !s.Has(id) {
		c.Err(errRecordEntry)
		return
	}
	switch old, known := r.find(c, &s); {
	case known && old == id:
	case known && !obey:
		c.Err(errRecordOther)
		return
	default:
		r.record(c, &s, id)
		c.Dirty++
	}
	c.W.OK()
}
