package command

import (
	"math"
	"slices"

	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/resp"
)

// Long commands. A handler that is about to walk over many elements calls Long before it changes or
// replies anything. If the walk would keep others waiting, the handler returns, and is called again
// off the loop, with all its keys pinned (keyspace.Pins). There it calls Step between two
// elements, and Step lets other commands run, also on the same shards, but none that writes to the
// pinned keys. So what the handler has looked up stays valid, and its reply is the state of one
// moment.
//
//	n := h.Len()
//	if c.Long(n) {
//		return
//	}
//	for it.Start(&h); it.Next() && c.Step(); {
//		c.W.Bulk(it.Field())
//	}
//
// A command that only reads may also find on its way that its reply gets long, because elements are large. Then Step returns
// false on the loop, and the handler is called again off the loop, from where the reply leaves in parts.
//
// A handler that has begun to change the data no longer calls Step. A handler that changes a value
// in place first reads the value and prepares what it can, in steps, and looks the key up again
// before the change: FindAgain, FindAfterWalks.

const (
	// LongSteps is the number of elements from which on a command leaves its loop: some hundred
	// microseconds of work. Tests set another number in Ctx.LongFrom.
	LongSteps = 4096
	// stepsPerCheck is the number of steps between two checks of the clock.
	stepsPerCheck = 64
	// bytesPerStep is the number of bytes that are copied in one step.
	bytesPerStep = 4 << 10
	// BytesPerElement is how many bytes are copied in the time in which one element of a collection is replied: a reply of
	// LongSteps times as many bytes, 8 MB, leaves the loop.
	BytesPerElement = 2 << 10
)

// long is the part of a Ctx that long commands need.
type long struct {
	steps        uint                 // steps made so far
	left         bool                 // the running handler leaves the loop
	leave        func(Near) bool      // has the running command called again off the loop, and reports whether it does; nil off the loop
	yield        func() bool          // lets others run if it is time, and reports whether to go on; nil on a loop
	pause        func()               // Step without a result: see Pause
	yieldToWalks func(rec mem.Handle) // lets others run, and lets the walks of snapshots go on, which have to read a record
	callRemote   func(func()) bool    // lets others run while it calls a function; nil on a loop
	send         func(whole int)      // sends the reply so far: see Large; nil on a loop
}

// OnLoop makes the context one of an event loop. leave has the running command called again off the
// loop, or by the Near that it is given, and reports whether it does.
func (c *Ctx) OnLoop(leave func(Near) bool) { c.long = long{leave: leave} }

// OffLoop makes the context one for long commands. yield lets others run if it is time, and reports
// whether to go on; yieldToWalks lets others run, and lets the walks of snapshots go on; callRemote
// lets others run while it calls a function. send sends the reply so far, of whole bytes in the end, and
// waits for the client, if that is possible.
func (c *Ctx) OffLoop(yield func() bool, yieldToWalks func(rec mem.Handle), callRemote func(func()) bool, send func(whole int)) {
	c.long = long{yield: yield, yieldToWalks: yieldToWalks, callRemote: callRemote, send: send, pause: func() { c.Step() }}
}

// Waits is what a command passes to Long when it is about to wait for another server: more than any
// number of elements.
const Waits = math.MaxInt

// CallRemote calls fn, which may wait for other machines, and touches no data. The command holds no
// lock meanwhile. Only commands that run exclusively, such as FLUSHALL, may change its keys: unchanged is false if one has. A
// command of a transaction cannot leave its loop: there others wait until fn returns.
func (c *Ctx) CallRemote(fn func()) (unchanged bool) {
	if c.long.callRemote == nil {
		fn()
		return true
	}
	return c.long.callRemote(fn)
}

// LeftLoop reports whether the command runs off its loop, so that others run between its steps.
func (c *Ctx) LeftLoop() bool { return c.long.yield != nil }

// FindAgain returns the entry of a key after steps, when the value is about to be changed. The key
// exists, but its place in the table may have changed, and the walk of a snapshot may have begun
// that has still to take the key.
func (c *Ctx) FindAgain(k keyspace.Key) keyspace.Entry {
	e := c.Expand(c.DB.Find(k))
	c.DB.Preserve(k, e)
	return e
}

// FindAfterWalks is FindAgain for a command that exchanges parts of a value that was not packed: it
// waits until no walk has to read the parts. Only a command that has left its loop calls it.
func (c *Ctx) FindAfterWalks(k keyspace.Key) keyspace.Entry {
	for {
		e := c.FindAgain(k)
		if cut := object.CutOf(e.Rec); !cut.On() {
			return e
		}
		c.long.yieldToWalks(e.Rec)
	}
}

