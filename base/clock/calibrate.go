package clock

import (
	"math"
	"sync"
	"time"
)

// The rate of the counter is found by reading it together with the monotonic clock before and
// after a short wait. A thread can lose the processor between two readings, so each pair is read
// several times in the order clock, counter, clock, and the pair with the shortest time between
// its two clock readings counts. The remaining error is about 100 ns in 5 ms: 20 parts per
// million.

const (
	fractionBits = 32
	fractionUnit = 1 << fractionBits

	calibrateFor   = 5 * time.Millisecond
	calibrateTries = 16

	counterHzMin = 1_000_000
	counterHzMax = 20_000_000_000

	declaredErrorMax = 0.005 // share by which the measured rate may differ from a declared one that is right
)

// rate says that the counter makes ticks ticks in nanos nanoseconds.
type rate struct {
	ticks, nanos float64
}

// sensible reports whether the rate is possible for a processor's counter.
func (r rate) sensible() bool {
	return r.hz() >= counterHzMin && r.hz() <= counterHzMax
}

// refined returns the rate that the processor declares, which is exact, if the measured rate r confirms it, and r otherwise.
// On arm64 the firmware sets the declared rate, and that of some boards sets a wrong one. Leases and timeouts would follow it.
func (r rate) refined(declaredHz uint64) rate {
	declared := float64(declaredHz)
	if math.Abs(r.hz()-declared) > declared*declaredErrorMax {
		return r
	}
	return rate{ticks: declared, nanos: NsPerSec}
}

func (r rate) hz() float64          { return r.ticks / r.nanos * NsPerSec }
func (r rate) nanosPerTick() uint64 { return uint64(math.Round(r.nanos / r.ticks * fractionUnit)) }
func (r rate) ticksPerNano() uint64 { return uint64(math.Round(r.ticks / r.nanos * fractionUnit)) }

// calibrated is calibrate for all clocks of the process: it keeps a CPU busy for a moment.
var calibrated = sync.OnceValues(calibrate)

// calibrate returns the rate of the counter. ok is false if the counter does not behave like a
// clock.
func calibrate() (r rate, ok bool) {
	start := time.Now()
	ticks0, nanos0 := readBoth(start)
	for time.Since(start) < calibrateFor {
		// Spin instead of sleeping: a sleep can last far longer than asked.
	}
	ticks1, nanos1 := readBoth(start)
	if ticks1 <= ticks0 || nanos1 <= nanos0 {
		return rate{}, false
	}
	r = rate{ticks: float64(ticks1 - ticks0), nanos: float64(nanos1 - nanos0)}.refined(counterHz())
	return r, r.sensible()
}

// readBoth reads the counter and the nanoseconds since start at the same moment.
func readBoth(start time.Time) (ticks uint64, nanos int64) {
	best := int64(math.MaxInt64)
	for range calibrateTries {
		before := int64(time.Since(start))
		t := readCounter()
		after := int64(time.Since(start))
		if after-before < best {
			best = after - before
			ticks, nanos = t, before+best/2
		}
	}
	return ticks, nanos
}
