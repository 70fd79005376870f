package upkeep

import (
	"sync/atomic"

	"kvorum/base/clock"
)

// The limit of memory. Two amounts are held against it:
//
//	used      bytes of live blocks + what the server told of the rest: the live Go
//	          heap with the buffers of clients. This is used_memory, and it must
//	          not exceed the limit.
//	resident  bytes of the spans that blocks lie in + what is resident besides,
//	          as far as more than free pages. It may exceed the limit by slack.
//
// Evicting a key lowers the first amount at once, the second only when a span
// becomes empty. So while the second is too large compaction works harder, and
// used is held a little lower (trim) to leave holes that pay for its copying; if it
// were kept as high as the limit, spans of another size of values could only be had
// by copying the same blocks again and again.
//
// COMPAT: maxmemory-resident: resident memory is bounded too.
//
// Reading both costs two loads per arena. A worker does so once per batch and
// counts on with what the requests bring (evictor.headroom).

// Policy says which keys go when memory is short.
type Policy uint8

// The policies.
const (
	NoEviction Policy = iota
	AllKeysLRU
	AllKeysLFU
	AllKeysRandom
	VolatileLRU
	VolatileLFU
	VolatileRandom
	VolatileTTL
)

var policyNames = map[string]Policy{
	"noeviction": NoEviction, "allkeys-lru": AllKeysLRU, "allkeys-lfu": AllKeysLFU, "allkeys-random": AllKeysRandom,
	"volatile-lru": VolatileLRU, "volatile-lfu": VolatileLFU, "volatile-random": VolatileRandom, "volatile-ttl": VolatileTTL,
	// These differ from LRU in what counts as a use: see command.Settings.LRM.
	"allkeys-lrm": AllKeysLRU, "volatile-lrm": VolatileLRU,
}

// ParsePolicy returns the policy that maxmemory-policy names.
func ParsePolicy(name string) (p Policy, ok bool) {
	p, ok = policyNames[name]
	return p, ok
}

func (p Policy) volatile() bool { return p >= VolatileLRU }
func (p Policy) random() bool   { return p == AllKeysRandom || p == VolatileRandom }

// LFU reports whether the policy goes by how often keys are used.
func (p Policy) LFU() bool { return p == AllKeysLFU || p == VolatileLFU }

// LRU reports whether the policy goes by when keys were used.
func (p Policy) LRU() bool { return p == AllKeysLRU || p == VolatileLRU }

// TracksAccess reports whether the policy goes by when or how often keys are used.
func (p Policy) TracksAccess() bool { return p.LFU() || p.LRU() }

// Limit is the configuration of the limit.
type Limit struct {
	Max     int64 // bytes, 0: none
	Policy  Policy
	Samples int   // keys looked at for each one that goes
	Usec    int64 // the longest that one request works on eviction, negative: no limit
	Lazy    bool  // evicted keys are fed as UNLINK, not DEL

	Compression Compression
}

// Parts of the limit.
const (
	slackShare = 40       // resident may exceed it by a 40th ...
	slackMin   = 5 << 20  // ... or, if that is more, by about what an empty process takes
	boundMin   = 64 << 20 // a smaller limit holds for what is used only
	trimShare  = 16       // used is held lower by at most a 16th
	// tightShare is the part of the limit that one pass of compaction may take for
	// its copies.
	tightShare = 128
	tightMin   = 256 << 10
)

func slack(limit int64) int64 { return max(limit/slackShare, slackMin) }

// pressure is what the workers share about memory.
type pressure struct {
	outside    atomic.Int64 // bytes in use outside the keyspace
	resident   atomic.Int64 // bytes resident besides the keyspace's spans; may be negative
	notCounted atomic.Int64 // bytes of outside for which no key is to go
	drafts     atomic.Int64 // bytes of the keyspace that are working memory of commands
	baseline   atomic.Int64 // bytes in use that no writer waits for: backpressure.go

	exceededAt atomic.Int64 // tick since which the limit is exceeded, 0: it is not
	exceededNs atomic.Int64 // time in which it was, until then
}

