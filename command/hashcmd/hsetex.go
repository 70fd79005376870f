package hashcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object/hash"
)

var hsetexSpec = &command.Spec{
	Name: "hsetex", Since: "8.0.0", Group: "hash",
	Complexity: "O(N) where N is the number of fields being set.",
	Summary:    "Gives fields of a hash their values and a TTL, optionally with conditions.",
	Arity:      -6, Flags: command.Write | command.DenyOOM | command.Fast, Categories: command.CatHash,
	Keys: []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}},
	Args: []command.Arg{
		argKey,
		{Name: "key-condition", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "nx", Type: "pure-token", Token: "NX"},
			{Name: "xx", Type: "pure-token", Token: "XX"},
		}},
		{Name: "condition", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "fnx", Type: "pure-token", Token: "FNX"},
			{Name: "fxx", Type: "pure-token", Token: "FXX"},
		}},
		command.ExpirationArg("keepttl"),
		{Name: "fields", Type: "block", Token: "FIELDS", Args: []command.Arg{
			{Name: "numfields", Type: "integer"},
			{Name: "data", Type: "block", Multiple: true, Args: []command.Arg{{Name: "field", Type: "string"}, {Name: "value", Type: "string"}}},
		}},
	},
	Handler: hsetex,
}

func hsetex(c *command.Ctx) {
	o := fieldOptions{setting: true}
	if !o.parse(c) {
		return
	}
	e := c.Write(0)
	var h hash.Hash
	if !openHash(c, &e, &h) {
		return
	}
	if !o.met(e, &h) {
		c.W.Int(0)
		return
	}
	orNew(c, &e, &h)
	h.Prepare(o.list, c.Packing.Hash)
	for i := 0; i < len(o.list); i += 2 {
		if o.ttl == ttlDefault {
			h.Set(o.list[i], o.list[i+1], c.Packing.Hash, &c.Buf)
		} else {
			h.Update(o.list[i], o.list[i+1], c.Packing.Hash, &c.Buf)
		}
	}
	notePairs(c, o.list)
	changed(c, "hset", len(o.list)/2)
	if o.ttl == ttlSet {
		h.MakeTimed() // Redis changes the encoding even if the fields have expired already
	}
	// An AOF or a master removes expired fields with a command of its own: until then they stay.
	if o.ttl == ttlSet && c.DeletesAtOnce(o.expiry) {
		o.drop(c, e, &h)
	} else {
		o.finish(c, e, &h)
	}
	c.W.Int(1)
}

// met reports whether the conditions of HSETEX hold. e is the key's entry; h is a view if the key
// exists.
func (o *fieldOptions) met(e keyspace.Entry, h *hash.Hash) bool {
	if o.onKey != noCondition && e.OK() != (o.onKey == allExist) {
		return false
	}
	for i := 0; i < len(o.list) && o.condition != noCondition; i += 2 {
		if exists := e.OK() && h.Has(o.list[i]); exists != (o.condition == allExist) {
			return false
		}
	}
	return true
}

// drop removes the fields that were just set, since they have expired already, and the key with its last
// field.
func (o *fieldOptions) drop(c *command.Ctx, e keyspace.Entry, h *hash.Hash) {
	k := c.Keys[0]
	c.Words = append(c.Words[:0], hdelName, k.Bytes)
	for i := 0; i < len(o.list); i += 2 {
		h.Delete(o.list[i])
		c.Words = append(c.Words, o.list[i])
	}
	c.Effect(c.Words...)
	notePairs(c, o.list)
	c.NotifyFields(c.DB.Index(), "hdel", k.Bytes)
	if h.Stored() == 0 {
		c.Remove(k, e)
	}
}

// finish gives the fields that were just set their expiry time, if the command has one, and feeds the
// change.
//
// COMPAT: newer-effects: the change is fed in commands that older servers know.
func (o *fieldOptions) finish(c *command.Ctx, e keyspace.Entry, h *hash.Hash) {
	k := c.Keys[0]
	c.Words = append(append(c.Words[:0], hsetName, k.Bytes), o.list...)
	c.Effect(c.Words...)
	switch o.ttl {
	case ttlSet:
		expiry := max(o.expiry, 1)
		c.Words = append(c.Words[:0], hpexpireatName, k.Bytes, num.AppendInt(c.Scratch[:0], expiry),
			fieldsName, num.AppendInt(c.Scratch[32:32], int64(len(o.list)/2)))
		for i := 0; i < len(o.list); i += 2 {
			h.SetExpiry(o.list[i], expiry, &c.Buf)
			c.Words = append(c.Words, o.list[i])
		}
		c.Effect(c.Words...)
		c.DB.ScheduleFields(k, e.Rec)
		notePairs(c, o.list)
		c.NotifyFields(c.DB.Index(), "hexpire", k.Bytes)
	case ttlKeep:
		for i := 0; i < len(o.list); i += 2 {
			keptEffect(c, h, o.list[i])
		}
	}
}

// keptEffect feeds the TTL that a field has kept, if the field has one. The HSET that was fed before removes this
// TTL on replicas.
func keptEffect(c *command.Ctx, h *hash.Hash, field []byte) {
	if expiry, _ := h.Expiry(field); expiry != 0 {
		c.Effect(hpexpireatName, c.Keys[0].Bytes, num.AppendInt(c.Scratch[:0], expiry), fieldsName, one, field)
	}
}
