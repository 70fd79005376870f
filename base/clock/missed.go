package clock

import (
	"sync"
	"sync/atomic"
	"time"
)

// The monotonic clock of the system stands still while the machine is suspended, and so do all clocks of a virtual machine
// that its host has paused. Other machines go on meanwhile, so MonoNs adds what its clock has missed:
//
//	suspended   The system has another clock that goes on. Reading it takes a system call.
//	paused      The counter of the processor goes on.
//
// So the clocks are compared every second, and at once when wall time has moved against the monotonic clock: this happens
// at the end of a suspension, and when somebody sets the time.

const (
	compareEvery = NsPerSec     // longest time on the monotonic clock between two comparisons
	setMin       = NsPerMs      // ns by which wall time and the monotonic clock go apart before the clocks are compared
	pauseMin     = 10 * NsPerMs // shortest pause of a virtual machine that counts, ns
	driftShare   = 1000         // the counter may be wrong by a thousandth of the time since the last comparison
	pausesMax    = 3            // comparisons in a row that find a pause; then the counter has another rate than before
)

// missed is how much time the monotonic clock has missed since a Clock was made.
type missed struct {
	ns   atomic.Int64
	last atomic.Pointer[reading]

	mu     sync.Mutex // held by who compares the clocks
	asleep int64      // largest reading.asleep so far
	pauses int        // comparisons in a row that have found a pause
}

// reading is what the clocks said at nearly the same moment, in ns.
type reading struct {
	counter bool  // the counter of the processor is right
	before  int64 // counter, read before the clocks
	mono    int64 // monotonic clock
	ahead   int64 // wall time minus mono
	asleep  int64 // for how long the machine was suspended since its start; less if the thread was interrupted
	after   int64 // counter, read after the clocks
}

// paused returns for how long the counter has gone on alone since an earlier reading, 0 if this may be an error of its rate.
func (r *reading) paused(last *reading) int64 {
	passed := r.mono - last.mono
	alone := r.before - last.after - passed
	if !r.counter || !last.counter || alone <= pauseMin+passed/driftShare {
		return 0
	}
	return alone
}

// outdated reports whether the clocks have to be compared to know what was missed until a reading. r may lack asleep and after.
func (m *missed) outdated(r *reading) bool {
	last := m.last.Load()
	moved := r.ahead - last.ahead
	return r.mono-last.mono >= compareEvery || moved >= setMin || moved <= -setMin || r.paused(last) != 0
}

// note adds what was missed since the last reading of all clocks. The caller holds mu.
func (m *missed) note(r reading) {
	last := m.last.Load()
	slept := max(r.asleep-m.asleep, 0)
	m.asleep += slept
	awake := r
	awake.mono += slept // the counter may go on during a suspension, too
	paused := awake.paused(last)
	m.pauses++
	if paused == 0 {
		m.pauses = 0
	}
	r.counter = last.counter && m.pauses < pausesMax
	m.last.Store(&r)
	m.ns.Add(slept + paused)
}

// read returns what the clocks say now.
func (c *Clock) read() reading {
	r := reading{counter: c.counter}
	if c.counter {
		r.before = c.TicksToNs(c.Ticks())
	} else if c.awaitRunning != nil {
		(*c.awaitRunning)()
	}
	now := time.Now()
	r.mono = int64(now.Sub(c.start))
	r.ahead = now.UnixNano() + c.shift()*NsPerMs - r.mono
	return r
}

// compare brings missed up to date.
func (c *Clock) compare() {
	c.missed.mu.Lock()
	defer c.missed.mu.Unlock()
	c.missed.note(c.readAll())
}

// readAll returns what all clocks say now.
func (c *Clock) readAll() reading {
	r := c.read()
	if c.awaitRunning == nil {
		r.asleep = asleepNs()
	}
	if c.counter {
		r.after = c.TicksToNs(c.Ticks())
	}
	return r
}
