package hashcmd

import (
	"math"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
)

// ttlChange says what HGETEX or HSETEX does to the TTL of its fields.
type ttlChange uint8

const (
	ttlDefault ttlChange = iota // no option was given: HGETEX keeps the TTL, HSETEX removes it
	ttlSet
	ttlRemove // PERSIST
	ttlKeep   // KEEPTTL
)

// fieldCondition is a condition of HSETEX on its fields or on its key, or none.
type fieldCondition uint8

const (
	noCondition fieldCondition = iota
	noneExists                 // FNX, NX
	allExist                   // FXX, XX
)

// fieldOptions are the arguments of HGETEX and HSETEX behind the key, in any order.
type fieldOptions struct {
	setting bool // the command is HSETEX: fields come with values

	ttl       ttlChange
	expiry    int64 // new expiry time in Unix milliseconds, if ttl is ttlSet
	condition fieldCondition
	onKey     fieldCondition
	list      [][]byte // fields; in HSETEX fields and values in turns
}

// parse reads the options; ok is false after the error reply.
func (o *fieldOptions) parse(c *command.Ctx) (ok bool) {
	for i := 2; i < len(c.Args); i++ {
		switch {
		case c.Is(i, "fields"):
			i, ok = o.parseList(c, i)
		case c.Is(i, "ex"):
			i, ok = o.parseTTL(c, i, c.Now, clock.MsPerSec)
		case c.Is(i, "px"):
			i, ok = o.parseTTL(c, i, c.Now, 1)
		case c.Is(i, "exat"):
			i, ok = o.parseTTL(c, i, 0, clock.MsPerSec)
		case c.Is(i, "pxat"):
			i, ok = o.parseTTL(c, i, 0, 1)
		case c.Is(i, "persist") && !o.setting:
			ok = o.changeTTL(c, ttlRemove)
		case c.Is(i, "keepttl") && o.setting:
			ok = o.changeTTL(c, ttlKeep)
		case c.Is(i, "fnx") && o.setting:
			ok = o.require(c, noneExists)
		case c.Is(i, "fxx") && o.setting:
			ok = o.require(c, allExist)
		case c.Is(i, "nx") && o.setting:
			ok = o.requireOfKey(c, noneExists)
		case c.Is(i, "xx") && o.setting:
			ok = o.requireOfKey(c, allExist)
		default:
			c.Err("-ERR unknown argument: " + command.Text(c.Args[i]))
			return false
		}
		if !ok {
			return false
		}
	}
	if o.list == nil {
		c.Err("-ERR missing FIELDS argument")
		return false
	}
	return true
}

// parseList reads the number of fields and the fields behind the word FIELDS at argument i. last is
// the last argument of the list.
func (o *fieldOptions) parseList(c *command.Ctx, i int) (last int, ok bool) {
	if o.list != nil {
		c.Err("-ERR FIELDS keyword specified multiple times")
		return i, false
	}
	from := i + 2
	if from > len(c.Args) {
		c.Err(c.Spec.ErrArity())
		return i, false
	}
	n, ok := num.ParseInt64(c.Args[i+1])
	if !ok || n < 1 || n > math.MaxInt32 {
		c.Err("-ERR invalid number of fields")
		return i, false
	}
	words := int(n)
	if o.setting {
		words *= 2
	}
	if words > len(c.Args)-from {
		c.Err("-ERR wrong number of arguments")
		return i, false
	}
	o.list = c.Args[from : from+words]
	return from + words - 1, true
}

// parseTTL reads the time behind the option at argument i, which counts units of unit milliseconds
// from base.
func (o *fieldOptions) parseTTL(c *command.Ctx, i int, base, unit int64) (last int, ok bool) {
	if !o.changeTTL(c, ttlSet) {
		return i, false
	}
	if i+1 == len(c.Args) {
		c.Err("-ERR missing expire time")
		return i, false
	}
	o.expiry, ok = parseExpiry(c, i+1, base, unit)
	return i + 1, ok
}

// changeTTL notes what an option says about the TTL; ok is false after the error reply if another
// option has said something already.
func (o *fieldOptions) changeTTL(c *command.Ctx, change ttlChange) (ok bool) {
	if o.ttl != ttlDefault && !c.Sess.Propagated() { // Valkey accepts a repeated option, and the last one counts
		last := "PERSIST"
		if o.setting {
			last = "KEEPTTL"
		}
		c.Err("-ERR Only one of EX, PX, EXAT, PXAT or " + last + " arguments can be specified")
		return false
	}
	o.ttl = change
	return true
}

// require notes the condition; ok is false after the error reply if there was one before.
func (o *fieldOptions) require(c *command.Ctx, condition fieldCondition) (ok bool) {
	if o.condition != noCondition {
		c.Err("-ERR Only one of FXX or FNX arguments can be specified")
		return false
	}
	o.condition = condition
	return true
}

// requireOfKey notes NX or XX, which only Valkey has; ok is false after the error reply if the other one was given before.
func (o *fieldOptions) requireOfKey(c *command.Ctx, condition fieldCondition) (ok bool) {
	if o.onKey != noCondition && o.onKey != condition {
		c.Err(command.ErrSyntax)
		return false
	}
	o.onKey = condition
	return true
}
