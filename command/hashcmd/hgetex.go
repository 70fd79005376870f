package hashcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object/hash"
)

var hgetexSpec = &command.Spec{
	Name: "hgetex", Since: "8.0.0", Group: "hash",
	Complexity: fieldsComplexity,
	Summary:    "Reads fields of a hash and sets or removes their TTLs.",
	Arity:      -5, Flags: command.Write | command.Fast, Categories: command.CatHash,
	Keys: []command.KeySpec{{
		Flags: command.RW | command.Access | command.Update, Index: 1, Step: 1,
		Notes: "RW and UPDATE because it changes the TTL",
	}},
	Args: []command.Arg{
		argKey,
		command.ExpirationArg("persist"),
		argFields,
	},
	Handler: hgetex,
}

func hgetex(c *command.Ctx) {
	e := c.Write(0)
	var h hash.Hash
	if !openHash(c, &e, &h) {
		return
	}
	var o fieldOptions
	if !o.parse(c) {
		return
	}
	c.W.Array(len(o.list))
	if e.OK() && o.ttl != ttlDefault {
		h.MakeTimed() // Redis changes the encoding even if no field gets a TTL
	}
	switch {
	case !e.OK():
		replyNulls(c, len(o.list))
	case o.ttl == ttlDefault:
		for _, f := range o.list {
			replyField(c, &h, f)
		}
	case o.ttl == ttlSet && c.DeletesAtOnce(o.expiry):
		takeFields(c, e, &h, o.list) // the fields have expired already
	default:
		o.readAndChange(c, e, &h)
	}
}

// takeFields replies fields and removes them, and the key with its last field.
func takeFields(c *command.Ctx, e keyspace.Entry, h *hash.Hash, fields [][]byte) {
	taken := 0
	for _, f := range fields {
		replyField(c, h, f)
		if h.Delete(f) {
			c.NoteField(f)
			taken++
		}
	}
	if taken == 0 {
		return
	}
	c.Words = append(append(c.Words[:0], hdelName, c.Keys[0].Bytes), fields...)
	c.Effect(c.Words...)
	fieldsGone(c, e, h, taken)
}

var hpersistName = []byte("HPERSIST")

// readAndChange replies the fields, and gives those that exist the expiry time of the options, or takes
// their TTL. It feeds the change.
func (o *fieldOptions) readAndChange(c *command.Ctx, e keyspace.Entry, h *hash.Hash) {
	k := c.Keys[0]
	words, event, expiry := append(c.Words[:0], hpersistName, k.Bytes), "hpersist", int64(0)
	if o.ttl == ttlSet {
		event, expiry = "hexpire", max(o.expiry, 1)
		c.Buf2 = num.AppendInt(c.Buf2[:0], expiry)
		words = append(words[:0], hpexpireatName, k.Bytes, c.Buf2)
	}
	words = append(words, fieldsName, nil)
	head := len(words)
	for _, f := range o.list {
		value, have, ok := h.GetWithExpiry(f, c.Scratch[:])
		if !ok {
			c.W.Null()
			continue
		}
		c.W.Bulk(value)
		if have != 0 || expiry != 0 {
			h.SetExpiry(f, expiry, &c.Buf)
			c.NoteField(f)
			words = append(words, f)
		}
	}
	if n := len(words) - head; n > 0 {
		if expiry != 0 {
			c.DB.ScheduleFields(k, e.Rec)
		} else {
			c.DB.FieldsPersisted(k, e.Rec)
		}
		changed(c, event, n)
		words[head-1] = num.AppendInt(c.Scratch[:0], int64(n))
		c.Effect(words...)
	}
	c.Words = words
}
