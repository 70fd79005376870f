package server

import (
	"math"
	"math/bits"
	"os"
	"runtime/debug"
	"runtime/metrics"

	"kvorum/data/mem"
	"kvorum/netloop/region"
)

// The Go heap has the buffers of clients and little else: the data are not in it. cron keeps it
// small: it sets the collector's limit, divides the memory that this process can have between the data and
// the clients, and gives memory back that clients needed once.
//
//	| data: package mem | clients | garbage | reserve |    memory that this process can have
//	                    |------ Go heap ----|

const (
	// gcPercent lets the Go heap grow to five times its live part between frequent collections. The heap
	// is small, because the data are not in it (docs/design/memory-and-collector.md).
	gcPercent = 400
	// heapGoalMin is the size to which the heap may grow at gcPercent whatever is in it: see gcPercentFor.
	heapGoalMin = 40 << 20
	// slowGCPercent is the most for a heap that has needed no collection for slowGCMs: more headroom would save next to no CPU.
	slowGCPercent = 100
	slowGCMs      = 5000
	// gcPercentMin is for a heap that is nearly all replication backlog. Each collection still has to sweep it.
	gcPercentMin = 5
	// sentinelGCPercent is for a Sentinel, which has all its state in the heap.
	sentinelGCPercent = 50
	// heapLimitMin is the size above which the Go heap may only grow to heapLimitTimes its live
	// part, so that many clients with large buffers do not cost five times as much. The limit
	// changes in steps of heapLimitStep, or of heapLimitFine below heapLimitMin.
	heapLimitMin   = 256 << 20
	heapLimitTimes = 2
	heapLimitStep  = 64 << 20
	heapLimitFine  = 1 << 20

	// Garbage and the Go runtime may take 1/heapShare of maxmemory, and always heapShareMin bytes.
	heapShare    = 64
	heapShareMin = 12 << 20

	// Of the memory that this process can have, 1/reserveShare is left to what nobody counts, such as
	// the system's buffers of sockets.
	reserveShare = 10
	// If maxmemory-clients is not set, clients may take 1/clientShare of the memory that the data leave,
	// and always 1/clientShareMin of all memory. The rest is for garbage: a reply that a client has
	// taken, or did not wait for, stays in memory until the next collection.
	clientShare    = 2
	clientShareMin = 16

	// Under ulimit -v, the heap may take 1/spaceShare of the address space beside the data: it never gives any back, and
	// large requests need the rest. heapSpaceMin is what the runtime has mapped for the heap at its start, and not used yet.
	spaceShare   = 2
	heapSpaceMin = 32 << 20
	// The runtime maps address space for the heap in steps of heapSpaceStep. It also needs some outside of the heap.
	heapSpaceStep    = 64 << 20
	heapSpaceOutside = 8 << 20
)

// noteAvailable takes the number of bytes of memory that this process can have, 0 if it is not known.
// Any goroutine may call it.
func (s *Server) noteAvailable(bytes int64) {
	if !s.availableFixed.Load() {
		s.available.Store(bytes)
	}
}

// shareMemory tells the clients how much memory they may take together beside dataBytes of data.
func (s *Server) shareMemory(dataBytes int64) {
	available := s.available.Load()
	left := available - available/reserveShare - dataBytes
	share := max(left/clientShare, available/clientShareMin)
	if space := s.heapSpace.Load(); space > 0 && (share == 0 || space/clientShare < share) {
		share = space / clientShare
	}
	s.front.Memory.Share.Store(share)
}

// noteAddressSpace finds how much address space ulimit -v leaves to Go's heap. It is called once, at the start: the data have
// a range of their own, and the heap reuses what it has mapped.
func (s *Server) noteAddressSpace() {
	mem.RangeBytes() // maps the range of the data, if nobody has yet
	if free := region.FreeAddressSpace(); free != math.MaxInt64 {
		s.heapSpace.Store(max(free, heapSpaceMin))
	}
}

// heapCapacity returns the size that Go's heap can have in the memory beside the data and the rest of the process; math.MaxInt64 if no limit
// is known. Any goroutine may call it.
func (s *Server) heapCapacity() int64 {
	if available, sample := s.available.Load(), s.stats.sampled.Load(); available > 0 && sample != nil {
		return available - available/reserveShare - max(sample.residentBytes-sample.goHeap.heldBytes, 0)
	}
	return math.MaxInt64
}

// heapFull implements engine.Hooks.HeapFull. Garbage does not count, so it collects before it says yes. A heap that is nearly
// full afterwards counts as full, because the next collection would follow at once.
func (s *Server) heapFull(more int64) bool {
	if s.heapFits(more, 8) {
		return false
	}
	debug.FreeOSMemory()
	return !s.heapFits(more, 4)
}

// heapFits reports whether the heap can grow by more bytes, and leave 1/unusedShare of its capacity unused.
func (s *Server) heapFits(more, unusedShare int64) bool {
	size := goHeapBytes() + more
	within := func(capacity int64) bool { return size <= capacity-capacity/unusedShare }
	if !within(s.heapCapacity()) {
		return false
	}
	// One large value may exceed the heap's share of the address space, if the space is there.
	space := s.heapSpace.Load()
	return space == 0 || within(space/spaceShare) || more > 0 && more <= spaceForLargeValues()
}

