package clock

import "testing"

// MonoNs counts time during which the clock behind it stood still, and no other time.
func TestMissedTimeCounts(t *testing.T) {
	const s = NsPerSec
	begin := reading{counter: true, before: 7 * s, mono: s, ahead: 900 * s, asleep: 50 * s, after: 7 * s}
	for name, c := range map[string]struct {
		now    reading
		missed int64
	}{
		"nothing has happened":                        {reading{true, 7*s + 500, s + 500, 900 * s, 50 * s, 7*s + 500}, 0},
		"the machine was suspended":                   {reading{true, 7*s + 500, s + 500, 910 * s, 60 * s, 7*s + 500}, 10 * s},
		"the counter went on during the suspension":   {reading{true, 17*s + 500, s + 500, 910 * s, 60 * s, 17*s + 500}, 10 * s},
		"the time was set back during the suspension": {reading{true, 7*s + 500, s + 500, 800 * s, 60 * s, 7*s + 500}, 10 * s},
		"the host paused the virtual machine":         {reading{true, 17*s + 500, s + 500, 900 * s, 50 * s, 17*s + 500}, 10 * s},
		"the time was set":                            {reading{true, 7*s + 500, s + 500, 990 * s, 50 * s, 7*s + 500}, 0},
		"the thread was interrupted":                  {reading{true, 7*s + 500, s + 500, 900 * s, 45 * s, 17 * s}, 0},
		"the counter is a little too fast":            {reading{true, 7*s + 100_000_000_000 + s/50, s + 100_000_000_000, 900 * s, 50 * s, 108 * s}, 0},
	} {
		m := missed{asleep: begin.asleep}
		m.last.Store(&begin)
		if c.missed != 0 && !m.outdated(&c.now) {
			t.Errorf("%s: the clocks are not compared", name)
		}
		m.note(c.now)
		if m.ns.Load() != c.missed {
			t.Errorf("%s: %d ns were missed, want %d", name, m.ns.Load(), c.missed)
		}
	}
}

// When a virtual machine has moved to a processor whose counter is faster, the counter soon does not count any more.
func TestFastCounterIsNoPause(t *testing.T) {
	m, r := new(missed), reading{counter: true}
	m.last.Store(&r)
	for range 100 {
		r.mono += NsPerSec
		r.before += 2 * NsPerSec
		r.after = r.before
		m.note(r)
	}
	if limit := int64(pausesMax * NsPerSec); m.ns.Load() > limit {
		t.Errorf("%d ns were missed, want %d at most", m.ns.Load(), limit)
	}
}

func TestMonoNsNeverGoesBack(t *testing.T) {
	c := New()
	last := c.MonoNs()
	for range 100_000 {
		now := c.MonoNs()
		if now < last {
			t.Fatalf("%d ns after %d ns", now, last)
		}
		last = now
	}
}
