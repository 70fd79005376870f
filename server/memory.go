package server

import (
	"math"
	"runtime"
	"runtime/debug"
	"slices"

	"kvorum/process"

	"kvorum/command"
	"kvorum/data/mem"
	"kvorum/engine/upkeep"
)

// The server's part of the memory limit: it tells the engine how much memory the process takes
// besides the data, returns free pages to the system faster while the process is too large, and
// keeps the Go heap small.

// tenacityUsec returns for how many microseconds a request may evict keys, by
// maxmemory-eviction-tenacity: 50 µs for each step up to 10, then 15 % more for each step; at 100
// there is no limit (-1).
func tenacityUsec(tenacity int64) int64 {
	const (
		linear    = 10
		stepUsec  = 50
		growth    = 1.15
		unlimited = 100
	)
	switch {
	case tenacity <= linear:
		return stepUsec * tenacity
	case tenacity < unlimited:
		return int64(linear * stepUsec * math.Pow(growth, float64(tenacity-linear)))
	}
	return -1
}

// warnOfAddressSpace logs how much data the server can hold, if the address space may run out before the memory does.
// That is not so on a small machine whose kernel has 39 bits of it, which leave room for about 190 GB.
func (s *Server) warnOfAddressSpace() {
	const ample = 4 // times the memory: for swap and fragmentation
	size, limited := mem.RangeBytes()
	if memory := process.AvailableMemory(); !limited || memory > 0 && size/ample >= memory {
		return
	}
	s.log.Warningf("WARNING: The address space of this process is limited (ulimit -v, vm.overcommit_memory 2, or the kernel), so there is room for "+
		"%d MB of data. The server exits if the dataset needs more: set maxmemory below that, or raise the limit.", size>>20)
}

// memoryLimit reads the limit from the configuration. cfgMu is held.
func (s *Server) memoryLimit() upkeep.Limit {
	policy, _ := upkeep.ParsePolicy(s.cfg.Enum("maxmemory-policy")) // the directive accepts only known policies
	return upkeep.Limit{
		Max:     int64(min(s.cfg.Memory("maxmemory"), math.MaxInt64)),
		Policy:  policy,
		Samples: int(s.cfg.Int("maxmemory-samples")),
		Usec:    tenacityUsec(s.cfg.Int("maxmemory-eviction-tenacity")),
		Lazy:    s.cfg.Bool("lazyfree-lazy-eviction"),

		Compression: s.compressionMode(),
	}
}

// warnOfMaxMemory is the hook of maxmemory. It warns if the new limit is below the memory in use.
func (s *Server) warnOfMaxMemory() error {
	if limit := int64(min(s.cfg.Memory("maxmemory"), math.MaxInt64)); limit > 0 && s.started() {
		if used := s.eng.UsedMemory(); limit < used {
			s.log.Warningf("WARNING: the new maxmemory value set via CONFIG SET (%d) is smaller than the current memory usage (%d). "+
				"This will result in key eviction and/or the inability to accept new write commands depending on the maxmemory-policy.", limit, used)
		}
	}
	return nil
}

// started reports whether the server accepts connections.
func (s *Server) started() bool {
	select {
	case <-s.ready:
		return true
	default:
		return false
	}
}

// goMemory is the part of used_memory that lies in the Go heap. What the server needs for itself is left out, so
// that a small maxmemory is there for the data, and so is garbage, because Redis has none.
//
// COMPAT: used-memory: the live bytes are those of the last garbage collections.
type goMemory struct {
	cycles uint64
	start  int64                // live bytes of an empty server
	live   int64                // live bytes at the last collection, without the buffers of clients
	before int64                // live at the collection before
	recent [recentBuffers]int64 // the newest sums of all clients' buffers
	next   int

	collectedMs int64 // when a collection was last asked for
}