// spaceForLargeValues estimates how many bytes the heap can allocate in large pieces under ulimit -v: in the address space that it can
// still map, and in half of what it has mapped and does not use, which may be fragmented.
func spaceForLargeValues() int64 {
	unused := []metrics.Sample{{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(unused)
	unmapped := max(region.FreeAddressSpace()-heapSpaceOutside, 0) / heapSpaceStep * heapSpaceStep
	return unmapped + int64(unused[0].Value.Uint64()+unused[1].Value.Uint64())/2
}

// heapCeiling returns the size that the Go heap should not exceed, and the size that it must not exceed
// because there is no more memory.
func (s *Server) heapCeiling(f goStats) (want, ceiling int64) {
	others := max(s.stats.sampled.Load().residentBytes-f.heldBytes, 0)
	want, ceiling = heapCeiling(f.liveBytes, s.eng.Settings().Memory.Max, s.available.Load(), others)
	if space := s.heapSpace.Load(); space > 0 {
		ceiling = min(ceiling, max(space/spaceShare, f.liveBytes+f.liveBytes/4+heapShareMin))
	}
	return want, ceiling
}

// heapCeiling is Server.heapCeiling for a heap with live bytes in use. maxMemory is the limit of the data and
// available the memory that the process can have, 0 for none; others is what the process takes outside of the Go
// heap. Both results are more than live.
func heapCeiling(live, maxMemory, available, others int64) (want, ceiling int64) {
	want, ceiling = max(live*heapLimitTimes, heapLimitMin), math.MaxInt64
	if maxMemory > 0 {
		want = min(want, live+live/2+max(maxMemory/heapShare, heapShareMin))
	}
	if available > 0 {
		ceiling = max(available-available/reserveShare-others, live+live/4+heapShareMin)
	}
	return want, ceiling
}

// heapLimit controls Go's garbage collector. It does nothing if the environment has settings for
// the collector, or if the server shares the heap with another program.
type heapLimit struct {
	off        bool
	now        int64
	percent    int    // GOGC at present
	percentMax int    // GOGC of a small heap
	gcCycles   uint64 // goStats.gcCycles when percent was chosen
	chosenMs   int64  // and the time
}

func newHeapLimit(ownsProcess bool, percent int) *heapLimit {
	l := &heapLimit{percent: percent, percentMax: percent}
	l.off = !ownsProcess || os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != ""
	if !l.off {
		debug.SetGCPercent(percent)
	}
	return l
}

// adjustPercent chooses GOGC once after each collection: later, goStats.scanBytes would count the new garbage as well. It lowers GOGC if
// the next collection is long in coming.
func (l *heapLimit) adjustPercent(f goStats, backlogBytes, nowMs int64) {
	percent := l.percent
	switch {
	case l.off:
	case f.gcCycles != l.gcCycles:
		l.gcCycles, l.chosenMs = f.gcCycles, nowMs
		percent = gcPercentFor(f, backlogBytes, l.percentMax)
	case nowMs-l.chosenMs >= slowGCMs:
		percent = min(percent, slowGCPercent)
	}
	if percent != l.percent {
		l.percent = percent
		debug.SetGCPercent(percent)
	}
}

// gcPercentFor returns the GOGC for a heap that has just been collected.
//
// Headroom for garbage pays for the work of a collection, and the collector does not read buffers. So only memory with pointers earns
// percentMax, and a heap of buffers may double. Otherwise a collection that meets the buffers of an AOF rewrite or of a few large
// requests would let the heap grow by five times their size. The replication backlog reuses its pages, so it earns nothing: a server
// with a backlog has as much headroom as one without.
func gcPercentFor(f goStats, backlogBytes int64, percentMax int) int {
	live := max(f.liveBytes-backlogBytes, 0)
	garbage := max(f.scanBytes*int64(percentMax)/100, live, heapGoalMin-live)
	percent := 100 * garbage / max(f.liveBytes, 1)
	return int(min(max(percent, gcPercentMin), int64(percentMax)))
}

// adjust moves the soft limit of the Go heap to want bytes, but not beyond most, in steps.
func (l *heapLimit) adjust(want, ceiling int64) {
	step := int64(heapLimitStep)
	if want < heapLimitMin {
		step = heapLimitFine
	}
	want = (want + step - 1) / step * step
	if want > ceiling {
		step = max(int64(1)<<bits.Len64(uint64(ceiling))/64, heapLimitFine) // at most a 32nd of most
		want = ceiling / step * step
	}
	if l.off || want == l.now || want < l.now && want > l.now/2 && l.now <= ceiling {
		return
	}
	l.now = want
	debug.SetMemoryLimit(want)
}

// spareHeap finds memory of the Go heap that nobody will need soon. A collection would give it back to the
// system, but it does not begin before programs have asked for much new memory, and frequent commands
// ask for none.
type spareHeap struct {
	ticks     int
	allocated uint64 // goStats.allocated at the last check
}

const (
	spareTicks = 20       // rounds of cron between two checks
	spareMin   = 32 << 20 // less is not worth a collection
	spareShare = 16       // memory is spare if less than this part of it was allocated since the last check
)

// found reports whether there is spare memory. needed is the size of what is in use. cron calls it
// in each round.
func (h *spareHeap) found(f goStats, needed int64) bool {
	h.ticks++
	if h.ticks%spareTicks != 0 {
		return false
	}
	spare, grown := f.heldBytes-needed, int64(f.allocated-h.allocated)
	h.allocated = f.allocated
	return spare > spareMin && grown < spare/spareShare
}
