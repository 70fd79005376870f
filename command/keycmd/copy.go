package keycmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

var copySpec = &command.Spec{
	Name: "copy", Since: "6.2.0", Group: "generic",
	Complexity: "O(N) worst case for collections, where N is the number of nested items. O(1) for string values.",
	Summary:    "Copies the value of a key to another key.",
	Arity:      -3, Flags: command.Write | command.DenyOOM | command.Grows, Categories: command.CatKeyspace,
	Keys: []command.KeySpec{
		{Flags: command.RO | command.Access, Index: 1, Step: 1},
		{Flags: command.OW | command.Update, Index: 2, Step: 1},
	},
	Args: []command.Arg{
		{Name: "source", Type: "key", Key: 1},
		{Name: "destination", Type: "key", Key: 2},
		{Name: "destination-db", Type: "integer", Token: "DB", Optional: true},
		{Name: "replace", Type: "pure-token", Token: "REPLACE", Optional: true},
	},
	DBArgs:   command.DBOption,
	TargetDB: command.DBArgs(command.DBOption).Last,
	Handler:  copyKey,
}

func copyKey(c *command.Ctx) {
	to, replace, ok := copyOptions(c)
	if !ok {
		return
	}
	src, dst := c.Keys[0], c.Keys[1]
	if to == c.DB && string(src.Bytes) == string(dst.Bytes) {
		c.Err(command.ErrSameObject)
		return
	}
	e := c.Read(0)
	if !e.OK() || c.FindIn(to, dst).OK() && !replace {
		c.W.Int(0)
		return
	}
	if c.Long(object.FreeCost(e.Rec)) {
		return
	}
	expiry := e.Expiry()
	rec := to.CopyOf(e, dst, c.Pause())
	var payload []byte
	if c.Feed != nil && object.Load(rec).Encoding() == object.EncSketch { // without a feed no step follows in which one could begin
		payload = c.Payloads().DumpSketch(rec)
	}
	old := to.Find(dst)
	was, kind := command.FormerOf(old), object.Load(rec).Type()
	if old.OK() {
		to.Delete(dst, old)
	}
	to.Place(dst, rec, expiry, c.Access)
	c.Dirty++
	c.NotifyIn(to.Index(), command.NotifyNew, "new", dst.Bytes)
	c.NotifyIn(to.Index(), command.NotifyGeneric, "copy_to", dst.Bytes)
	c.NotifyReplaced(to.Index(), dst.Bytes, was, kind)
	if payload != nil { // COMPAT: sketch-details: RedisBloom cannot copy its values.
		c.EffectIn(to, restoreName, dst.Bytes, num.AppendInt(c.Scratch[:0], max(expiry, 0)), payload, replaceName, absttlName)
	}
	c.W.Int(1)
}

// copyOptions reads the options; ok is false after the error reply.
func copyOptions(c *command.Ctx) (to *keyspace.DB, replace, ok bool) {
	to = c.DB
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.Is(i, "replace"):
			replace = true
		case c.Is(i, "db") && i+1 < len(c.Args):
			i++
			if n, ok := num.ParseInt64(c.Args[i]); ok && n != 0 && c.OnlyDB0() {
				c.Err("-ERR Copying to another database is not allowed in cluster mode")
				return nil, false, false
			}
			if to, ok = database(c, i); !ok {
				return nil, false, false
			}
		default:
			c.Err(command.ErrSyntax)
			return nil, false, false
		}
	}
	return to, replace, true
}
