package strcmd

import (
	"math"

	"kvorum/base/num"
	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/object"
)

// COMPAT: newer-commands: arguments and reply are those of Redis, which client libraries send and read.
var increxSpec = &command.Spec{
	Name: "increx", Since: "8.8.0", Group: "string", Complexity: "O(1)",
	Summary: "Adds to the number stored under a key, within bounds, and sets the key's TTL.",
	Arity:   -2, Flags: command.Write | command.DenyOOM | command.Fast, Categories: command.CatString,
	Keys: keyUpdate,
	Args: []command.Arg{
		argKey,
		{Name: "increment", Type: "oneof", Optional: true, Args: []command.Arg{
			{Name: "float", Type: "double", Token: "BYFLOAT"},
			{Name: "integer", Type: "integer", Token: "BYINT"},
		}},
		{Name: "saturate", Type: "pure-token", Token: "SATURATE", Optional: true,
			Summary: "Makes a sum beyond a bound the bound; without this option such a sum changes nothing."},
		{Name: "lowerbound", Type: "string", Token: "LBOUND", Optional: true, Summary: "An integer, or with BYFLOAT a fraction."},
		{Name: "upperbound", Type: "string", Token: "UBOUND", Optional: true, Summary: "An integer, or with BYFLOAT a fraction."},
		command.ExpirationArg("persist"),
		{Name: "enx", Type: "pure-token", Token: "ENX", Optional: true, Summary: "A key that has a time to live keeps it."},
	},
	Handler: increx,
}

// increxOptions are the options of INCREX.
type increxOptions struct {
	time     setOptions // EX and the like
	persist  bool
	onlyNew  bool // ENX: a key that has a TTL keeps it
	saturate bool // a sum beyond a bound becomes the bound; otherwise nothing changes
	low      []byte
	high     []byte
	ints     sumRange[int64]
	floats   sumRange[num.LongDouble]

	given   bool // BYINT or BYFLOAT was given
	byFloat bool
	expiry  int64 // new expiry time in Unix milliseconds, 0 for none
}

// sumRange is an increment, and the least and the greatest sum.
type sumRange[T any] struct{ by, low, high T }

func increx(c *command.Ctx) {
	var o increxOptions
	if !o.parse(c) || !o.parseBounds(c) || !o.parseExpiry(c) {
		return
	}
	e := c.Write(0)
	if !isString(c, e) {
		return
	}
	if o.byFloat {
		o.addFloat(c, e)
	} else {
		o.addInt(c, e)
	}
}

// parse reads the options but for the numbers of LBOUND and UBOUND, whose form depends on BYFLOAT; ok is
// false after the error reply.
func (o *increxOptions) parse(c *command.Ctx) (ok bool) {
	o.ints.by = 1
	for i := 2; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		ttl := o.persist || o.time.unit != unitNone
		switch {
		case more && !o.given && c.Is(i, "byint"):
			i++
			o.given = true
			if o.ints.by, ok = num.ParseInt64(c.Args[i]); !ok {
				c.Err("-ERR Increment is not an integer or out of range")
				return false
			}
		case more && !o.given && c.Is(i, "byfloat"):
			i++
			o.given, o.byFloat = true, true
			if !o.parseFloat(c, c.Args[i]) {
				return false
			}
		case more && o.low == nil && c.Is(i, "lbound"):
			i++
			o.low = c.Args[i]
		case more && o.high == nil && c.Is(i, "ubound"):
			i++
			o.high = c.Args[i]
		case !o.saturate && c.Is(i, "saturate"):
			o.saturate = true
		case !o.onlyNew && !o.persist && c.Is(i, "enx"):
			o.onlyNew = true
		case !o.onlyNew && !ttl && c.Is(i, "persist"):
			o.persist = true
		case more && !ttl && o.time.timeOption(c, i):
			i++
			o.time.at = i
		default:
			c.Err(command.ErrSyntax)
			return false
		}
	}
	return true
}

func (o *increxOptions) parseFloat(c *command.Ctx, text []byte) (ok bool) {
	if o.floats.by, ok = num.ParseLongDouble(text); !ok {
		c.Err("-ERR Increment is not a valid float")
		return false
	}
	if !o.floats.by.IsFinite() {
		c.Err("-ERR BYFLOAT increment cannot be Infinity")
		return false
	}
	return true
}

const errBoundsCross = "-ERR LBOUND can't be greater than UBOUND"

// parseBounds reads the numbers of LBOUND and UBOUND; ok is false after the error reply.
func (o *increxOptions) parseBounds(c *command.Ctx) (ok bool) {
	if o.byFloat {
		largest := num.LargestLongDouble()
		o.floats.low, o.floats.high = num.LongDouble{}.Sub(largest), largest
		if !bound(c, o.low, &o.floats.low, num.ParseLongDouble, "-ERR LBOUND is not a valid float") ||
			!bound(c, o.high, &o.floats.high, num.ParseLongDouble, "-ERR UBOUND is not a valid float") {
			return false
		}
		if o.floats.high.Less(o.floats.low) {
			c.Err(errBoundsCross)
			return false
		}
		return true
	}
	o.ints.low, o.ints.high = math.MinInt64, math.MaxInt64
	if !bound(c, o.low, &o.ints.low, num.ParseInt64, "-ERR LBOUND is not an integer or out of range") ||
		!bound(c, o.high, &o.ints.high, num.ParseInt64, "-ERR UBOUND is not an integer or out of range") {
		return false
	}
	if o.ints.high < o.ints.low {
		c.Err(errBoundsCross)
		return false
	}
	return true
}

