package engine

import (
	"math"

	"kvorum/base/clock"
	"kvorum/command"
)

// workerTime is the time of a worker: ticks measure commands, and the wall clock is read once per
// millisecond, for Ctx.Now.
type workerTime struct {
	clock  *clock.Clock
	ctx    *command.Ctx
	last   int64 // ticks at the end of the last command
	readAt int64 // ticks at which the wall clock must be read again
}

// begin has the next command begin at a time of the tick clock.
func (t *workerTime) begin(ticks int64) {
	t.last = ticks
	t.keepUp()
}

// endCommand ends a command and returns how many ticks it has taken. The next one begins now.
func (t *workerTime) endCommand() (spent int64) {
	now := t.clock.Ticks()
	spent = now - t.last
	t.last = now
	return spent
}

// measureFrom has the running command measured from a time of the tick clock on.
func (t *workerTime) measureFrom(ticks int64) { t.last = ticks }

// exclude leaves some ticks out of the duration of the running command.
func (t *workerTime) exclude(ticks int64) { t.last += ticks }

// keepUp reads the wall clock if it must be read again.
func (t *workerTime) keepUp() {
	if t.last >= t.readAt {
		t.read()
	}
}

// turnUs is how far into a millisecond its time is trusted: two microseconds less
// than all of it, for what was cut off the clock and the error of the counter.
const turnUs = 998

// read reads the wall clock, once per millisecond: at its turn, so that a
// command sees the same millisecond as its client.
func (t *workerTime) read() {
	us := t.clock.NowUs()
	t.readAt = t.last + t.clock.NsToTicks((turnUs-us%clock.UsPerMs)*clock.NsPerUs)
	t.ctx.Now, t.ctx.ReadUs = us/clock.UsPerMs, us
	t.setAccess()
}

// readSoon has the next command read the wall clock.
func (t *workerTime) readSoon() { t.readAt = 0 }

// stop has the wall time stand still until goOn, which gets the result.
func (t *workerTime) stop() (readAt int64) {
	readAt, t.readAt = t.readAt, math.MaxInt64
	return readAt
}

// goOn ends stop.
func (t *workerTime) goOn(readAt int64) { t.readAt = readAt }

// setAccess prepares the access field of keys that are used now, which depends on the time
// and on maxmemory-policy.
func (t *workerTime) setAccess() {
	if c := t.ctx; c.LFU != nil {
		c.Access = c.LFU.Fresh(c.Now)
	} else {
		c.Access = command.AccessTime(c.Now)
	}
}

// in returns the ticks some nanoseconds after the end of the last command.
func (t *workerTime) in(ns int64) int64 { return t.last + t.clock.NsToTicks(ns) }
