package engine_test

import (
	"fmt"
	"testing"

	"kvorum/base/clock"
	"kvorum/command"
	"kvorum/engine"
)

const (
	roundRequests = 500
	roundMs       = 10
	removalsPerMs = 50 // expiry of a key takes as long as a request
)

// busyLoop is an event loop that has one background slice after each round of requests. Its clock moves with the work that it does.
type busyLoop struct {
	e       *engine.Engine
	w       *engine.Worker
	s       *command.Session
	hand    *clock.Manual
	clk     clock.Clock
	sent    int
	removed int // keys and fields that have expired
}

func newBusyLoop(t *testing.T, role engine.Role) *busyLoop {
	l := &busyLoop{hand: clock.NewManual(1_700_000_000_000)}
	l.clk = l.hand.Clock()
	l.e = newEngineWith(t, l.clk, engine.Hooks{OnEvent: func(_ uint32, event string, _ []byte, _ int) {
		if event != "expired" && event != "hexpired" {
			return
		}
		l.removed++
		if l.removed%removalsPerMs == 0 {
			l.hand.Advance(1)
		}
	}})
	settings := *l.e.Settings()
	settings.NotifyMask = command.NotifyExpired | command.NotifyHash
	l.e.Apply(settings)
	l.e.Exclusive(func() { l.e.SetRole(role) })
	l.w, l.s = l.e.NewWorker(), l.e.NewSession(nil)
	t.Cleanup(l.w.Close)
	return l
}

// round sends a request again and again, each time with a new number, and returns how much the slice after them has removed.
func (l *busyLoop) round(t *testing.T, request string) (removed int) {
	for range roundRequests {
		l.sent++
		if reply := do(l.w, l.s, fmt.Sprintf(request, l.sent)); reply[0] == '-' {
			t.Fatal(reply)
		}
	}
	l.hand.Advance(roundMs)
	before := l.removed
	l.w.Tick(l.clk.MonoNs())
	return l.removed - before
}

func TestWritersDoNotOutrunExpiry(t *testing.T) {
	const rounds, keptRounds = 120, 40
	for _, c := range []struct {
		name, request string
		role          engine.Role
	}{
		{"keys", "SET k%d v PX 20", engine.Role{}},
		{"fields", "HSETEX h%d PX 20 FIELDS 1 f v", engine.Role{}},
		{"writable replica", "SET k%d v PX 20", engine.Role{Replica: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newBusyLoop(t, c.role)
			for i := range rounds {
				removed := l.round(t, c.request)
				if keys := l.e.KS.DB(0).Len(); keys > keptRounds*roundRequests {
					t.Fatalf("%d keys after %d rounds", keys, i+1)
				}
				if removed > 3*roundRequests {
					t.Fatalf("one slice has removed %d keys after %d writes", removed, roundRequests)
				}
			}
		})
	}
}

// Keys that expire all at once are left to the regular slices while the memory in use falls.
func TestClientsThatAllocateNothingDoNotPayForExpiry(t *testing.T) {
	const rounds = 20
	for _, request := range []string{"GET k%d", "SET same %08d"} {
		l := newBusyLoop(t, engine.Role{})
		for range rounds {
			l.round(t, "SET k%d v PX 1000")
		}
		l.hand.Advance(2000)
		for range rounds {
			if removed := l.round(t, request); removed == 0 || removed > 2*removalsPerMs {
				t.Fatalf("%s: one slice has removed %d keys", request, removed)
			}
		}
	}
}
