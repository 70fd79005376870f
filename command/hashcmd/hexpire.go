package hashcmd

import (
	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object/hash"
)

// hexpireRow makes the row of a command that sets the TTL of fields.
func hexpireRow(name, summary string, arg command.Arg, handler command.Handler) *command.Spec {
	return &command.Spec{
		Name: name, Since: "7.4.0", Group: "hash",
		Complexity: fieldsComplexity,
		Summary:    summary,
		Arity:      -6, Flags: command.Write | command.Fast, Categories: command.CatHash,
		Keys:    []command.KeySpec{{Flags: command.RW | command.Update, Index: 1, Step: 1}},
		Args:    []command.Arg{argKey, arg, argCondition, argFields},
		Handler: handler,
	}
}

const fieldsComplexity = "O(N) where N is the number of specified fields"

var argCondition = command.Arg{
	Name: "condition", Type: "oneof", Optional: true, Args: []command.Arg{
		{Name: "nx", Type: "pure-token", Token: "NX"},
		{Name: "xx", Type: "pure-token", Token: "XX"},
		{Name: "gt", Type: "pure-token", Token: "GT"},
		{Name: "lt", Type: "pure-token", Token: "LT"},
	},
}

var argFields = command.Arg{
	Name: "fields", Type: "block", Token: "FIELDS", Args: []command.Arg{
		{Name: "numfields", Type: "integer"},
		{Name: "field", Type: "string", Multiple: true},
	},
}

var (
	hexpireSpec = hexpireRow("hexpire", "Sets the TTL of hash fields in seconds.",
		command.Arg{Name: "seconds", Type: "integer"}, hexpire)
	hpexpireSpec = hexpireRow("hpexpire", "Sets the TTL of hash fields in milliseconds.",
		command.Arg{Name: "milliseconds", Type: "integer"}, hpexpire)
	hexpireatSpec = hexpireRow("hexpireat", "Lets fields of a hash expire at a Unix time in seconds.",
		command.Arg{Name: "unix-time-seconds", Type: "unix-time"}, hexpireat)
	hpexpireatSpec = hexpireRow("hpexpireat", "Lets fields of a hash expire at a Unix time in milliseconds.",
		command.Arg{Name: "unix-time-milliseconds", Type: "unix-time"}, hpexpireat)
)

func hexpire(c *command.Ctx)    { expireFields(c, c.Now, clock.MsPerSec) }
func hpexpire(c *command.Ctx)   { expireFields(c, c.Now, 1) }
func hexpireat(c *command.Ctx)  { expireFields(c, 0, clock.MsPerSec) }
func hpexpireat(c *command.Ctx) { expireFields(c, 0, 1) }

// The replies for a field.
const (
	fieldAbsent  = -2 // no such key or field
	fieldNoTTL   = -1 // HTTL, HPERSIST: there is no TTL
	fieldUnmet   = 0  // HEXPIRE: the condition is not met
	fieldChanged = 1
	fieldDeleted = 2 // HEXPIRE: the time is past
)

// condition is the option of HEXPIRE and its variants.
type condition uint8

const (
	always condition = iota
	ifNone
	ifAny
	ifGreater
	ifLess
	ifAnyAndLess // XX with LT, which only Valkey accepts
)

// conditionTokens are the conditions as effects spell them.
var conditionTokens = [...][]byte{
	always: nil, ifNone: []byte("NX"), ifAny: []byte("XX"), ifGreater: []byte("GT"), ifLess: []byte("LT"),
	ifAnyAndLess: []byte("LT"), // an effect names only the fields that have changed
}

// met reports whether the condition holds. have is the field's expiry time, 0 for none, which counts
// as infinite; want is the new expiry time.
func (cond condition) met(have, want int64) bool {
	switch cond {
	case ifNone:
		return have == 0
	case ifAny:
		return have != 0
	case ifGreater:
		return have != 0 && want > have
	case ifLess:
		return have == 0 || want < have
	case ifAnyAndLess:
		return have != 0 && want < have
	}
	return true
}