// NoteMemory tells the engine what the process takes besides the keyspace: bytes in
// use (the live Go heap without what Hooks.ClientBytes counts), and bytes resident in neither the keyspace's spans nor
// free pages, both without what an empty server takes. The latter corrects for pages of spans that were never touched, and
// may be negative. notCounted is what the limit is not about: the stream that waits for
// replicas, for evictions would only make it longer. Any goroutine may call it; a few
// times per second will do.
func (s *Shared) NoteMemory(outside, resident, notCounted int64) {
	s.pressure.outside.Store(outside)
	s.pressure.resident.Store(resident)
	s.pressure.notCounted.Store(notCounted)
}

// AddDrafts changes by how many bytes of the keyspace the limit is not about, because they are working memory. Any goroutine.
func (s *Shared) AddDrafts(bytes int64) { s.pressure.drafts.Add(bytes) }

// NotCounted returns the bytes in use that the limit is not about, as last told.
func (s *Shared) NotCounted() int64 { return s.pressure.notCounted.Load() + s.pressure.drafts.Load() }

// UsedMemory returns used_memory: bytes of live blocks, those of clients, and those in
// use besides as last told. Cost: a load per arena. Any goroutine may call it.
func (s *Shared) UsedMemory() int64 {
	tracked, _ := s.tracking.Bytes()
	used := s.ks.UsedBytes() + tracked + s.pressure.outside.Load()
	if s.hooks.ClientBytes != nil {
		used += s.hooks.ClientBytes()
	}
	return used
}

// over returns by how much memory is short, negative when it is not, and how much
// of that is for holes in spans rather than for use.
//
// Without eviction holes do not count: a write is refused for what is in use only.
// Nor do they under a small limit, where what an empty process takes is more.
func (s *Shared) over(l *Limit) (missing, holes int64) {
	used := s.UsedMemory() // first, because a draft is declared before it grows
	limit := l.Max + s.NotCounted()
	missing = used - limit
	if missing > 0 && s.hooks.ClientExcess != nil {
		missing -= s.hooks.ClientExcess() // no key goes for what is on its way
	}
	if l.Policy == NoEviction || l.Max < boundMin {
		return missing, 0
	}
	holes = s.ks.SpanBytes() + s.pressure.resident.Load() - limit - slack(l.Max)
	holes -= max(missing, 0) // what is to be evicted anyway
	if holes <= 0 {
		return missing, 0
	}
	holes = min(holes, l.Max/trimShare)
	return missing + holes, holes
}

// noteExceeded keeps the time in which the limit was exceeded.
func (s *Shared) noteExceeded(over bool) {
	p := &s.pressure
	since := p.exceededAt.Load()
	switch {
	case over && since == 0:
		p.exceededAt.CompareAndSwap(0, max(s.clock.Ticks(), 1))
	case !over && since != 0 && p.exceededAt.CompareAndSwap(since, 0):
		p.exceededNs.Add(s.clock.TicksToNs(max(s.clock.Ticks()-since, 0)))
	}
}

// Exceeded returns for how long memory has been over the limit, in milliseconds: in
// all, and since it last went over, 0 if it is not.
func (s *Shared) Exceeded() (totalMs, currentMs int64) {
	p := &s.pressure
	current := int64(0)
	if since := p.exceededAt.Load(); since != 0 {
		current = s.clock.TicksToNs(max(s.clock.Ticks()-since, 0))
	}
	return (p.exceededNs.Load() + current) / clock.NsPerMs, current / clock.NsPerMs
}

// ResetExceeded zeroes the time for CONFIG RESETSTAT.
func (s *Shared) ResetExceeded() {
	s.pressure.exceededNs.Store(0)
	if s.pressure.exceededAt.Load() != 0 {
		s.pressure.exceededAt.Store(max(s.clock.Ticks(), 1))
	}
}
