//kvorum:also race memdebug

package wheel

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/data/mem"
	"kvorum/internal/invariants"
	"kvorum/internal/seed"
)

func keepAll(uint64) bool { return true }

// Timers must be handed out exactly at their deadline, for deadlines in all levels and for
// clocks near the ends of their rounds.
func TestTimersComeAtTheirTick(t *testing.T) {
	for _, now := range []uint64{0, 63, 64, 255, 65535, 1<<24 - 1, 27_343_750_000, 1<<32 + 12345} {
		t.Run(fmt.Sprint(now), func(t *testing.T) {
			m := newCheckedWheel(t, now)
			var deadlines []uint64
			for shift := range 36 {
				for _, d := range []uint64{0, 1, 3} {
					deadlines = append(deadlines, now+1<<shift-1+d)
				}
			}
			for _, deadline := range deadlines {
				m.add(deadline)
				m.check()
			}
			slices.Sort(deadlines)
			for _, deadline := range deadlines {
				if deadline > m.now {
					m.setNow(deadline - 1)
					m.drain(10)
					m.setNow(deadline)
				}
				m.drain(10)
				m.check()
			}
		})
	}
}

func TestPastTicksAreExpiredAtOnce(t *testing.T) {
	m := newCheckedWheel(t, 1000)
	m.add(7)
	m.add(1000)
	if n := m.takeExpired(10); n != 2 {
		t.Fatalf("%d timers, want 2", n)
	}
	m.setNow(1300)
	m.takeExpired(10)
	m.add(0)
	m.add(1299)
	m.add(1300)
	if n := m.takeExpired(10); n != 3 {
		t.Fatalf("%d timers, want 3", n)
	}
}

// If TakeExpired is called in every tick, it must hand out each timer by the first call in its tick,
// also when the clock crosses the ends of rounds.
func TestExpiredTimersNeverWaitForCascades(t *testing.T) {
	const hour = 56_250
	ticks, perTick := uint64(70_000), 8
	if invariants.Enabled || testing.Short() {
		ticks, perTick = 4000, 5
	}
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 0))
	m := newCheckedWheel(t, 1<<32-ticks/2) // crosses rounds of all levels
	countAt := map[uint64]int{}
	add := func() {
		deadline := m.now + 1 + r.Uint64N(hour)
		m.add(deadline)
		countAt[deadline]++
	}
	for range perTick * hour {
		add()
	}
	for range ticks {
		m.setNow(m.now + 1)
		want := countAt[m.now]
		if n := m.takeExpired(want + 10); n != want {
			t.Fatalf("seed %d: %d timers at %d, want %d", seed, n, m.now, want)
		}
		if b := m.w.Backlog(m.now + 5); b > 5 {
			t.Fatalf("seed %d: backlog %d", seed, b)
		}
		for range perTick {
			add()
		}
	}
	m.check()
}

// Very many timers that are due in one window must be cascaded before this window begins.
func TestFullWindowIsCascadedAhead(t *testing.T) {
	crowd := 150_000
	if invariants.Enabled || testing.Short() {
		crowd = 20_000
	}
	m := newCheckedWheel(t, 0)
	const first = 5 << levelBits
	for i := range crowd {
		m.add(first + uint64(i&slotMask))
	}
	for m.now < first-1 {
		m.setNow(m.now + 1)
		if n := m.takeExpired(1); n != 0 {
			t.Fatalf("%d timers at %d", n, m.now)
		}
	}
	if s := m.w.main.cascading(1); m.w.main.used[s.half].has(s.slot) {
		t.Fatal("not cascaded at the end of the window before")
	}
	m.check()
}

// While TakeExpired keeps up with the clock, Backlog must be the exact age of the oldest due timer.
func TestBacklogIsTheAgeOfTheOldest(t *testing.T) {
	m := newCheckedWheel(t, 1000)
	for _, deadline := range []uint64{1010, 1020, 1300} {
		m.add(deadline)
	}
	var dst [1]Timer
	for _, step := range []struct{ now, backlog uint64 }{{1009, 0}, {1010, 0}, {1011, 1}, {1030, 20}} {
		if b := m.w.Backlog(step.now); b != step.backlog {
			t.Fatalf("at %d: backlog %d, want %d", step.now, b, step.backlog)
		}
	}
	for _, want := range []uint64{10, 0} {
		if n := m.w.TakeExpired(1030, dst[:]); n != 1 {
			t.Fatal("no timer")
		}
		delete(m.held, dst[0].Hash())
		if b := m.w.Backlog(1030); b != want {
			t.Fatalf("backlog %d, want %d", b, want)
		}
	}
	m.setNow(1200)
	m.drain(4)
	if b := m.w.Backlog(1301); b != 1 {
		t.Fatalf("backlog %d over the end of the window, want 1", b)
	}
	m.add(3) // due long ago, but it has been waiting only since now
	if b := m.w.Backlog(1203); b != 3 {
		t.Fatalf("backlog %d of a late timer, want 3", b)
	}
}

