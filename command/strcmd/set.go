package strcmd

import (
	"math"

	"kvorum/base/ascii"
	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
)

var setSpec = &command.Spec{
	Name: "set", Since: "1.0.0", Group: "string", Complexity: "O(1)",
	Summary: "Stores a string under a key, whatever the key held before, optionally with conditions and a TTL.",
	Arity:   -3, Flags: command.Write | command.DenyOOM, Categories: command.CatString,
	History: []command.Change{
		{Since: "2.6.12", Text: "Added the `EX`, `PX`, `NX` and `XX` options."},
		{Since: "6.0.0", Text: "Added the `KEEPTTL` option."},
		{Since: "6.2.0", Text: "Added the `GET`, `EXAT` and `PXAT` option."},
		{Since: "7.0.0", Text: "Allowed the `NX` and `GET` options to be used together."},
		{Since: "8.4.0", Text: "Added 'IFEQ', 'IFNE', 'IFDEQ', 'IFDNE' options."},
	},
	Keys: []command.KeySpec{{
		Flags: command.RW | command.Access | command.Update | command.VariableFlags, Index: 1, Step: 1,
		Notes: "RW and ACCESS due to the optional `GET` argument",
	}},
	Args: []command.Arg{
		argKey,
		argValue,
		{Name: "condition", Type: "oneof", Since: "2.6.12", Optional: true, Args: append([]command.Arg{
			{Name: "nx", Type: "pure-token", Token: "NX"},
			{Name: "xx", Type: "pure-token", Token: "XX"},
		}, matchArgs("8.4.0")...)},
		{Name: "get", Type: "pure-token", Token: "GET", Since: "6.2.0", Optional: true},
		{Name: "expiration", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "seconds", Type: "integer", Token: "EX", Since: "2.6.12"},
			{Name: "milliseconds", Type: "integer", Token: "PX", Since: "2.6.12"},
			{Name: "unix-time-seconds", Type: "unix-time", Token: "EXAT", Since: "6.2.0"},
			{Name: "unix-time-milliseconds", Type: "unix-time", Token: "PXAT", Since: "6.2.0"},
			{Name: "keepttl", Type: "pure-token", Token: "KEEPTTL", Since: "6.0.0"},
		}},
	},
	VaryFlags: setKeyFlags,
	Handler:   set,
}

// setKeyFlags says what a SET does with its key: with the option GET it also reads the key, and with
// IFEQ and the like its result depends on the old value.
func setKeyFlags(args [][]byte, refs []command.KeyRef) {
	flags := command.OW | command.Update
	for _, arg := range args[3:] {
		switch {
		case ascii.EqualFold(arg, "get"):
			flags = command.RW | command.Access | command.Update
		case matchNamed(arg) != noMatch:
			flags = flags&^command.OW | command.RW
		}
	}
	for i := range refs {
		refs[i].Flags = flags
	}
}

// setFlags are the options of SET and GETEX.
type setFlags uint8

const (
	setNX setFlags = 1 << iota
	setXX
	setGet
	setKeepTTL
	setPersist
	setExpire // an expiry time was given, in any form
	setMatch  // IFEQ, IFNE, IFDEQ or IFDNE was given
)

// timeUnit is the form in which an expiry time is given: the option's name.
type timeUnit uint8

const (
	unitNone timeUnit = iota
	unitEX
	unitPX
	unitEXAT
	unitPXAT
)

func (u timeUnit) seconds() bool { return u == unitEX || u == unitEXAT }

func (u timeUnit) absolute() bool { return u >= unitEXAT }

// setOptions holds the options of a SET or GETEX.
type setOptions struct {
	flags setFlags
	unit  timeUnit
	at    int // number of the argument with the expiry time
	match match
	want  []byte // what the old value is compared with, if match is set
}

// parse reads the options from argument from on. allowed are the options that the command has. ok
// is false after the error reply. If an option is repeated, the last expiry time counts; options that
// contradict each other are an error.
func (o *setOptions) parse(c *command.Ctx, from int, allowed setFlags) (ok bool) {
	const ttl = setKeepTTL | setPersist | setExpire
	for i := from; i < len(c.Args); i++ {
		flag := setFlags(0)
		switch {
		case c.Is(i, "nx") && o.mayRequire(c, setXX):
			flag = setNX
		case c.Is(i, "xx") && o.mayRequire(c, setNX):
			flag = setXX
		case c.Is(i, "get"):
			flag = setGet
		case c.Is(i, "keepttl") && o.flags&(ttl&^setKeepTTL) == 0:
			flag = setKeepTTL
		case c.Is(i, "persist") && o.flags&(ttl&^setPersist) == 0:
			flag = setPersist
		case i+1 < len(c.Args) && o.flags&(ttl&^setExpire) == 0 && o.timeOption(c, i):
			flag = setExpire
			i++
			o.at = i
		case i+1 < len(c.Args) && o.flags&(setNX|setXX) == 0 && o.matchOption(c.Args[i]):
			flag = setMatch
			i++
			o.want = c.Args[i]
		}
		if flag&allowed == 0 {
			c.Err(command.ErrSyntax)
			return false
		}
		o.flags |= flag
	}
	return true
}

// mayRequire reports whether NX or XX may follow the options so far; opposite is the other of the two.
// Redis 8 accepts and propagates them after IFEQ and the like.
func (o *setOptions) mayRequire(c *command.Ctx, opposite setFlags) bool {
	return o.flags&opposite == 0 && (o.flags&setMatch == 0 || c.Sess.Propagated())
}