// and returns the condition that two different ones make together in Valkey; ok is false if they conflict.
func (cond condition) and(other condition) (both condition, ok bool) {
	switch [2]condition{min(cond, other), max(cond, other)} {
	case [2]condition{ifAny, ifGreater}:
		return ifGreater, true
	case [2]condition{ifAny, ifLess}, [2]condition{ifAny, ifAnyAndLess}, [2]condition{ifLess, ifAnyAndLess}:
		return ifAnyAndLess, true
	}
	return always, false
}

// expireFields is the body of HEXPIRE and its variants. Argument 2 counts units of unit
// milliseconds from base, a Unix time in milliseconds.
func expireFields(c *command.Ctx, base, unit int64) {
	e := c.Write(0)
	var h hash.Hash
	if !openHash(c, &e, &h) {
		return
	}
	expiry, ok := parseExpiry(c, 2, base, unit)
	if !ok {
		return
	}
	cond, fields, ok := parseConditionAndFields(c)
	if !ok {
		return
	}
	c.W.Array(len(fields))
	if !e.OK() {
		replyEach(c, fields, fieldAbsent)
		return
	}
	h.MakeTimed() // Redis changes the encoding even if no field gets a TTL
	if c.DeletesAtOnce(expiry) {
		deleted := deleteFields(c, &h, fields, cond, expiry)
		fieldsGone(c, e, &h, deleted)
		return
	}
	if n := setFieldsExpiry(c, &h, fields, cond, max(expiry, 1)); n > 0 {
		c.DB.ScheduleFields(c.Keys[0], e.Rec)
		changed(c, "hexpire", n)
	}
}

// parseExpiry turns argument at, which counts units of unit milliseconds from base, into an expiry time in
// Unix milliseconds; ok is false after the error reply.
func parseExpiry(c *command.Ctx, at int, base, unit int64) (expiry int64, ok bool) {
	n, ok := c.Int(at)
	if !ok {
		return 0, false
	}
	if n < 0 {
		c.Err("-ERR invalid expire time, must be >= 0")
		return 0, false
	}
	if n > hash.ExpiryMax/unit || n*unit > hash.ExpiryMax-base {
		if c.Sess.Flags&command.Internal != 0 { // COMPAT: late-fields: Valkey has accepted the time, and the write must not get lost
			return hash.ExpiryMax, true
		}
		c.Err("-ERR invalid expire time in '" + c.Spec.FullName() + "' command")
		return 0, false
	}
	return n*unit + base, true
}

// parseConditionAndFields reads the arguments after the time; ok is false after the error reply. A wrong request gets the errors of Redis 7.4.
func parseConditionAndFields(c *command.Ctx) (cond condition, fields [][]byte, ok bool) {
	if cond, fields, ok := parseInAnyOrder(c); ok {
		return cond, fields, true
	}
	at := 3
	cond = parseCondition(c, at)
	if cond != always {
		at++
	}
	fields, ok = parseFields(c, at, "-ERR Parameter `numFields` should be greater than 0")
	return cond, fields, ok
}

// parseInAnyOrder reads what Redis 8.4 accepts: the condition may follow the fields, and may be repeated. It replies nothing.
func parseInAnyOrder(c *command.Ctx) (cond condition, fields [][]byte, ok bool) {
	for i := 3; i < len(c.Args); i++ {
		if fields == nil && c.Is(i, "fields") && i+1 < len(c.Args) {
			n, ok := num.ParseInt64(c.Args[i+1])
			if !ok || n < 1 || n > int64(len(c.Args)-i-2) {
				return always, nil, false
			}
			fields = c.Args[i+2:][:n]
			i += 1 + len(fields)
			continue
		}
		next := parseCondition(c, i)
		if next == always {
			return always, nil, false
		}
		if cond != always && next != cond {
			asValkey := c.AsValkey9 || c.Sess.Propagated()
			if next, ok = cond.and(next); !ok || !asValkey {
				return always, nil, false
			}
		}
		cond = next
	}
	return cond, fields, fields != nil
}