// When the clock leaps forward, the cost must depend on the number of timers, not on the
// number of ticks: the wheel skips 2^45 ticks here.
func TestLeapCostsPerTimerNotPerTick(t *testing.T) {
	m := newCheckedWheel(t, 5)
	const month = 40_500_000
	for i := range uint64(5000) {
		m.add(m.now + i*month/5000)
	}
	m.setNow(m.now + 1<<45)
	for calls := 0; len(m.held) > 0; calls++ {
		m.takeExpired(100)
		if calls > 60 {
			t.Fatalf("%d timers left after %d calls", len(m.held), calls)
		}
	}
	m.check()
	m.add(m.now + 10)
	m.setNow(m.now + 9)
	m.drain(10)
	m.setNow(m.now + 1)
	if n := m.takeExpired(10); n != 1 {
		t.Fatalf("%d timers, want 1", n)
	}
}

// If TakeExpired was not called for long, one call must still move a bounded number of timers only,
// and further calls must hand out all that are due.
func TestLeapIsHandledInPieces(t *testing.T) {
	crowd := uint64(100_000)
	if invariants.Enabled || testing.Short() {
		crowd = 10_000
	}
	m := newCheckedWheel(t, 0)
	for i := range crowd {
		m.add(1<<18 + i*65536/crowd)
	}
	m.setNow(1<<18 + 30_000)
	expired := int(crowd * 30_000 / 65536)
	got, calls := 0, 0
	for ; got < expired; calls++ {
		n := m.takeExpired(32)
		got += n
		if n == 0 && m.w.Backlog(m.now) == 0 {
			break
		}
	}
	if got < expired || calls > int(crowd)/16 {
		t.Fatalf("%d of %d in %d calls", got, expired, calls)
	}
	m.drain(32)
	m.check()
}

// When the clock goes back by at most graceTicks, every timer must still come exactly at its
// deadline, and none may be parked.
func TestSmallStepBackIsExact(t *testing.T) {
	for _, at := range []uint64{1000, 1023, 1024, 1030, 1090} {
		m := newCheckedWheel(t, 900)
		m.setNow(at)
		m.drain(10)
		for d := range uint64(200) {
			m.add(at - graceTicks + d)
		}
		m.w.TakeExpired(at, nil)
		fresh := m.now - graceTicks
		m.setNow(fresh)
		m.drain(1000) // timers that were due when they were added come at once
		if len(m.w.parked) != 0 {
			t.Fatal("parked")
		}
		m.renewed = 0
		for range 300 {
			m.setNow(m.now + 1)
			m.drain(10)
		}
		if m.renewed != 0 || len(m.held) != 0 {
			t.Fatalf("at %d: %d early, %d left", at, m.renewed, len(m.held))
		}
	}
}

// When the clock goes back far, and then to and fro, no timer may come late by the new
// clock, and none may come early more than once.
func TestLongStepBackDelaysNothing(t *testing.T) {
	m := newCheckedWheel(t, 100_000_000)
	for i := range uint64(20_000) {
		m.add(m.now + i*i%70_000_000)
	}
	for _, step := range []int64{-3_000_000, 50, -700, 40, -90_000, 1 << 20, -(1 << 20), -1000, -1000, -1000, -1000, 5_000_000} {
		m.setNow(m.now + uint64(step))
		m.takeExpired(10)
		m.check()
		for i := range uint64(100) {
			m.add(m.now + i*i)
		}
		m.setNow(m.now + 1)
		m.takeExpired(10)
		m.check()
	}
	m.renewed = 0
	m.drain(1000)
	if m.renewed > len(m.held) {
		t.Fatalf("%d renewals of %d timers", m.renewed, len(m.held))
	}
	for range 100 {
		m.setNow(m.now + 1000)
		m.drain(1000)
	}
	if len(m.w.parked) != 0 {
		t.Fatalf("%d rings still parked", len(m.w.parked))
	}
	m.check()
}