// Long reports whether the command, which is about to look at n elements, leaves the loop. The
// handler then returns at once, and is called again; what it has written of its reply is dropped. A command
// that may block stays: later it might find its elements gone, and would have to block.
func (c *Ctx) Long(n int) bool { return n >= c.LongFrom && !c.Spec.MayBlock && c.takeLeave() }

// LongNow is Long for a request that does not block, of a command that may.
func (c *Ctx) LongNow(n int) bool { return n >= c.LongFrom && c.takeLeave() }

// Leaving reports whether the command is about to leave the loop, because Long has returned true.
func (c *Ctx) Leaving() bool { return c.Sess.Task != nil }

// LongNear is Long for a command that is about to wait for near alone, and for nothing else that takes long. It is
// called again as near says. If it stays, near is as it was before.
func LongNear(c *Ctx, near Near) bool {
	if !c.leaveForbidden() && c.long.leave(near) {
		return true
	}
	near.Keep(near.DB())
	return false
}

// NearOf returns what the command has passed to LongNear, when it is called again; else nil.
func NearOf(c *Ctx) Near {
	if u := c.Sess.Unfinished; u != nil && c.LeftLoop() {
		return u.Near
	}
	return nil
}

func (c *Ctx) takeLeave() bool {
	c.long.left = c.long.left || !c.leaveForbidden() && c.long.leave(nil)
	return c.long.left
}

// HasLeft reports, once, whether the handler that has just returned is called again off the loop. What it has written
// is not the reply.
func (c *Ctx) HasLeft() bool {
	left := c.long.left
	c.long.left = false
	return left
}

// leaveForbidden reports whether the command stays where it is: it is off the loop already, or
// others depend on its immediate end, such as the script that calls it.
func (c *Ctx) leaveForbidden() bool {
	return c.long.leave == nil || c.Serving || c.Sess.Flags&InScript != 0 || c.Sess.Flags&(Internal|MasterLink) == Internal
}

// Step is called between two elements of a walk, and may let others run. It reports whether to go
// on: false when nobody waits for the reply any more, or when the command is called again off the loop.
func (c *Ctx) Step() bool {
	c.long.steps++
	return c.long.steps%stepsPerCheck != 0 || c.yield()
}

// aheadBytes is how much of a large value is sent, and in memory twice, at a time.
const aheadBytes = 1 << 20

// Large replies s, a string whose key is pinned, as a bulk string of a reply of whole bytes. The
// client is sent the reply in parts while the command runs. Only a command that has left its loop calls it.
func (c *Ctx) Large(s []byte, whole int) {
	c.W.BulkHead(len(s))
	for part := range slices.Chunk(s, aheadBytes) {
		c.Raw(part)
		if len(part) == aheadBytes {
			c.long.send(whole)
		}
	}
	c.W.RawString("\r\n")
}

// Raw appends bytes to the reply, in steps if they are many.
func (c *Ctx) Raw(b []byte) {
	for part := range slices.Chunk(b, bytesPerStep) {
		c.W.Raw(part)
		if !c.Step() {
			return
		}
	}
}

// Pause returns Step for walks of other packages, which take a function without a result. They
// cannot be ended early: they belong to commands that write.
func (c *Ctx) Pause() func() {
	if c.long.pause == nil {
		return noPause
	}
	return c.long.pause
}

func noPause() {}

// Stride returns how many of n elements a walk may look at together, and counts them as steps; 0
// when Step would return false. The clock is looked at as often as with Step.
func (c *Ctx) Stride(n int) int {
	n = min(n, stepsPerCheck-int(c.long.steps%stepsPerCheck))
	c.long.steps += uint(n)
	if c.long.steps%stepsPerCheck == 0 && !c.yield() {
		return 0
	}
	return n
}

// ownPins reports whether the command itself has pinned its keys and may remove them.
func (c *Ctx) ownPins() bool { return c.long.yield != nil && c.Spec.Flags&Write != 0 }

func (c *Ctx) yield() bool {
	if c.long.yield != nil {
		return c.long.yield()
	}
	onlyReads := c.Spec.Flags&ReadOnly != 0 && c.Spec.Mode == LocksKeys && !c.Spec.MayBlock
	return c.W.Size() < c.LongFrom*BytesPerElement || !onlyReads || !c.takeLeave()
}

// CheckSoon has the next Step look at the clock and at the size of the reply.
func (c *Ctx) CheckSoon() { c.long.steps |= stepsPerCheck - 1 }

// Task is the rest of a long command: it runs on a worker, without locks, and
// writes the reply. The session serves nothing else meanwhile.
type Task func(w *resp.Writer)
