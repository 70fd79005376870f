// Package gate stops the world for the rare commands and events that concern all data:
// FLUSHALL, SWAPDB, the cut of a snapshot. Every executing goroutine raises its
// own flag for the length of a batch; a stopper closes the gate and waits for
// the flags to fall.
//
// A script that runs for long leaves the gate ajar between two slices: goroutines of event loops
// pass, to refuse commands, and all others wait until the script has ended.
//
// A goroutine clears its flag before anything that may block for long: it would
// hold up the world. Lock order: gate before any shard.
package gate

import (
	"runtime"
	"sync"
	"sync/atomic"

	"kvorum/internal/lockorder"
)

// Gate is passed by all who execute commands, and closed by whoever must run exclusively.
type Gate struct {
	closed  atomic.Int32 // 0, closed or ajar
	mu      sync.Mutex   // held by the stopper: one at a time
	given   bool         // the stopper is a script that has given mu back; only the stopper uses this field
	wake    sync.Mutex   // guards open
	open    *sync.Cond
	waiting atomic.Int32 // event loops that are about to pass
	flags   atomic.Pointer[[]*Flag]
}

// States of the gate; 0 is open.
const (
	closed = 1 + iota // one goroutine runs exclusively
	ajar              // only event loops pass
)

// Flag is one goroutine's "I am executing", alone on its cache line.
type Flag struct {
	busy atomic.Uint32
	Loop bool // the goroutine is an event loop's, and passes the gate when it is ajar
	_    [59]byte
}

// Init opens a new gate.
func (g *Gate) Init() {
	g.open = sync.NewCond(&g.wake)
	g.flags.Store(&[]*Flag{})
}

// Register adds a goroutine that will execute commands.
func (g *Gate) Register() *Flag {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Gate, 0)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	f := new(Flag)
	list := append(append([]*Flag(nil), *g.flags.Load()...), f)
	g.flags.Store(&list)
	return f
}

// Unregister removes a goroutine that will execute no more.
func (g *Gate) Unregister(f *Flag) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Gate, 0)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	var list []*Flag
	for _, have := range *g.flags.Load() {
		if have != f {
			list = append(list, have)
		}
	}
	g.flags.Store(&list)
}

// Enter begins a batch: afterwards no stopper runs until Leave.
func (g *Gate) Enter(f *Flag) {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Gate, 0)
		lockorder.Here().Take(lockorder.Gate, 0)
	}
	f.busy.Store(1)
	if g.closed.Load() != 0 {
		g.enterLater(f)
	}
}

// enterLater is Enter when the gate is not open.
func (g *Gate) enterLater(f *Flag) {
	if f.Loop {
		g.waiting.Add(1)
		defer g.waiting.Add(-1)
	}
	for !g.passes(f.Loop) {
		f.busy.Store(0)
		g.await(f.Loop)
		f.busy.Store(1)
	}
}

// passes reports whether a goroutine may begin a batch; loop says that it is an event loop's.
func (g *Gate) passes(loop bool) bool {
	state := g.closed.Load()
	return state == 0 || state == ajar && loop
}

// awaitSpins is for how many looks at a closed gate, some microseconds, a goroutine stays
// awake: most stops are shorter, and being woken costs it and the stopper more.
const awaitSpins = 2000

func (g *Gate) await(loop bool) {
	for range awaitSpins {
		if g.passes(loop) {
			return
		}
	}
	g.wake.Lock()
	for !g.passes(loop) {
		g.open.Wait()
	}
	g.wake.Unlock()
}

// Leave ends a batch.
func (g *Gate) Leave(f *Flag) {
	if lockorder.Enabled {
		lockorder.Here().Give(lockorder.Gate, 0)
	}
	f.busy.Store(0)
}

// spinMax bounds the busy waiting for one flag before the processor is offered
// to others; a batch takes a few microseconds.
const spinMax = 100

// Stop closes the gate and returns when no goroutine is in a batch. The caller
// is not in one itself. An event loop does not wait for a script that runs for long: then
// Stop returns false and has done nothing.
func (g *Gate) Stop(loop bool) bool {
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Gate, 0)
	}
	g.mu.Lock()
	for g.closed.Load() != 0 { // a script has given mu back
		g.mu.Unlock()
		if loop {
			return false
		}
		g.await(false)
		g.mu.Lock()
	}
	g.closeAll()
	if lockorder.Enabled {
		lockorder.Here().Take(lockorder.Gate, 0)
	}
	return true
}

// closeAll closes the gate for everybody and waits until no goroutine is in a batch.
func (g *Gate) closeAll() {
	g.closed.Store(closed)
	for _, f := range *g.flags.Load() {
		for n := 0; f.busy.Load() != 0; n++ {
			if n >= spinMax {
				runtime.Gosched()
			}
		}
	}
}

// Start opens the gate again.
func (g *Gate) Start() {
	if lockorder.Enabled {
		lockorder.Here().Give(lockorder.Gate, 0)
	}
	given := g.given
	g.given = false
	g.set(0)
	if !given {
		g.mu.Unlock()
	}
}

// set changes the state of the gate to one in which waiting goroutines may pass.
func (g *Gate) set(state int32) {
	g.wake.Lock()
	g.closed.Store(state)
	g.open.Broadcast()
	g.wake.Unlock()
}

// LetLoopsPass has the gate ajar until the stopper calls KeepLoopsOut. Others who want to stop the
// world find out in the meantime that a script runs for long.
func (g *Gate) LetLoopsPass() {
	g.set(ajar)
	if !g.given {
		g.given = true
		g.mu.Unlock()
	}
}

// KeepLoopsOut closes the gate again, once every event loop that was waiting has passed.
func (g *Gate) KeepLoopsOut() {
	for g.waiting.Load() != 0 {
		runtime.Gosched()
	}
	g.closeAll()
}

// Closed reports whether anybody runs exclusively, or a script runs for long.
func (g *Gate) Closed() bool { return g.closed.Load() != 0 }