// matchOption recognises IFEQ and the like, unless another one of them was given before.
func (o *setOptions) matchOption(word []byte) bool {
	m := matchNamed(word)
	if m == noMatch || o.match != noMatch && o.match != m {
		return false
	}
	o.match = m
	return true
}

// timeOption recognises EX, PX, EXAT and PXAT, unless another one of them was given before.
func (o *setOptions) timeOption(c *command.Ctx, i int) bool {
	u := unitNone
	switch {
	case c.Is(i, "ex"):
		u = unitEX
	case c.Is(i, "px"):
		u = unitPX
	case c.Is(i, "exat"):
		u = unitEXAT
	case c.Is(i, "pxat"):
		u = unitPXAT
	}
	// If MSETEX repeats EX, Redis and Valkey propagate only the last one as PXAT.
	conflicts := o.unit != unitNone && o.unit != u && !c.Sess.Propagated()
	if u == unitNone || conflicts {
		return false
	}
	o.unit = u
	return true
}

// expiry returns the expiry time in Unix milliseconds; ok is false after the error
// reply.
func (o *setOptions) expiry(c *command.Ctx) (expiry int64, ok bool) {
	expiry, ok = c.Int(o.at)
	if !ok {
		return 0, false
	}
	invalid := expiry <= 0
	if o.unit.seconds() {
		invalid = invalid || expiry > math.MaxInt64/clock.MsPerSec
		expiry *= clock.MsPerSec
	}
	if !o.unit.absolute() {
		invalid = invalid || expiry > math.MaxInt64-c.Now
		expiry += c.Now
	}
	if invalid {
		c.Err("-ERR invalid expire time in '" + c.Spec.FullName() + "' command")
		return 0, false
	}
	return expiry, true
}

// ttl returns the TTL of what is stored with these options; ok is false after the error reply.
func (o *setOptions) ttl(c *command.Ctx) (ttl keyspace.TTL, ok bool) {
	switch {
	case o.flags&setExpire != 0:
		expiry, ok := o.expiry(c)
		return keyspace.TTL(expiry), ok
	case o.flags&setKeepTTL != 0:
		return keyspace.KeepTTL, true
	}
	return keyspace.NoTTL, true
}

func set(c *command.Ctx) {
	var o setOptions
	if !o.parse(c, 3, setNX|setXX|setMatch|setGet|setKeepTTL|setExpire) {
		return
	}
	result := store(c, c.Args[2], &o)
	if o.flags&setGet != 0 {
		return // the reply was the old value
	}
	switch result {
	case setDone:
		c.W.OK()
	case setUnmet:
		c.W.Null()
	}
}

// setResult says how store has ended.
type setResult uint8

const (
	setFailed setResult = iota // the error reply was sent
	setUnmet                   // a condition such as NX did not hold
	setDone
)

// store is the body of SET, SETEX, PSETEX and SETNX. It replies errors and, with the option GET,
// the old value; other replies are left to the caller.
func store(c *command.Ctx, value []byte, o *setOptions) setResult {
	ttl, ok := o.ttl(c)
	if !ok {
		return setFailed
	}
	var e keyspace.Entry
	switch {
	case o.flags&setGet != 0:
		e = readWrite(c)
	case o.flags&setMatch != 0:
		e = c.Write(0)
	default:
		e = c.WriteKey(0)
	}
	if o.flags&(setGet|setMatch) != 0 && !isString(c, e) {
		return setFailed
	}
	met, ok := o.met(c, e)
	if !ok {
		return setFailed
	}
	if o.flags&setGet != 0 {
		replyString(c, e)
	}
	if !met {
		return setUnmet
	}
	if c.AsRedis8 && o.flags&setExpire != 0 && c.DeletesAtOnce(int64(ttl)) {
		if e.OK() {
			c.Remove(c.Keys[0], e)
			c.Dirty++
			c.Effect(command.Removal(c.LazyExpire), c.Keys[0].Bytes)
		}
		return setDone
	}
	was := command.FormerOf(e)
	c.DB.SetString(c.Keys[0], e, value, ttl, c.Access)
	replaced(c, was)
	if o.flags&setExpire != 0 {
		c.Notify(command.NotifyGeneric, "expire", c.Keys[0].Bytes)
	}
	if o.flags&(setExpire|setGet|setMatch) != 0 && c.Feed != nil {
		o.effect(c, value, int64(ttl))
	}
	return setDone
}

// met reports whether the conditions, if there are any, hold for the entry of the key; ok is false after the
// error reply.
func (o *setOptions) met(c *command.Ctx, e keyspace.Entry) (met, ok bool) {
	switch {
	case o.flags&setNX != 0 && e.OK() || o.flags&setXX != 0 && !e.OK():
		return false, true
	case o.flags&setMatch != 0:
		return o.match.met(c, e, o.want)
	}
	return true, true
}

// effect feeds a SET with an absolute expiry time in place of any other form, and without GET. NX and
// XX may stay: they held here, and will hold where the effect is replayed. IFEQ and the like are left
// out, since older servers do not know them.
func (o *setOptions) effect(c *command.Ctx, value []byte, expiry int64) {
	switch {
	case o.unit == unitPXAT && o.match == noMatch:
	case o.unit != unitNone:
		c.Effect(setName, c.Args[1], value, pxatName, num.AppendInt(c.Scratch[:0], expiry))
	case o.match != noMatch && o.flags&setKeepTTL != 0:
		c.Effect(setName, c.Args[1], value, keepttlName)
	case o.match != noMatch:
		c.Effect(setName, c.Args[1], value)
	default:
		kept := make([][]byte, 0, 8)
		for i, arg := range c.Args {
			if i < 3 || !c.Is(i, "get") {
				kept = append(kept, arg)
			}
		}
		c.Effect(kept...)
	}
}