const (
	// recentBuffers is how many sums of buffers are remembered. The largest is subtracted from the
	// live bytes, because it is not known which buffers existed during the collection: a sum is up to
	// two rounds old.
	recentBuffers = 4
	// ownGrowth is by how many bytes the live heap of the server may grow under load, beyond that of an empty
	// server, before the growth counts as used memory: event loops keep buffers for the next requests, and
	// replies are being made during a collection.
	ownGrowth = 16 << 20
	// startShown is how much of the live heap of an empty server used_memory shows, about as much as in Redis.
	startShown = 1 << 20
)

// note takes the stats of the Go runtime and the sum of the clients' buffers, and returns the
// bytes of the Go heap in use without these buffers and without what the server needs for itself. Only one
// goroutine may call it.
func (g *goMemory) note(f goStats, buffers int64) int64 {
	g.recent[g.next] = buffers
	g.next = (g.next + 1) % recentBuffers
	if f.gcCycles != g.cycles || g.start == 0 {
		g.cycles = f.gcCycles
		g.before = g.live
		g.live = max(f.liveBytes-slices.Max(g.recent[:]), 0)
	}
	if g.start == 0 {
		g.start, g.before = g.live, g.live
	}
	return min(g.start, startShown) + g.grown()
}

// grown returns by how many bytes the live heap exceeds what the server needs for itself. What was live at one
// collection only does not count: it may be replies that were being made.
func (g *goMemory) grown() int64 { return max(min(g.live, g.before)-g.start-ownGrowth, 0) }

// workingHeap finds the part of Go's heap that is working memory of commands, or its garbage. The runtime cannot tell, so what the heap
// gains while commands have declared working memory counts as theirs, up to workingTimes the declared amount.
type workingHeap struct {
	recent         [recentBuffers]int64 // the newest declared amounts
	next           int
	cycles         uint64 // garbage collections until something was last declared
	live, resident attributed
}

// workingTimes allows for slices that are copied to grow, for garbage, and for estimates that are too low.
const workingTimes = 8

// note takes what commands have declared since the last call, the growth of the live heap, and the resident bytes besides the data. It
// returns how many bytes of the last two are working memory.
func (h *workingHeap) note(declared int64, f goStats, live, resident int64) (ofLive, ofResident int64) {
	h.recent[h.next] = declared
	h.next = (h.next + 1) % len(h.recent)
	limit := workingTimes * slices.Max(h.recent[:])
	if limit > 0 {
		h.cycles = f.gcCycles
		limit += heapShareMin // the collector lets even small commands leave so much garbage
	}
	if f.gcCycles >= h.cycles+2 {
		h.live.part = 0 // what has survived a whole collection since belongs to no command
	}
	return h.live.note(live, limit), min(h.resident.note(resident, limit), f.heldBytes)
}

// repliesAsWorking returns the declared amount for the workingHeap that finds the garbage and the spare capacity of unsent replies.
// Their peak is measured, not estimated, so it needs less allowance.
func repliesAsWorking(peak int64) int64 {
	const negligible = 256 << 10
	if peak < negligible {
		return 0
	}
	return peak / 2
}

// usedMemory returns used_memory. The engine does not know of unsent replies, so it cannot evict keys for them.
func (s *Server) usedMemory() int64 { return s.eng.UsedMemory() + s.front.Memory.ReplyBytes() }

// attributed divides an amount of bytes into a part that has a known cause, and the rest.
type attributed struct{ part, rest int64 }

// note takes the new amount and returns the part. It gets all growth until it is most, and shrinks before the rest does.
func (a *attributed) note(amount, limit int64) int64 {
	a.part = max(min(amount-a.rest, max(a.part, limit)), 0)
	a.rest = amount - a.part
	return a.part
}

const (
	// purgeMax is how many bytes one round of cron returns to the system while the process is
	// larger than its limit.
	purgeMax = 64 << 20
	// When used memory exceeds the limit by collectOver bytes, noteMemory runs a garbage
	// collection, at most every collectEveryMs. While keys go for a heap that has grown, it runs one every
	// collectGrownMs: the heap may be smaller by now.
	collectOver    = 1 << 20
	collectEveryMs = 500
	collectGrownMs = 5000
)

