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

// held is what the model knows of one timer.
type held struct {
	deadline uint64
	early    bool // may come before it is due: too far ahead, or the clock went back
	old      bool // was in the wheel when the pass of Sweep began
	seen     bool // was visited by the pass
}

// checkedWheel is a wheel and its model: a map of the timers that the wheel should hold. The
// hash of a timer is its number.
type checkedWheel struct {
	t       testing.TB
	w       *Wheel
	arena   *mem.Arena
	held    map[uint64]*held // by timer number
	number  uint64           // number of the newest timer
	now     uint64           // time of the clock
	latest  uint64           // the highest now so far
	renewed int              // number of timers that came early and were added again
	inPass  bool             // a pass of Sweep is under way
	buf     []Timer
}

func newCheckedWheel(t testing.TB, now uint64) *checkedWheel {
	m := &checkedWheel{t: t, arena: mem.NewArena(), held: map[uint64]*held{}, now: now, latest: now}
	m.w = New(m.arena, now)
	t.Cleanup(func() {
		for !m.w.Free(1000) {
		}
		if m.w.Count() != 0 || m.arena.UsedBytes() != 0 {
			t.Errorf("after Free: count %d, %d bytes", m.w.Count(), m.arena.UsedBytes())
		}
		m.arena.Close()
	})
	return m
}

func (m *checkedWheel) add(deadline uint64) {
	m.number++
	h := &held{deadline: deadline}
	m.held[m.number] = h
	m.file(m.number, h)
}

func (m *checkedWheel) file(number uint64, h *held) {
	h.early = int64(h.deadline>>periodBits-m.w.main.base>>(periodBits-levelBits)) > farthestPeriod
	m.w.Add(h.deadline, number)
}

// setNow sets the clock. If the clock goes back, timers that were due before may come early.
func (m *checkedWheel) setNow(now uint64) {
	parks := now>>levelBits < m.w.main.base
	if now < m.now {
		for _, h := range m.held {
			if parks || h.deadline <= m.latest {
				h.early = true
			}
		}
	}
	m.now = now
	m.latest = max(m.latest, now)
}

// takeExpired calls TakeExpired once, with room for n timers, and checks each timer that it returns.
func (m *checkedWheel) takeExpired(n int) int {
	if len(m.buf) < n {
		m.buf = make([]Timer, n)
	}
	n = m.w.TakeExpired(m.now, m.buf[:n])
	for _, t := range m.buf[:n] {
		h := m.held[t.Hash()]
		if h == nil {
			m.t.Fatalf("timer %d at %d: not held", t.Hash(), m.now)
		}
		if t.Tick() != h.deadline&(1<<TickBits-1) {
			m.t.Fatalf("timer %d: tick %#x of due %#x", t.Hash(), t.Tick(), h.deadline)
		}
		if h.deadline <= m.now {
			delete(m.held, t.Hash())
			continue
		}
		if !h.early {
			m.t.Fatalf("timer %d due at %d came at %d", t.Hash(), h.deadline, m.now)
		}
		h.old = false
		m.renewed++
		m.file(t.Hash(), h)
	}
	return n
}

// drain calls TakeExpired until no timer is due, with room for n timers, and checks that the model
// has no due timer left. Timers that are due at this very tick are a backlog only one tick
// later, and may still be in a slot that TakeExpired goes through.
func (m *checkedWheel) drain(n int) {
	for calls := 0; m.takeExpired(n) > 0 || m.w.Backlog(m.now+1) > 0; calls++ {
		if calls > 20*(len(m.held)+1000) {
			m.t.Fatalf("no end at %d: %d held, backlog %d", m.now, len(m.held), m.w.Backlog(m.now))
		}
	}
	for number, h := range m.held {
		if h.deadline <= m.now {
			m.t.Fatalf("timer %d due at %d still held at %d", number, h.deadline, m.now)
		}
	}
}

func (m *checkedWheel) check() {
	if err := m.w.Validate(); err != nil {
		m.t.Fatal(err)
	}
	if m.w.Count() != len(m.held) {
		m.t.Fatalf("count %d, want %d", m.w.Count(), len(m.held))
	}
	blocks, bytes := 0, int64(0)
	m.w.Blocks(func(h mem.Handle) {
		blocks++
		bytes += int64(mem.BlockSize(h))
	})
	if used := m.arena.UsedBytes(); used != bytes {
		m.t.Fatalf("%d blocks of %d bytes, arena %d", blocks, bytes, used)
	}
}

