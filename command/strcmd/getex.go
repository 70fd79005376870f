package strcmd

import (
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
)

var getexSpec = &command.Spec{
	Name: "getex", Since: "6.2.0", Group: "string", Complexity: "O(1)",
	Summary: "Reads the string stored under a key and sets or removes its TTL.",
	Arity:   -2, Flags: command.Write | command.Fast, Categories: command.CatString,
	Keys: []command.KeySpec{{
		Flags: command.RW | command.Access | command.Update, Index: 1, Step: 1,
		Notes: "RW and UPDATE because it changes the TTL",
	}},
	Args: []command.Arg{
		argKey,
		command.ExpirationArg("persist"),
	},
	Handler: getex,
}

func getex(c *command.Ctx) {
	var o setOptions
	if !o.parse(c, 2, setPersist|setExpire) {
		return
	}
	e := c.Read(0)
	if !e.OK() {
		c.W.Null()
		return
	}
	if !isString(c, e) {
		return
	}
	var expiry int64
	if o.flags&setExpire != 0 {
		var ok bool
		if expiry, ok = o.expiry(c); !ok {
			return
		}
	}
	c.W.Bulk(c.StringOf(e))
	o.apply(c, e, expiry)
}

// apply changes the TTL as the options of GETEX say. An expiry time that has passed deletes the key at
// once.
func (o *setOptions) apply(c *command.Ctx, e keyspace.Entry, expiry int64) {
	k := c.Keys[0]
	switch {
	case o.flags&setExpire != 0 && o.unit.absolute() && c.DeletesAtOnce(expiry):
		c.DB.Delete(k, e)
		c.Dirty++
		c.Effect(command.Removal(c.LazyExpire), k.Bytes)
		c.Notify(command.NotifyGeneric, "del", k.Bytes)
	case o.flags&setExpire != 0:
		c.DB.SetExpire(k, e, expiry)
		c.Dirty++
		c.Effect(pexpireatName, k.Bytes, num.AppendInt(c.Scratch[:0], expiry))
		c.Notify(command.NotifyGeneric, "expire", k.Bytes)
	case o.flags&setPersist != 0 && c.DB.Persist(k, e):
		c.Dirty++
		c.Effect(persistName, k.Bytes)
		c.Notify(command.NotifyGeneric, "persist", k.Bytes)
	}
}
