package engine

import (
	"slices"
	"sync"
	"sync/atomic"

	"kvorum/internal/lockorder"
	"kvorum/resp"
)

// The bound of working memory (command/workingmemory.go). With maxmemory, a long command reserves what it has declared before it begins, from
// one of two weighted semaphores: small commands have their own, so that they never wait for a large one.
//
// W1: the reservations of a lane fit its capacity, or there is only one. W2: the holder of a reservation waits neither for pins nor for
// admission, and for its client only clientTimeoutNs. So every wait for a reservation ends. W3: who waits for one holds nothing, except
// for the pins of a transaction. Such a command begins at once, against W1, if a master's stream or a role change waits for pins.
// W4: commands of a master, and those that stay on their loop, reserve nothing: each goroutine runs only one at a time.
//
// COMPAT: working-memory: long commands may wait for each other.

const (
	smallNeedMax  = 1 << 20 // bytes that a small command declares at most
	smallCapacity = 8 << 20
	// Large commands share 1/largeShare of maxmemory, and always largeCapacityMin bytes.
	largeShare       = 16
	largeCapacityMin = 24 << 20
	// clientTimeoutNs is how long a command whose reservation others want waits for its client to read, in all.
	clientTimeoutNs = 1_000_000_000
)

func largeCapacity(maxMemory int64) int64 { return max(maxMemory/largeShare, largeCapacityMin) }

// workingMemory is the working memory of all commands, in bytes.
type workingMemory struct {
	declared atomic.Int64 // by the commands that run
	peak     atomic.Int64 // of declared, since TendWorkingMemory

	mu           sync.Mutex // a leaf; guards the fields below
	small, large lane
	urgent       int // number of goroutines in awaitPinsUrgently
}

// lane is a weighted semaphore that serves in order.
type lane struct {
	capacity, reserved int64
	queue              []*reservation
}

// reservation is the share of one command in a lane.
type reservation struct {
	lane    *lane
	bytes   int64
	hasPins bool
	granted chan struct{}
}

// AddWorkingMemory implements command.World.
func (e *Engine) AddWorkingMemory(need, draft int) {
	if need != 0 {
		e.working.notePeak(e.working.declared.Add(int64(need)))
	}
	if draft != 0 {
		e.AddDrafts(int64(draft))
	}
}

func (m *workingMemory) notePeak(bytes int64) {
	for old := m.peak.Load(); bytes > old && !m.peak.CompareAndSwap(old, bytes); {
		old = m.peak.Load()
	}
}

// TendWorkingMemory returns the most working memory in bytes that commands have declared at one time since the last call. It also has
// commands check whether they have waited long enough for slow clients. One goroutine calls it, a few times per second.
func (e *Engine) TendWorkingMemory() (peak int64) {
	m := &e.working
	if m.hasQueue(&m.small) || m.hasQueue(&m.large) {
		e.long.wakeReplies()
	}
	peak = m.peak.Swap(0)
	m.notePeak(m.declared.Load())
	return peak
}

func (m *workingMemory) hasQueue(l *lane) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(l.queue) > 0
}

// reserve waits for the turn of a command, and returns nil if it needs none. The wait does not count as time of the command that replies to out.
func (e *Engine) reserve(bytes int, hasPins bool, out *resp.Writer) *reservation {
	m, maxMemory := &e.working, e.Settings().Memory.Max
	if bytes == 0 || maxMemory == 0 {
		return nil
	}
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Slot, 0)
	}
	l, capacity := &m.small, int64(smallCapacity)
	if bytes > smallNeedMax {
		l, capacity = &m.large, largeCapacity(maxMemory)
	}
	r := &reservation{lane: l, bytes: int64(bytes), hasPins: hasPins, granted: make(chan struct{})}

	m.mu.Lock()
	l.capacity, l.queue = capacity, append(l.queue, r)
	m.grantLocked(l)
	m.mu.Unlock()

	begin := e.clock.MonoNs()
	<-r.granted
	out.WaitedNs += e.clock.MonoNs() - begin
	return r
}

// release ends a reservation, which may be nil.
func (m *workingMemory) release(r *reservation) {
	if r == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r.lane.reserved -= r.bytes
	m.grantLocked(r.lane)
}

// grantLocked lets the commands begin whose turn has come.
func (m *workingMemory) grantLocked(l *lane) {
	first := true
	l.queue = slices.DeleteFunc(l.queue, func(r *reservation) bool {
		hasTurn := first && (l.reserved == 0 || l.reserved+r.bytes <= l.capacity)
		urged := r.hasPins && m.urgent > 0
		if !hasTurn && !urged {
			first = false
			return false
		}
		l.reserved += r.bytes
		close(r.granted)
		return true
	})
}

// awaitPinsUrgently is Pins.Await for those who must not wait behind the queue of clients: W3.
func (e *Engine) awaitPinsUrgently(seq uint64) {
	e.working.addUrgent(1)
	e.KS.Pins.Await(seq)
	e.working.addUrgent(-1)
}

func (m *workingMemory) addUrgent(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.urgent += n
	m.grantLocked(&m.small)
	m.grantLocked(&m.large)
}