func TestSweepDropsAndPacks(t *testing.T) {
	m := newCheckedWheel(t, 0)
	for i := range uint64(100_000) {
		m.add(i * i % 500_000)
	}
	before := m.arena.UsedBytes()
	calls := 1
	for ; !m.sweep(1000, func(n uint64) bool { return n%10 == 0 }); calls++ {
		if calls%20 == 0 {
			m.check()
		}
	}
	if calls > 101 {
		t.Errorf("%d slices of 1000 for 100000 timers", calls)
	}
	m.check()
	if after := m.arena.UsedBytes(); after > before/4 {
		t.Errorf("%d bytes before, %d after dropping nine of ten", before, after)
	}
	m.setNow(600_000)
	m.drain(1000)
}

func TestFreeInSlices(t *testing.T) {
	m := newCheckedWheel(t, 1_000_000)
	for i := range uint64(10_000) {
		m.add(m.now - 100 + i*1000)
	}
	m.setNow(10_000)
	m.takeExpired(10)
	m.sweep(777, keepAll)
	slices := 0
	for ; !m.w.Free(10); slices++ {
		if err := m.w.Validate(); err != nil {
			t.Fatal(err)
		}
	}
	if slices < 10 {
		t.Errorf("freed in %d slices", slices)
	}
	clear(m.held)
	m.inPass = false
	m.check()
	m.add(m.now + 5)
	m.setNow(m.now + 5)
	if n := m.takeExpired(1); n != 1 {
		t.Fatal("an empty wheel is usable again")
	}
}

// Under a steady load the wheel must not allocate Go memory.
func TestSteadyStateDoesNotAllocate(t *testing.T) {
	if invariants.Enabled {
		t.Skip("checked builds of mem allocate")
	}
	w := New(mem.NewArena(), 0)
	var dst [64]Timer
	now := uint64(0)
	keep := func(Timer) bool { return true }
	round := func() {
		for i := range uint64(300) {
			w.Add(now+i*i, i)
		}
		now += 20
		for w.TakeExpired(now, dst[:]) > 0 {
		}
		w.Backlog(now)
		w.Sweep(10, keep)
	}
	for range 8000 {
		round()
	}
	if n := testing.AllocsPerRun(1000, round); n != 0 {
		t.Errorf("%v allocations", n)
	}
	for !w.Free(1000) {
	}
}

// The slots of a wheel must take little memory, even with timers in all its levels.
func TestOwnMemoryIsSmall(t *testing.T) {
	m := newCheckedWheel(t, 1<<40)
	for shift := range 36 {
		m.add(m.now + 1<<shift)
	}
	if size := slotBytes(m.w); size > 1<<10 {
		t.Errorf("%d bytes of slots for %d timers", size, m.w.Count())
	}
	for n := range uint64(denseFrom) {
		m.add(m.now + 1<<(n%36) + n)
	}
	if size := slotBytes(m.w); size > 16<<10 {
		t.Errorf("%d bytes of slots for %d timers", size, m.w.Count())
	}
}

func slotBytes(w *Wheel) (size int) {
	for _, h := range w.main.halves {
		if h != nil {
			size += cap(h.chains)*8 + cap(h.slots)
		}
	}
	return size
}

// Whoever calls TakeExpired only after the pause that Rest allows hands out every timer at its tick.
func TestRestEndsBeforeTheNextTimer(t *testing.T) {
	const start, span = 1000, 200_000
	m := newCheckedWheel(t, start)
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		m.add(start + 1 + rng.Uint64N(span))
	}
	calls := 0
	for now := uint64(start); m.w.Count() > 0; calls++ {
		now += max(m.w.Rest(now), 1)
		m.setNow(now)
		if late := m.w.Backlog(now); late > 0 {
			t.Fatalf("at %d a timer was due %d ticks ago", now, late)
		}
		m.drain(10)
	}
	if calls > span/10 {
		t.Errorf("%d calls for 200 timers within %d ticks", calls, span)
	}
}

// Over all starts, each timer is sampled equally often: in long and short chains, late or parked.
func TestSampleGivesEachTimerTheSameChance(t *testing.T) {
	const now, timers = 1 << 30, 300
	a := mem.NewArena()
	defer a.Close()
	w := New(a, now)
	for i := range uint64(timers) {
		w.Add([]uint64{now + 5, now + i*i*i, i}[i%3], i)
		if i == timers*3/4 {
			w.rewind(now / 2)
		}
	}
	for _, size := range []int{1, 7, timers, timers + 1} {
		var times [timers]int
		dst := make([]Timer, size)
		for r := range uint32(timers) {
			for _, timer := range dst[:w.Sample(r, dst)] {
				times[timer.Hash()]++
			}
		}
		if want := min(size, timers); slices.Min(times[:]) != want || slices.Max(times[:]) != want {
			t.Errorf("samples of %d have the timers %v times", size, times)
		}
	}
}