// bound reads one bound into to, if it was given; ok is false after the error reply errBad.
func bound[T any](c *command.Ctx, text []byte, to *T, parse func([]byte) (T, bool), errBad string) (ok bool) {
	if text == nil {
		return true
	}
	n, ok := parse(text)
	if !ok {
		c.Err(errBad)
		return false
	}
	*to = n
	return true
}

func (o *increxOptions) parseExpiry(c *command.Ctx) (ok bool) {
	if o.time.unit == unitNone {
		if o.onlyNew {
			c.Err("-ERR ENX flag requires an expiration")
		}
		return !o.onlyNew
	}
	o.expiry, ok = o.time.expiry(c)
	return ok
}

// addInt adds the increment to the integer of the entry, if the sum is allowed, and replies the new value
// and what was added.
func (o *increxOptions) addInt(c *command.Ctx, e keyspace.Entry) {
	old := int64(0)
	if e.OK() {
		var ok bool
		if old, ok = object.StringInt(e.Rec); !ok {
			c.Err(command.ErrNotInt)
			return
		}
	}
	r := &o.ints
	allowed := o.saturate
	sum := old + r.by
	tooLow := r.by < 0 && old < math.MinInt64-r.by
	tooHigh := r.by > 0 && old > math.MaxInt64-r.by
	switch {
	case tooHigh || !tooLow && sum > r.high:
		sum = r.high
	case tooLow || sum < r.low:
		sum = r.low
	default:
		allowed = true
	}
	if !allowed {
		c.W.Array(2)
		c.W.Int(old)
		c.W.Int(0)
		return
	}
	added := sum - old
	if (sum >= old) != (added >= 0) {
		c.Err("-ERR applied increment would overflow")
		return
	}
	c.W.Array(2)
	c.W.Int(sum)
	c.W.Int(added)
	o.store(c, e, num.AppendInt(c.Buf[:0], sum), "incrby")
}

// addFloat is addInt for BYFLOAT.
func (o *increxOptions) addFloat(c *command.Ctx, e keyspace.Entry) {
	var old num.LongDouble
	if e.OK() {
		var ok bool
		if old, ok = num.ParseLongDouble(c.StringOf(e)); !ok {
			c.Err(command.ErrNotFloat)
			return
		}
	}
	if !old.IsFinite() {
		c.Err("-ERR value cannot be Infinity")
		return
	}
	r := &o.floats
	allowed := o.saturate
	sum := old.Add(r.by)
	switch {
	case r.high.Less(sum):
		sum = r.high
	case sum.Less(r.low):
		sum = r.low
	default:
		allowed = true
	}
	if !allowed {
		c.W.Array(2)
		c.W.DoubleText(old.AppendHuman(c.Buf[:0]))
		c.W.DoubleText(zeroText)
		return
	}
	added := sum.Sub(old)
	if !added.IsFinite() {
		c.Err("-ERR applied increment would be Infinity")
		return
	}
	c.W.Array(2)
	c.Buf = sum.AppendHuman(c.Buf[:0])
	c.W.DoubleText(c.Buf)
	c.W.DoubleText(added.AppendHuman(c.Buf2[:0]))
	o.store(c, e, c.Buf, "incrbyfloat")
}

// store stores the sum, given as text, and changes the TTL as the options say. It feeds a SET of the sum,
// so that rounding happens only once.
func (o *increxOptions) store(c *command.Ctx, e keyspace.Entry, sum []byte, event string) {
	k := c.Keys[0]
	ttl := keyspace.KeepTTL
	hadTTL := e.OK() && e.Expiry() >= 0
	switch {
	case o.persist:
		ttl = keyspace.NoTTL
	case o.expiry != 0 && !(o.onlyNew && hadTTL):
		ttl = keyspace.TTL(o.expiry)
	}
	if ttl >= 0 && c.DeletesAtOnce(o.expiry) {
		if e.OK() {
			c.Remove(k, e)
			c.Dirty++
			c.Effect(command.Removal(c.LazyExpire), k.Bytes)
		}
		return
	}
	existed := e.OK()
	if o.byFloat {
		c.DB.SetText(k, e, sum, ttl, c.Access)
	} else {
		c.DB.SetString(k, e, sum, ttl, c.Access)
	}
	written(c, existed, event)
	switch {
	case o.persist:
		if hadTTL {
			c.Notify(command.NotifyGeneric, "persist", k.Bytes)
		}
		c.Effect(setName, k.Bytes, sum)
	case ttl == keyspace.KeepTTL:
		c.Effect(setName, k.Bytes, sum, keepttlName)
	default:
		c.Notify(command.NotifyGeneric, "expire", k.Bytes)
		c.Effect(setName, k.Bytes, sum, pxatName, num.AppendInt(c.Scratch[:0], o.expiry))
	}
}