// parseCondition reads the option that argument i may be.
func parseCondition(c *command.Ctx, i int) condition {
	switch {
	case c.Is(i, "nx"):
		return ifNone
	case c.Is(i, "xx"):
		return ifAny
	case c.Is(i, "gt"):
		return ifGreater
	case c.Is(i, "lt"):
		return ifLess
	}
	return always
}

// parseFields reads FIELDS, the number of fields and the fields, which end the
// request, from argument at on. badCount is the error of a count that is no positive
// integer; ok is false after the error reply.
func parseFields(c *command.Ctx, at int, badCount string) (fields [][]byte, ok bool) {
	if !c.Is(at, "fields") && !c.Sess.Propagated() { // HPERSIST and HGETDEL of Valkey take any word
		c.Err("-ERR Mandatory argument FIELDS is missing or not at the right position")
		return nil, false
	}
	n, ok := num.ParseInt64(c.Args[at+1])
	if !ok || n < 1 {
		c.Err(badCount)
		return nil, false
	}
	fields = c.Args[at+2:]
	if n != int64(len(fields)) {
		c.Err("-ERR The `numfields` parameter must match the number of arguments")
		return nil, false
	}
	return fields, true
}

// openFields is openHash for a command whose fields follow the key and get one reply each. It reads the fields
// and begins the array of replies; ok is false after the error reply.
func openFields(c *command.Ctx, e *keyspace.Entry, h *hash.Hash) (fields [][]byte, ok bool) {
	if !openHash(c, e, h) {
		return nil, false
	}
	if fields, ok = parseFields(c, 2, errFieldCount); ok {
		c.W.Array(len(fields))
	}
	return fields, ok
}

// replyEach sends the same reply for each field.
func replyEach(c *command.Ctx, fields [][]byte, reply int64) {
	for range fields {
		c.W.Int(reply)
	}
}

var hdelName = []byte("HDEL")

// deleteFields removes the fields whose condition holds for an expiry time that is past. It replies for
// each field, and returns how many it has removed.
func deleteFields(c *command.Ctx, h *hash.Hash, fields [][]byte, cond condition, expiry int64) (deleted int) {
	for _, f := range fields {
		have, ok := h.Expiry(f)
		switch {
		case !ok:
			c.W.Int(fieldAbsent)
		case !cond.met(have, expiry):
			c.W.Int(fieldUnmet)
		default:
			h.Delete(f)
			c.NoteField(f)
			deleted++
			c.Effect(hdelName, c.Keys[0].Bytes, f)
			c.W.Int(fieldDeleted)
		}
	}
	return deleted
}

var (
	hpexpireatName = []byte("HPEXPIREAT")
	fieldsName     = []byte("FIELDS")
)

// setFieldsExpiry gives the expiry time to the fields whose condition holds. It replies for each field,
// feeds the change, and returns how many fields it has changed.
func setFieldsExpiry(c *command.Ctx, h *hash.Hash, fields [][]byte, cond condition, expiry int64) (set int) {
	words := append(c.Words[:0], hpexpireatName, c.Keys[0].Bytes, num.AppendInt(c.Scratch[:0], expiry))
	if cond != always {
		words = append(words, conditionTokens[cond])
	}
	words = append(words, fieldsName, nil)
	head := len(words)
	for _, f := range fields {
		have, ok := h.Expiry(f)
		switch {
		case !ok:
			c.W.Int(fieldAbsent)
		case !cond.met(have, expiry):
			c.W.Int(fieldUnmet)
		default:
			h.SetExpiry(f, expiry, &c.Buf)
			c.NoteField(f)
			words = append(words, f)
			c.W.Int(fieldChanged)
		}
	}
	set = len(words) - head
	if set > 0 {
		words[head-1] = num.AppendInt(c.Scratch[32:32], int64(set))
		c.Effect(words...)
	}
	c.Words = words
	return set
}
