// Package strcmd is the family of string commands: one file per command (or per
// few that share their body), each with its row and its handler.
//
// Handlers run under the locks of their keys' shards; see package command for
// what they may do. They check everything that can fail before they write, in
// Redis's order, since the order decides which error a client sees.
//
// I1: an Entry is used only until the next write to the database: commands of several keys look
// each key up again. I2: what a handler feeds gives the same data at any later time: expiry times are
// absolute, and sums of floats are fed as values.
package strcmd

import (
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// Specs returns the rows of the family.
func Specs() []*command.Spec {
	return []*command.Spec{
		appendSpec,
		decrSpec, decrbySpec, incrSpec, incrbySpec, incrbyfloatSpec,
		getSpec, getdelSpec, getexSpec, getrangeSpec, getsetSpec, substrSpec,
		lcsSpec,
		mgetSpec, msetSpec, msetnxSpec,
		psetexSpec, setSpec, setexSpec, setnxSpec, setrangeSpec,
		strlenSpec,

		delexSpec, delifeqSpec, digestSpec, increxSpec, msetexSpec,
	}
}

// isString reports whether the entry holds a string, and replies the error if
// it does not. An absent key passes.
func isString(c *command.Ctx, e keyspace.Entry) bool { return c.IsType(e, object.String) }

// fits reports whether a string of size bytes may become longer by more bytes, and replies the
// error if not. Commands of a master or an AOF may make strings of any length.
func fits(c *command.Ctx, size, more int64) bool {
	total := size + more
	if (total > c.MaxBulk || total < size || total < more) && c.Sess.Flags&command.Internal == 0 {
		c.Err(command.ErrTooLong)
		return false
	}
	return true
}

// readWrite looks key 0 up for a command that replies the old value and stores another one:
// frequency counters count two accesses.
func readWrite(c *command.Ctx) keyspace.Entry {
	e := c.Read(0)
	if e.OK() && e.Type() == object.String && c.LFU != nil {
		return c.Write(0)
	}
	return e
}

// written counts a change of key 0 and publishes the events. existed tells that the key existed
// before.
func written(c *command.Ctx, existed bool, event string) {
	c.Dirty++
	if !existed {
		c.Notify(command.NotifyNew, "new", c.Keys[0].Bytes)
	}
	c.Notify(command.NotifyString, event, c.Keys[0].Bytes)
}

// replaced is written for a command that gives key 0 a whole new string.
func replaced(c *command.Ctx, was command.Former) {
	c.NotifyReplaced(c.DB.Index(), c.Keys[0].Bytes, was, object.String)
	written(c, was.Existed(), "set")
}

// replyString replies the string of an entry, null if there is none.
func replyString(c *command.Ctx, e keyspace.Entry) {
	if !e.OK() {
		c.W.Null()
		return
	}
	c.W.Bulk(c.StringOf(e))
}

// reply replies bytes of a string, for a command that does nothing else. If they are many, the
// command leaves the loop and copies them in steps.
func reply(c *command.Ctx, s []byte) {
	switch {
	case c.LeftLoop():
		c.Large(s, len(s))
	case c.Long(len(s) / command.BytesPerElement):
		// The handler is called again.
	case len(s) >= largeMin && c.ReplyLarge != nil:
		c.ReplyLarge(s)
	default:
		c.W.Bulk(s)
	}
}

// largeMin is the size in bytes from which on the copy of a reply costs more than a system call of its own.
const largeMin = 16 << 10

// Parts of rows that many commands share.
var (
	keyRead   = []command.KeySpec{{Flags: command.RO | command.Access, Index: 1, Step: 1}}
	keyUpdate = []command.KeySpec{{Flags: command.RW | command.Access | command.Update, Index: 1, Step: 1}}
	keyStore  = []command.KeySpec{{Flags: command.OW | command.Update, Index: 1, Step: 1}}

	argKey   = command.Arg{Name: "key", Type: "key", Key: 1}
	argValue = command.Arg{Name: "value", Type: "string"}
)

// Names of commands and options that handlers feed.
var (
	setName       = []byte("SET")
	delName       = []byte("DEL")
	persistName   = []byte("PERSIST")
	pexpireatName = []byte("PEXPIREAT")
	pxatName      = []byte("PXAT")
	keepttlName   = []byte("KEEPTTL")
)
