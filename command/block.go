package command

import (
	"math"

	"kvorum/base/clock"
	"kvorum/base/num"
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/resp"
)

// Waiter is a request that waits for keys. The engine makes it when a handler has called Ctx.Block,
// and whoever changes one of the keys serves it.
type Waiter struct {
	keyspace.Wait
	Sess       *Session // session of the request; only its loop may use it
	Copy       Session  // copy of Sess from when the request began to wait, for the goroutine that serves it
	Spec       *Spec
	Args       [][]byte // copies of the request's arguments
	Keys       []keyspace.Key
	UntilMs    int64           // Unix ms; 0: for ever
	AgainMs    int64           // Unix ms at which the handler is called again though no key has changed; 0: never. Only its loop uses it
	Unfinished Unfinished      // the memory of Session.Unfinished
	TwoKeys    [2]keyspace.Key // the memory of Keys, unless they are more
	Refused    bool            // the user has lost the right to the request while it waited
	// TimeoutReply writes the reply when the time is over; nil: the reply is a null array.
	TimeoutReply func(w *resp.Writer)
}

// NextMs returns the earlier one of UntilMs and AgainMs, 0 if there is neither.
func (w *Waiter) NextMs() int64 {
	if w.AgainMs != 0 && (w.UntilMs == 0 || w.AgainMs < w.UntilMs) {
		return w.AgainMs
	}
	return w.UntilMs
}

// blockRequest is what a handler has passed to Block.
type blockRequest struct {
	on      bool
	from    int // the request waits for Keys[from:to]
	to      int
	untilMs int64
	againMs int64
	group   []byte   // see BlockInGroup
	args    [][]byte // arguments with which the handler is called again
}

// Block ends a handler that found nothing to do: the request waits until one of Keys[from:to] has
// changed, and then the handler is called again. When the time is over (Unix ms; 0: never) the
// reply is a null array. The handler has changed nothing and replied nothing. The next call gets
// the Args that are set at this moment: a handler that has replaced the client's Args puts them
// back after Block. In transactions, and for commands that no client has sent, nothing may block:
// there Block calls instead, which replies at once, and reports false.
//
// When the handler is called again, only some of the keys may be locked: see Holds.
func (c *Ctx) Block(from, to int, untilMs int64, instead func(w *resp.Writer)) (blocks bool) {
	if !c.Serving && c.Sess.Flags&(InExec|Internal) != 0 {
		instead(c.W)
		return false
	}
	c.Retry.block = blockRequest{true, from, to, untilMs, 0, nil, c.Args}
	return true
}

// BlockAgainAt follows Block for a request that time alone may let go on: its handler is also called
// again at a Unix time in milliseconds, with all keys locked, and then names the next time.
func (c *Ctx) BlockAgainAt(ms int64) { c.Retry.block.againMs = ms }

// BlockInGroup follows Block for a request that competes with others: if it finds nothing, neither would one with the same keys and the
// same group. Those are then not tried. group is not nil, and is borrowed as long as Args.
func (c *Ctx) BlockInGroup(group []byte) { c.Retry.block.group = group }

// Holds reports whether the handler may look at key i. Only for a request that has waited some keys
// may not be locked.
func (c *Ctx) Holds(i int) bool {
	return !c.Serving || c.Held(keyspace.ShardOf(c.Keys[i].Hash))
}

// Needs is Holds for a key without which the request cannot be served. If it returns false the
// handler calls Block, and is soon called again with this key locked, too.
func (c *Ctx) Needs(i int) bool {
	held := c.Holds(i)
	c.Retry.missed = c.Retry.missed || !held
	return held
}

// lost is called when a key is about to expire or to be evicted. If clients wait for the key they
// are served later: the engine does not look for waiting clients after every command.
func (c *Ctx) lost(db *keyspace.DB, k keyspace.Key) {
	if c.ServeLater != nil && c.KS.Waits() && db.Awaited(k) {
		c.ServeLater(db, k)
	}
}

// FirstOf finds the first existing key of the row, for a request that takes elements out of a value
// of type t. It returns -1 when no key exists; ok is false after the error reply for a value of
// another type.
//
// COMPAT: waits-type: for a request that has waited, keys of another type count as absent.
func (c *Ctx) FirstOf(t object.Type) (i int, e keyspace.Entry, ok bool) {
	for i := range c.Keys {
		if !c.Holds(i) {
			continue
		}
		if e = c.Write(i); !e.OK() {
			continue
		}
		if e.Type() == t {
			return i, e, true
		}
		if !c.Serving {
			c.WrongType()
			return 0, e, false
		}
	}
	return -1, keyspace.Entry{}, true
}

// FirstOrBlock is FirstOf for commands that wait if no key exists: the request then blocks on all its
// keys. Argument timeoutAt is the timeout. ok is false if the request waits or has its error reply.
func (c *Ctx) FirstOrBlock(t object.Type, timeoutAt int) (k keyspace.Key, e keyspace.Entry, ok bool) {
	untilMs, ok := c.Timeout(timeoutAt)
	if !ok {
		return k, e, false
	}
	i, e, ok := c.FirstOf(t)
	if !ok {
		return k, e, false
	}
	if i < 0 {
		c.Block(0, len(c.Keys), untilMs, NullArray)
		return k, e, false
	}
	return c.Keys[i], e, true
}

// Error texts of timeouts.
const (
	errTimeoutFloat    = "-ERR timeout is not a float or out of range"
	errTimeoutNegative = "-ERR timeout is negative"
	errTimeoutRange    = "-ERR timeout is out of range"
)

// Timeout reads argument i, a number of seconds with a fraction, and returns the Unix time in
// milliseconds at which they are over, 0 for never; ok is false after the error reply.
func (c *Ctx) Timeout(i int) (untilMs int64, ok bool) {
	arg := c.Args[i]
	sec, ok := num.ParseFloatLoose(arg)
	ok = ok && len(arg) > 0 && arg[0] > ' '
	// One nanosecond less, so that a rounding error of the float does not add a millisecond.
	ms := math.Ceil(sec*clock.MsPerSec - math.Copysign(1e-6, sec))
	if math.Signbit(sec) {
		ms = min(ms, 0)
	} else if ms == 0 {
		if _, fits := num.ParseFloat(arg); sec > 0 || !fits { // only 0 itself waits for ever
			ms = 1
		}
	}
	switch {
	case !ok:
		c.Err(errTimeoutFloat)
	case ms >= math.MaxInt64:
		c.Err(errTimeoutRange)
	case ms < 0:
		c.Err(errTimeoutNegative)
	case int64(ms) > math.MaxInt64-c.Now:
		c.Err(errTimeoutRange)
	case ms == 0:
		return 0, true
	default:
		return c.Now + int64(ms), true
	}
	return 0, false
}

// Null replies null: to be passed to Block as instead.
func Null(w *resp.Writer) { w.Null() }

// NullArray replies a null array: to be passed to Block as instead.
func NullArray(w *resp.Writer) { w.NullArray() }
