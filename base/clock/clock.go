// Package clock tells the time to all other packages.
//
// A [Clock] has three kinds of time:
//
//	NowMs, NowUs   wall time since the Unix epoch; may jump when the system's time is set
//	MonoNs         nanoseconds since the clock was made, as they pass for other machines, too; never goes back
//	Ticks          a counter of the processor, for timing short work
//
// The packages that execute commands get the time as an argument, which does not change during a
// command. Only the program's start makes a Clock and passes it on. The clock of a [Manual]
// stands still until a test moves it.
//
// Invariants:
//
//	I1  MonoNs never decreases.
//	I2  A Clock may be copied, and its copies tell the same time. Any goroutine may use it, and move a Manual, without a lock.
//	I3  Conversions of ticks do not overflow, whatever the uptime.
package clock

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Clock tells the time. Make it with New, or with Manual.Clock for tests.
type Clock struct {
	start  time.Time // time of New, with its monotonic reading; MonoNs counts from here
	manual *Manual   // nil: the system's time
	// nanosPerTick and ticksPerNano are fixed-point factors with 32 fraction bits. Both are 1<<32
	// if a tick is a nanosecond.
	nanosPerTick uint64
	ticksPerNano uint64
	counter      bool    // Ticks reads the processor's counter, not the monotonic clock
	awaitRunning *func() // of a virtual clock, else nil; a pointer keeps Clock comparable
	missed       *missed
	shiftMs      *atomic.Int64 // by how much ShiftWall has set wall time ahead of the system's; nil with a Manual
}

// New makes a clock that shows the system's time. If the processor has a usable counter, New
// calibrates it, which takes about 5 ms.
func New() Clock {
	c := nanosecondClock()
	c.start, c.missed, c.shiftMs = time.Now(), new(missed), new(atomic.Int64)
	if counterUsable() {
		if r, ok := calibrated(); ok {
			c.counter, c.nanosPerTick, c.ticksPerNano = true, r.nanosPerTick(), r.ticksPerNano()
		}
	}
	first := c.readAll()
	c.missed.asleep = first.asleep
	c.missed.last.Store(&first)
	return c
}

// Virtual makes a clock that follows package time alone, as it must under testing/synctest. MonoNs and Ticks first call awaitRunning,
// which blocks while the test has paused the clock's process.
func Virtual(awaitRunning func()) Clock {
	c := nanosecondClock()
	c.start, c.missed, c.shiftMs, c.awaitRunning = time.Now(), new(missed), new(atomic.Int64), &awaitRunning
	first := c.read()
	c.missed.last.Store(&first)
	return c
}

// nanosecondClock is a clock whose ticks are nanoseconds.
func nanosecondClock() Clock {
	return Clock{nanosPerTick: fractionUnit, ticksPerNano: fractionUnit}
}

// NowMs returns wall time in milliseconds since the epoch. Cost: about 40 ns.
func (c *Clock) NowMs() int64 {
	if c.manual != nil {
		return c.manual.wallMs.Load()
	}
	return time.Now().UnixMilli() + c.shift()
}

// NowUs returns wall time in microseconds since the epoch. Cost: about 40 ns.
func (c *Clock) NowUs() int64 {
	if c.manual != nil {
		return c.manual.wallMs.Load() * UsPerMs
	}
	return time.Now().UnixMicro() + c.shift()*UsPerMs
}

// ShiftMsMax is the largest shift of wall time in both directions: ten years.
const ShiftMsMax = 10 * 365 * 24 * 3600 * MsPerSec

// ShiftWall sets wall time ms ahead of the system's, or behind it if ms is negative, as if somebody had set the time of the machine.
// Tests use it to make the clock of one process jump. The clock of a Manual does not change.
func (c *Clock) ShiftWall(ms int64) {
	if c.shiftMs != nil {
		c.shiftMs.Store(ms)
	}
}

// shift returns the milliseconds of the last ShiftWall.
func (c *Clock) shift() int64 {
	if c.shiftMs == nil {
		return 0
	}
	return c.shiftMs.Load()
}

// MonoNs returns nanoseconds since the clock was made, unaffected by changes of wall time. They go on while the machine is
// suspended or paused. Cost: about 60 ns.
func (c *Clock) MonoNs() int64 {
	if c.manual != nil {
		return c.manual.monoMs.Load() * NsPerMs
	}
	r := c.read()
	if c.missed.outdated(&r) {
		c.compare()
	}
	return r.mono + c.missed.ns.Load()
}

// UntilBeat returns the nanoseconds until MonoNs is the next multiple of periodNs. Goroutines that rest until such a
// moment wake the process once, not each for itself.
func (c *Clock) UntilBeat(periodNs int64) int64 { return periodNs - c.MonoNs()%periodNs }

// Ticks reads the cheapest steady counter of the machine. It is never negative and starts at any
// value. Two threads may read values that are out of order by some nanoseconds, so a difference
// can be slightly negative. Cost: about 10 ns.
func (c *Clock) Ticks() int64 {
	switch {
	case c.counter:
		return int64(readCounter())
	case c.manual != nil:
		return c.manual.ticksMs.Load() * NsPerMs
	case c.awaitRunning != nil:
		(*c.awaitRunning)()
	}
	return int64(time.Since(c.start))
}

// TicksToNs converts a number of ticks, which may be negative, to nanoseconds. The rate is exact
// to about 20 parts per million: good for short durations; use MonoNs for long ones.
func (c *Clock) TicksToNs(ticks int64) int64 {
	return scale(ticks, c.nanosPerTick)
}

// NsToTicks converts nanoseconds, which may be negative, to ticks.
func (c *Clock) NsToTicks(ns int64) int64 {
	return scale(ns, c.ticksPerNano)
}

// TicksPerMs returns the number of ticks in a millisecond.
func (c *Clock) TicksPerMs() int64 {
	return c.NsToTicks(NsPerMs)
}

// scale multiplies v by a factor with 32 fraction bits; the product has 128 bits.
func scale(v int64, factor uint64) int64 {
	magnitude := uint64(v)
	if v < 0 {
		magnitude = -magnitude
	}
	hi, lo := bits.Mul64(magnitude, factor)
	r := int64(hi<<(64-fractionBits) | lo>>fractionBits)
	if v < 0 {
		return -r
	}
	return r
}
