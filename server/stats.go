package server

import (
	"kvorum/base/logx"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"kvorum/base/hist"
	"kvorum/data/mem"
)

// stats are the server's own counters; the engine and the frontend have others. Any goroutine may
// use them.
type stats struct {
	ops, inBytes, outBytes rate
	replIn, replOut        rate // the part of inBytes and outBytes between masters and replicas
	peakBytes              atomic.Int64
	startBytes             int64 // used memory at the start

	sampled atomic.Pointer[sampledStats] // newest sample by cron

	turns, turnNs rate
	forgetRates   atomic.Bool // the next sample forgets all earlier ones
}

// samples is how many measurements a rate is the average of.
const samples = 16

// rate is a speed per second, averaged over the last samples. One goroutine calls note; any
// goroutine may call get.
type rate struct {
	last   uint64
	ring   [samples]uint64
	next   int
	perSec atomic.Uint64
}

// note takes the present value of a counter; elapsed is the time since the last call.
func (r *rate) note(value uint64, elapsed time.Duration) {
	if value < r.last { // CONFIG RESETSTAT
		r.last = 0
	}
	r.ring[r.next] = uint64(float64(value-r.last) / elapsed.Seconds())
	r.next = (r.next + 1) % samples
	r.last = value
	sum := uint64(0)
	for _, v := range r.ring {
		sum += v
	}
	r.perSec.Store(sum / samples)
}

func (r *rate) get() uint64 { return r.perSec.Load() }

// Names of the Go runtime's metrics.
const (
	metricHeapLive = "/memory/classes/heap/objects:bytes"
	metricLive     = "/gc/heap/live:bytes"
	metricGCTotal  = "/cpu/classes/gc/total:cpu-seconds"
	metricGCIdle   = "/cpu/classes/gc/mark/idle:cpu-seconds"
	metricGCCycles = "/gc/cycles/total:gc-cycles"
	metricMapped   = "/memory/classes/total:bytes"
	metricReleased = "/memory/classes/heap/released:bytes"
	metricAllocs   = "/gc/heap/allocs:bytes"
	metricScan     = "/gc/scan/total:bytes"
)

// sampledStats are values that take long to read. INFO shows the newest sample,
// as in Redis.
type sampledStats struct {
	goHeap        goStats
	residentBytes int64 // 0 if it is not known
}

// goStats are stats of the Go runtime. Pages of package mem do not count.
type goStats struct {
	heapBytes int64 // live objects and garbage that has not been swept
	liveBytes int64 // live bytes at the last garbage collection
	scanBytes int64 // objects with pointers, stacks and globals: what the last collection has read, and what was allocated since
	gcCPUNs   int64 // CPU time of garbage collection, without marking on idle processors
	gcCycles  uint64
	heldBytes int64  // memory that the Go runtime has from the system
	allocated uint64 // bytes of all objects that were ever made
}

func readGo() (f goStats) {
	list := []metrics.Sample{{Name: metricHeapLive}, {Name: metricGCTotal}, {Name: metricGCIdle}, {Name: metricGCCycles}, {Name: metricLive},
		{Name: metricMapped}, {Name: metricReleased}, {Name: metricAllocs}, {Name: metricScan}}
	metrics.Read(list)
	pages := mem.GoHeapBytes()
	f.heapBytes = max(int64(list[0].Value.Uint64())-pages, 0)
	f.gcCPUNs = int64((list[1].Value.Float64() - list[2].Value.Float64()) * 1e9)
	f.gcCycles = list[3].Value.Uint64()
	f.liveBytes = max(int64(list[4].Value.Uint64())-pages, 0)
	f.heldBytes = max(int64(list[5].Value.Uint64()-list[6].Value.Uint64())-pages, 0)
	f.allocated = list[7].Value.Uint64()
	f.scanBytes = int64(list[8].Value.Uint64())
	return f
}

// goHeapBytes returns the size of Go's heap: live objects, and garbage that has not been swept.
func goHeapBytes() int64 {
	list := []metrics.Sample{{Name: metricHeapLive}}
	metrics.Read(list)
	return int64(list[0].Value.Uint64()) - mem.GoHeapBytes()
}

// notePeak remembers the largest used_memory seen.
func (st *stats) notePeak(used int64) {
	if used > st.peakBytes.Load() {
		st.peakBytes.Store(used) // two goroutines may overwrite each other's value: this costs one sample
	}
}

// ResetStats implements command.ReportHost.
func (r *reports) ResetStats() {
	r.s.eng.ResetTotals()
	r.s.eng.Users.Log.ResetCounts()
	r.s.ks.ResetFreed()
	r.s.files.ResetStats()
	r.s.front.ResetStats()
	r.s.repl.ResetStats()
	if r.s.plain != nil {
		r.s.plain.node.ResetErrors()
	}
	r.s.eng.Scripts.ForgetEvicted()
	r.s.stats.forgetRates.Store(true)
}

// Latencies implements command.ReportHost.
func (r *reports) Latencies() []*hist.Histogram { return r.s.eng.Latencies(r.s.eng.Exclusive) }

// sampleRates takes a sample of every counter that INFO shows per second.
func (r *reports) sampleRates(elapsed time.Duration) {
	sum := r.s.front.SumLoops()
	st := &r.s.stats
	if st.forgetRates.Swap(false) {
		for _, r := range []*rate{&st.ops, &st.inBytes, &st.outBytes, &st.replIn, &st.replOut, &st.turns, &st.turnNs} {
			r.ring = [samples]uint64{}
		}
	}
	st.ops.note(sum.Commands, elapsed)
	replIn, replOut := r.s.repl.Traffic().Received, r.s.repl.Traffic().Sent
	st.inBytes.note(sum.NetIn+replIn, elapsed)
	st.outBytes.note(sum.NetOut+replOut, elapsed)
	st.replIn.note(replIn, elapsed)
	st.replOut.note(replOut, elapsed)
	st.turns.note(sum.Cycles, elapsed)
	st.turnNs.note(sum.BusyNs+sum.SliceNs, elapsed)
}

// logScript logs a line of a script: engine.Hooks.OnScriptLog.
func (s *Server) logScript(level int, text string) { s.log.Log(logx.Level(level), text) }
