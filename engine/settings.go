package engine

import (
	"math"

	"kvorum/base/capability"
	"kvorum/command"
	"kvorum/config"
	"kvorum/data/load"
	"kvorum/engine/route"
	"kvorum/engine/upkeep"
	"kvorum/resp"
)

// Settings is the configuration as executing goroutines see it, handlers among them. It never
// changes: Apply publishes another one. A Worker looks for it once per batch, and after its own
// administrative commands.
type Settings struct {
	command.Settings // what handlers see, through Ctx

	Limits       resp.Limits // limits for requests of authenticated clients
	Memory       upkeep.Limit
	SlowlogUsec  int64          // slower commands are reported to OnSlow; negative: none
	LargeRequest int            // requests of at least this many bytes are reported to OnLargeRequest
	LargeReply   int            // replies of at least this many bytes are reported to OnLargeReply
	SlotLoad     *load.Slots    // counters for the load of each slot; nil unless cluster-slot-stats-enabled is on
	LatencyTrack bool           // record the latency histogram of each command
	LatencyMs    int64          // what takes as long is reported to OnLatency; 0: nothing
	TrackingMax  int64          // keys remembered for clients that cache; 0: no limit
	Route        route.Settings // what a node of a cluster serves while the cluster is down
	BusyMs       int64          // how long a script may run before clients get BUSY; 0: for ever
}

// Read takes the values of all directives over, but for Memory, which is not a directive alone.
func (s *Settings) Read(v *config.View) {
	s.Settings.Read(v)
	s.Limits.MaxBulk = s.MaxBulk
	s.SlowlogUsec = v.Int("slowlog-log-slower-than")
	s.LargeRequest, s.LargeReply = largeFrom(v.Int("commandlog-request-larger-than")), largeFrom(v.Int("commandlog-reply-larger-than"))
	if v.EnumBits("cluster-slot-stats-enabled")&(config.SlotStatsCPU|config.SlotStatsNet) == 0 || !v.Bool("cluster-enabled") {
		s.SlotLoad = nil
	} else if s.SlotLoad == nil {
		s.SlotLoad = new(load.Slots)
	}
	s.LatencyTrack = v.Bool("latency-tracking")
	s.LatencyMs = v.Int("latency-monitor-threshold")
	s.TrackingMax = v.Int("tracking-table-max-keys")
	s.BusyMs = v.Int("busy-reply-threshold")
	s.Route = route.Settings{ReadsWhenDown: v.Bool("cluster-allow-reads-when-down"), PubsubWhenDown: v.Bool("cluster-allow-pubsubshard-when-down")}
}

// largeFrom returns the smallest size in bytes that counts as large. A directive of -1 means that nothing is large.
func largeFrom(directive int64) int {
	if directive < 0 {
		return math.MaxInt
	}
	return int(directive)
}

// defaultSettings returns the settings of an engine that is given none.
func defaultSettings() Settings {
	const hllSparseMax = 3000 // the default of hll-sparse-max-bytes
	s := Settings{Limits: resp.DefaultLimits(), SlowlogUsec: -1, LargeRequest: math.MaxInt, LargeReply: math.MaxInt}
	s.Config = config.New(config.Options{}).Snapshot()
	s.SketchBytesMax = s.Config.Memory("sketch-max-bytes")
	s.HLLSparseMax, s.Packing, s.DumpForm = hllSparseMax, command.DefaultPacking(), command.DefaultDump()
	return s
}

// Settings returns the values in force. They must not be changed.
func (e *Engine) Settings() *Settings { return e.settings.Load() }

// CanAffordCopy implements command.World.
func (e *Engine) CanAffordCopy(bytes int) bool {
	limit := e.Settings().Memory.Max
	return limit == 0 || int64(bytes) <= max(largeCapacity(limit), limit+e.NotCounted()-e.UsedMemory())
}

// Apply puts other settings in force, from each goroutine's next batch on;
// for the caller's own, if a handler calls it, from the next command on.
func (e *Engine) Apply(s Settings) {
	s.MaxBulk = s.Limits.MaxBulk
	s.Unshared = s.Memory.Max > 0 && s.Memory.Policy.TracksAccess()
	if s.LongFrom == 0 {
		s.LongFrom = command.LongSteps
	}
	if s.ImportMode { // the source of the import decides which keys go
		s.Memory.Policy = upkeep.NoEviction
	}
	if compressAll {
		s.Memory.Compression = upkeep.CompressionStress
	}
	if old := e.settings.Load(); old == nil || old.Memory.Max != s.Memory.Max || old.Memory.Policy != s.Memory.Policy {
		e.ResetBaseline()
	}
	e.settings.Store(&s)
	e.switchUnusual(older, s.CompatibleWith != 0)
	e.switchUnusual(importing, s.ImportMode)
}

func (e *Engine) switchUnusual(bit uint32, on bool) {
	if on {
		e.unusual.Or(bit)
	} else {
		e.unusual.And(^bit)
	}
}

// SetLongFrom implements command.World.
func (e *Engine) SetLongFrom(n int) {
	s := *e.Settings()
	s.LongFrom = n
	e.Apply(s)
}

// MayFeed implements command.World.
func (e *Engine) MayFeed(c capability.Capability) bool { return e.Feed.MayUse(c) }

// Dialect implements command.World.
func (e *Engine) Dialect() command.Dialect { return command.Dialect(e.dialect.Load()) }

// SetDialect says where the commands come from that are replayed from now on.
func (e *Engine) SetDialect(d command.Dialect) { e.dialect.Store(uint32(d)) }

// CountUncertain implements command.World.
func (e *Engine) CountUncertain() int64 { return e.uncertain.Add(1) }

// Uncertain returns the number of calls of CountUncertain.
func (e *Engine) Uncertain() int64 { return e.uncertain.Load() }
