package engine

import (
	"runtime"
	"sync"
	"sync/atomic"

	"kvorum/command"
	"kvorum/data/keyspace"
)

// A hot spot is what a whole pipeline needs for itself: the shard of a hot key, or the gate, which scripts with undeclared keys close.
// Loops that compete for it command by command are slower than one loop, because the data move between their caches, and each unlock
// wakes a waiter in vain. So they take turns for whole pipelines, and meanwhile the others read and write their sockets.
//
// A turn is only scheduling. Each command still takes its own locks, so the clients of loops that do not wait get in between two
// commands. A loop that waits for a turn delays all its clients (docs/benchmarks.md has their latency). A client's previous pipeline
// predicts its hot spot. That lets a loop wait before it passes the gate, while it holds nothing, and a wrong prediction costs one wait.

// The values of command.HotSpot.
const (
	noSpot command.HotSpot = iota
	gateSpot
	firstShardSpot
	spotCount = firstShardSpot + keyspace.ShardCount
)

const (
	// pipelineMin is the number of commands from which on a turn pays for its handover, and pipelineBytesMin their least size.
	pipelineMin      = 32
	pipelineBytesMin = pipelineMin * len("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n")

	// commandsPerStopMax is how many commands may run between two exclusive ones if the gate is to be a hot spot. Longer runs are
	// worth executing in parallel.
	commandsPerStopMax = 50
)

// spotQueue is where loops wait for their turn at one hot spot.
type spotQueue struct {
	mu    sync.Mutex   // held during a turn
	loops atomic.Int32 // that hold mu or wait for it
}

// spotTurn is a worker's turn at a hot spot, and finds the hot spot of the pipeline that it serves.
type spotTurn struct {
	held *spotQueue // nil: the worker has no turn

	commands uint64          // of the session, before the pipeline
	stops    uint64          // how often the pipeline has closed the gate
	shard    command.HotSpot // of its first key; noSpot before that
	spread   bool            // it has keys of another shard, too
}

// beginTurn waits for the turn at the hot spot of a client that has sent a pipeline. The worker is outside of the gate. Only event
// loops take turns, because they pass the gate while a slow script rests.
func (w *Worker) beginTurn(s *command.Session, inputBytes int) {
	t := &w.turn
	t.commands, t.stops, t.shard, t.spread = s.Commands, 0, noSpot, false
	if s.HotSpot == noSpot || inputBytes < pipelineBytesMin || !w.place.flag.Loop {
		return
	}
	t.held = &w.e.hotSpots[s.HotSpot]
	t.held.loops.Add(1)
	t.held.mu.Lock()
}

// see takes note of the keys of a batch.
func (t *spotTurn) see(keys []keyspace.Key) {
	for i := 0; i < len(keys) && !t.spread; i++ {
		spot := firstShardSpot + command.HotSpot(keyspace.ShardOf(keys[i].Hash))
		if t.shard == noSpot {
			t.shard = spot
		}
		t.spread = spot != t.shard
	}
}

// release ends the worker's turn, if it has one, and reports whether another loop waits.
func (t *spotTurn) release() (awaited bool) {
	if t.held == nil {
		return false
	}
	awaited = t.held.loops.Add(-1) > 0
	t.held.mu.Unlock()
	t.held = nil
	return awaited
}

// handOver is release for a worker that has left the gate. Go runs a goroutine next on the processor that has woken it. So after a
// yield, the next loop begins at once, on the core whose cache has the data, and this one writes its replies on the core that was idle.
func (t *spotTurn) handOver() {
	if t.release() {
		runtime.Gosched()
	}
}

// predict remembers the hot spot of the pipeline that has just run, for the client's next one.
func (t *spotTurn) predict(s *command.Session) {
	switch commands := s.Commands - t.commands; {
	case commands < pipelineMin:
		s.HotSpot = noSpot
	case t.stops > 1 && t.stops*commandsPerStopMax >= commands:
		s.HotSpot = gateSpot
	case t.spread:
		s.HotSpot = noSpot
	default:
		s.HotSpot = t.shard
	}
}
