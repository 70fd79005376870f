package keycmd

import (
	"math"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/object"
)

// expireRow makes the row of a command that sets a TTL.
func expireRow(name, since, summary string, arg command.Arg, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: since, Group: "generic", Complexity: "O(1)", Summary: summary,
		Arity: -3, Flags: command.Write | command.Fast, Categories: command.CatKeyspace,
		History: []command.Change{{Since: "7.0.0", Text: "Added options: `NX`, `XX`, `GT` and `LT`."}},
		Keys:    oneUpdate,
		Args:    []command.Arg{argKey, arg, argCondition},
		Handler: handler,
	}
}

var argCondition = command.Arg{
	Name: "condition", Type: "oneof", Since: "7.0.0", Optional: true, Args: []command.Arg{
		{Name: "nx", Type: "pure-token", Token: "NX"},
		{Name: "xx", Type: "pure-token", Token: "XX"},
		{Name: "gt", Type: "pure-token", Token: "GT"},
		{Name: "lt", Type: "pure-token", Token: "LT"},
	},
}

var (
	expireSpec = expireRow("expire", "1.0.0", "Sets a key's TTL in seconds.",
		command.Arg{Name: "seconds", Type: "integer"}, expire)
	pexpireSpec = expireRow("pexpire", "2.6.0", "Sets a key's TTL in milliseconds.",
		command.Arg{Name: "milliseconds", Type: "integer"}, pexpire)
	expireatSpec = expireRow("expireat", "1.2.0", "Lets a key expire at a Unix time in seconds.",
		command.Arg{Name: "unix-time-seconds", Type: "unix-time"}, expireat)
	pexpireatSpec = expireRow("pexpireat", "2.6.0", "Lets a key expire at a Unix time in milliseconds.",
		command.Arg{Name: "unix-time-milliseconds", Type: "unix-time"}, pexpireat)
)

func expire(c *command.Ctx)    { expireFrom(c, c.Now, clock.MsPerSec) }
func pexpire(c *command.Ctx)   { expireFrom(c, c.Now, 1) }
func expireat(c *command.Ctx)  { expireFrom(c, 0, clock.MsPerSec) }
func pexpireat(c *command.Ctx) { expireFrom(c, 0, 1) }

// condition is a set of options of EXPIRE and its variants.
type condition uint8

const (
	ifNone    condition = 1 << iota // NX: the key has no TTL
	ifAny                           // XX: the key has a TTL
	ifGreater                       // GT: the key expires earlier than the new expiry time
	ifLess                          // LT: the key expires later than the new expiry time, or never
)

// expireFrom is the body of EXPIRE and its variants. Argument 2 counts units of unit milliseconds
// from base, a Unix time in milliseconds.
func expireFrom(c *command.Ctx, base, unit int64) {
	cond, ok := parseCondition(c)
	if !ok {
		return
	}
	expiry, ok := parseExpiry(c, base, unit)
	if !ok {
		return
	}
	e := c.WriteKey(0)
	if !e.OK() || !cond.met(e.Expiry(), expiry) {
		c.W.Int(0)
		return
	}
	k := c.Keys[0]
	c.Dirty++
	c.W.Int(1)
	if c.DeletesAtOnce(expiry) {
		c.DB.Delete(k, e)
		c.Effect(command.Removal(c.LazyExpire), k.Bytes)
		c.Notify(command.NotifyGeneric, "del", k.Bytes)
		return
	}
	c.DB.SetExpire(k, e, max(expiry, 1))
	feedExpiry(c, expiry, cond)
	c.Notify(command.NotifyGeneric, "expire", k.Bytes)
}

// feedExpiry feeds an expiry time. The conditions are fed as well: they hold wherever the effect is
// replayed, since the data are the same there.
func feedExpiry(c *command.Ctx, expiry int64, cond condition) {
	var words [5][]byte
	words[0], words[1], words[2] = pexpireatName, c.Keys[0].Bytes, num.AppendInt(c.Scratch[:0], expiry)
	n := 3
	for bit, token := range conditionTokens {
		if cond>>uint(bit)&1 != 0 {
			words[n] = token
			n++
		}
	}
	c.Effect(words[:n]...)
}

// conditionTokens are the options by bit. At most two can be used together.
var conditionTokens = [...][]byte{[]byte("NX"), []byte("XX"), []byte("GT"), []byte("LT")}

// met reports whether the conditions hold. have is the present expiry time, -1 for none, which counts
// as infinite; want is the new one.
func (cond condition) met(have, want int64) bool {
	switch {
	case cond&ifNone != 0 && have != -1:
		return false
	case cond&ifAny != 0 && have == -1:
		return false
	case cond&ifGreater != 0 && (have == -1 || want <= have):
		return false
	case cond&ifLess != 0 && have != -1 && want >= have:
		return false
	}
	return true
}

// parseCondition reads the options; ok is false after the error reply.
func parseCondition(c *command.Ctx) (cond condition, ok bool) {
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.Is(i, "nx"):
			cond |= ifNone
		case c.Is(i, "xx"):
			cond |= ifAny
		case c.Is(i, "gt"):
			cond |= ifGreater
		case c.Is(i, "lt"):
			cond |= ifLess
		default:
			c.Err("-ERR Unsupported option " + command.Text(c.Args[i]))
			return 0, false
		}
	}
	switch {
	case cond&ifNone != 0 && cond != ifNone:
		c.Err("-ERR NX and XX, GT or LT options at the same time are not compatible")
		return 0, false
	case cond&ifGreater != 0 && cond&ifLess != 0:
		c.Err("-ERR GT and LT options at the same time are not compatible")
		return 0, false
	}
	return cond, true
}

// parseExpiry turns argument 2 into an expiry time in Unix milliseconds, which may be
// negative; ok is false after the error reply.
func parseExpiry(c *command.Ctx, base, unit int64) (expiry int64, ok bool) {
	n, ok := c.Int(2)
	if !ok {
		return 0, false
	}
	if n > math.MaxInt64/unit || n < math.MinInt64/unit || n*unit > math.MaxInt64-base {
		c.Err("-ERR invalid expire time in '" + c.Spec.FullName() + "' command")
		return 0, false
	}
	// COMPAT: due-max: a record has 56 bits for the expiry time.
	return min(n*unit+base, object.ExpiryMax), true
}