// sweep calls Sweep once. At the end of a pass it checks that the pass has visited every
// timer that was in the wheel at its beginning.
func (m *checkedWheel) sweep(budget int, keep func(number uint64) bool) (done bool) {
	if !m.inPass {
		m.inPass = true
		for _, h := range m.held {
			h.old, h.seen = true, false
		}
	}
	visits := 0
	done = m.w.Sweep(budget, func(t Timer) bool {
		visits++
		h := m.held[t.Hash()]
		if h == nil {
			m.t.Fatalf("sweep visits timer %d, which is not held", t.Hash())
		}
		h.seen = true
		if !keep(t.Hash()) {
			delete(m.held, t.Hash())
			return false
		}
		return true
	})
	if visits > budget+2*largeCapacity {
		m.t.Fatalf("%d visits with a budget of %d", visits, budget)
	}
	if !done {
		return false
	}
	m.inPass = false
	for number, h := range m.held {
		if h.old && !h.seen {
			m.t.Fatalf("timer %d due at %d was not swept", number, h.deadline)
		}
	}
	return true
}

// bytesOf reads a script of random choices byte by byte; after the end it returns zeros.
type bytesOf []byte

func (b *bytesOf) next() uint64 {
	if len(*b) == 0 {
		return 0
	}
	c := (*b)[0]
	*b = (*b)[1:]
	return uint64(c)
}

// distance returns a random number of ticks below 2^36; all magnitudes are about equally
// likely.
func (b *bytesOf) distance() uint64 {
	bits := b.next() % 37
	return (b.next()<<32 | b.next()<<24 | b.next()<<16 | b.next()<<8 | b.next()) & (1<<bits - 1)
}

// run does the operations that the script chooses, and then checks that all timers come. If
// back is set, the clock also goes back.
func (m *checkedWheel) run(script []byte, back bool) {
	b := bytesOf(script)
	for len(b) > 0 {
		switch b.next() % 16 {
		case 0, 1, 2:
			m.add(m.now + b.distance())
		case 3: // many timers that are due within a short time
			at, width := m.now+b.distance(), b.next()+1
			for i := range b.next() * 8 {
				m.add(at + i%width)
			}
		case 4: // a timer that was due in the past
			m.add(m.now - min(m.now, b.distance()))
		case 5, 6:
			m.setNow(m.now + 1)
			m.takeExpired(int(b.next() % 64))
		case 7, 8:
			m.setNow(m.now + b.next())
			m.takeExpired(int(b.next()%64) + 1)
		case 9:
			m.setNow(m.now + b.distance())
			m.takeExpired(int(b.next()%64) + 1)
		case 10:
			m.drain(int(b.next()) + 1)
		case 11: // many single ticks
			n := b.next()
			for range n {
				m.setNow(m.now + 1)
				m.takeExpired(16)
			}
		case 12, 13:
			mod := b.next()%7 + 1
			m.sweep(int(b.next())+1, func(n uint64) bool { return n%mod != 0 || mod == 1 })
		case 14:
			if back {
				m.setNow(m.now - min(m.now, b.distance()))
				m.takeExpired(int(b.next() % 64))
			}
		case 15:
			if back {
				m.setNow(m.now - min(m.now, b.next()*2))
				m.takeExpired(int(b.next() % 64))
			}
			m.check()
		}
	}
	m.check()
	m.drain(100)
	m.check()
	for !m.sweep(1000, func(uint64) bool { return true }) {
	}
	// All timers must come in the end, each at its deadline and not before.
	var deadlines []uint64
	for _, h := range m.held {
		deadlines = append(deadlines, h.deadline)
	}
	slices.Sort(deadlines)
	for _, deadline := range slices.Compact(deadlines) {
		if deadline > m.now+1 {
			m.setNow(deadline - 1)
			m.drain(64)
		}
		m.setNow(max(deadline, m.now))
		m.drain(64)
		if at := m.w.main.earliest(); at <= m.now {
			m.t.Fatalf("something of tick %d left at %d", at, m.now)
		}
	}
	if len(m.held) > 0 {
		m.t.Fatalf("%d timers did not come", len(m.held))
	}
	m.check()
}

func FuzzModel(f *testing.F) {
	f.Add(uint64(0), true, []byte("a quick brown fox jumps over the lazy dog 0123456789"))
	f.Add(uint64(1<<24-3), false, []byte{3, 9, 1, 2, 3, 4, 5, 200, 80, 11, 255, 11, 255, 10, 9, 9, 30, 1, 2, 3, 4, 5, 10, 3})
	f.Add(uint64(27_000_000_000), true, []byte{3, 20, 1, 2, 3, 4, 5, 200, 80, 14, 25, 9, 9, 9, 9, 9, 1, 12, 3, 9, 15, 7, 7, 10, 1})
	f.Fuzz(func(t *testing.T, now uint64, back bool, script []byte) {
		if len(script) > 400 {
			return
		}
		newCheckedWheel(t, now%(1<<48)).run(script, back)
	})
}

// The wheel must hold and hand out the same timers as its model, whatever the clock does.
func TestWheelEqualsModel(t *testing.T) {
	seeds, length := 300, 600
	if invariants.Enabled || testing.Short() {
		seeds = 40
	}
	first := seed.Of(t)
	for i := range seeds {
		seed := first + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			script := make([]byte, length)
			for i := range script {
				script[i] = byte(r.Uint32())
			}
			newCheckedWheel(t, r.Uint64()>>(16+r.IntN(48))).run(script, seed%2 == 0)
		})
	}
}