// noteMemory keeps a sample for INFO, and tells the engine how much memory the process takes. If
// this is more than the limit, it returns free pages to the system at once.
func (s *Server) noteMemory(f goStats) {
	rss, anonymous := process.Resident()
	s.stats.sampled.Store(&sampledStats{goHeap: f, residentBytes: rss})
	limit := s.eng.Settings().Memory.Max
	stream, backlog, conns := s.repl.Memory()
	st := mem.ReadStats()
	declared := s.eng.TendWorkingMemory()
	if !s.ownsProcess {
		// The size of the heap and of the process say nothing about this server.
		s.eng.NoteMemory(stream+conns, 0, stream-backlog+conns)
		s.shareMemory(st.Resident + st.Metadata)
		s.stats.notePeak(s.usedMemory())
		return
	}
	replies := s.front.Memory.TakeReplyPeak()
	counted := s.goMem.note(f, s.front.Memory.BaseBytes()+replies+stream+conns) + stream + conns
	if s.ownResident == 0 {
		s.ownResident = max(anonymous-st.Resident, 0)
	}
	resident := anonymous - st.Resident - s.ownResident
	replyLive, replyResident := s.replyHeap.note(repliesAsWorking(replies), f, s.goMem.grown(), resident)
	workingLive, workingResident := s.working.note(declared, f, s.goMem.grown()-replyLive, resident-replyResident)
	s.eng.NoteMemory(counted-replyLive-workingLive, resident-replyResident-workingResident, stream-backlog+conns)
	s.shareMemory(st.Resident + st.Metadata)
	used := s.eng.UsedMemory()
	s.stats.notePeak(s.usedMemory())
	over, since := used-s.eng.NotCounted()-limit, s.clock.NowMs()-s.goMem.collectedMs
	if limit > 0 && (over > collectOver && since > collectEveryMs || over > -s.goMem.grown() && s.goMem.grown() > 0 && since > collectGrownMs) {
		s.goMem.collectedMs += since
		runtime.GC() // garbage of clients must not cause the eviction of keys
	}
	if excess := anonymous - s.ownResident - limit; limit > 0 && excess > 0 {
		mem.Purge(min(excess, purgeMax))
	}
}

// settleHeap runs the first garbage collection, so that the live heap is known, and records the
// result as the memory of an empty server. A shared heap is not collected.
func (s *Server) settleHeap() {
	if s.ownsProcess {
		runtime.GC()
		process.UnmapStartupPages()
	}
	s.noteAvailable(process.AvailableMemory())
	s.noteAddressSpace()
	s.noteMemory(readGo())
	s.stats.startBytes = s.eng.UsedMemory()
}

// Memory implements command.ReportHost.
func (r *reports) Memory() command.Memory {
	st := mem.ReadStats()
	m := command.Memory{
		Used: r.s.usedMemory(), Startup: r.s.stats.startBytes, ClientCount: r.s.front.Stats().Clients,
		Allocated: st.Total, Active: st.Spans, Resident: st.Resident, Process: process.ResidentBytes(),
	}
	r.s.stats.notePeak(m.Used)
	m.Peak = r.s.stats.peakBytes.Load()
	stream, backlog, conns := r.s.repl.Memory()
	m.Clients, m.Replicas, m.Backlog = r.s.front.Memory.Bytes(), stream-backlog+conns, backlog
	m.AOFBuffer = r.s.files.AOFPendingBytes()
	return m
}

// PurgeMemory implements command.ReportHost.
func (r *reports) PurgeMemory() {
	if r.s.ownsProcess {
		debug.FreeOSMemory()
	}
	mem.Purge(math.MaxInt64)
	mem.Purge(math.MaxInt64) // the first call has emptied the current spans, and the second one can return them
}
