package server

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"

	"kvorum/base/clock"
	"kvorum/base/rng"
	"kvorum/data/keyspace"
	"kvorum/frontend"
)

const (
	ttlSamples = 32  // volatile keys from which the average TTL is computed
	ttlKeys    = 192 // random keys among which they are looked for
	ttlDraws   = 512 // most buckets that are drawn for these: with hash tags, many are empty
)

// dbStats are the stats of one database.
type dbStats struct {
	keys, volatile, tickets int64
	timed                   int64 // hashes with TTLs of fields
	averageTTL              int64 // ms
	sampled, stale          int64 // volatile keys that were looked at, and how many of them had expired
}

// databases reads the stats of all databases. All loops stop for a microsecond, and again for
// each database with volatile keys.
func (r *report) databases() []dbStats {
	if r.dbs != nil {
		return r.dbs
	}
	ks := r.s.ks
	r.dbs = make([]dbStats, ks.DBCount())
	random := rng.New(uint64(r.nowMs))
	r.exclusive(func() {
		for i := range r.dbs {
			db := ks.DB(i)
			r.dbs[i] = dbStats{keys: db.UserLen(), volatile: db.VolatileLen(), tickets: db.Timers(), timed: db.TimedLen()}
		}
	})
	for i := range r.dbs {
		if r.dbs[i].volatile > 0 {
			r.exclusive(func() { r.dbs[i].sample(ks.DB(i), r.nowMs, random) })
		}
	}
	return r.dbs
}

// sample estimates the average time to live of a database's volatile keys, and counts how many of
// the keys that it looks at have expired. If volatile keys are rare among many others it may find
// none. All loops must be stopped.
func (f *dbStats) sample(db *keyspace.DB, nowMs int64, random *rng.Rand) {
	sum, n := int64(0), int64(0)
	add := func(e keyspace.Entry) {
		if e.Expiry() >= 0 && n < ttlSamples {
			sum += max(e.Expiry()-nowMs, 0)
			n++
			if e.Expiry() <= nowMs {
				f.stale++
			}
		}
	}
	if db.Len() < ttlDraws*keyspace.ShardCount/100 {
		// With few keys most draws would hit an empty place, and a walk over the table is short.
		first := random.Intn(keyspace.ShardCount)
		for i := 0; i < keyspace.ShardCount && n < ttlSamples; i++ {
			db.ScanShard((first+i)%keyspace.ShardCount, add)
		}
	} else {
		var draw keyspace.Draw
		for i, keys := 0, 0; i < ttlDraws && keys < ttlKeys && n < ttlSamples; i++ {
			db.SampleBucket(random.Intn(keyspace.ShardCount), random.Uint32(), random.Uint32(), &draw)
			for _, rec := range draw.Records() {
				add(keyspace.Entry{Rec: rec})
				keys++
			}
		}
	}
	f.sampled = n
	if n > 0 {
		f.averageTTL = sum / n
	}
}

func (r *report) tickets() (n int64) {
	for _, db := range r.databases() {
		n += db.tickets
	}
	return n
}

// pausedActions returns what CLIENT PAUSE postpones, in Valkey's words.
func (r *report) pausedActions() string {
	switch {
	case r.s.eng.PauseLeftMs(r.nowMs) == 0:
		return "none"
	case r.s.eng.PausesAll():
		return "all"
	}
	return "write"
}

// blockingKeys returns the number of keys that clients wait for.
func (r *report) blockingKeys() (n int) {
	if r.s.ks.Waits() {
		r.exclusive(func() { n = r.s.ks.WaitedKeys() })
	}
	return n
}

// blockingKeysGone returns the number of keys whose deletion clients also wait for.
func (r *report) blockingKeysGone() (n int) {
	if r.s.ks.Waits() {
		r.exclusive(func() { n = r.s.ks.WaitedKeysGone() })
	}
	return n
}

// sums returns the counts that the loops publish.
func (r *report) sums() *frontend.LoopSums {
	if !r.loopsRead {
		r.loops, r.loopsRead = r.s.front.SinceReset(), true
	}
	return &r.loops
}

func (r *report) ticksUs(ticks uint64) int64 {
	return r.s.clock.TicksToNs(int64(ticks)) / clock.NsPerUs
}

func (r *report) ticksMs(ticks uint64) int64 { return r.ticksUs(ticks) / clock.UsPerMs }

// commandUs returns the time that commands have taken, in microseconds.
func (r *report) commandUs() int64 {
	return r.ticksUs(r.counts().Ticks)
}

// ifThreaded returns n if there are several event loops, else 0: in Redis it counts the work of
// I/O threads.
func (r *report) ifThreaded(n uint64) uint64 {
	if len(r.s.front.Loops()) > 1 {
		return n
	}
	return 0
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// stalePercent returns the share of expired keys among the volatile keys that were looked at, in
// percent.
func (r *report) stalePercent() float64 {
	sampled, stale := int64(0), int64(0)
	for _, db := range r.databases() {
		sampled += db.sampled
		stale += db.stale
	}
	if sampled == 0 {
		return 0
	}
	return float64(stale) / float64(sampled) * 100
}

// usPerTurn returns the average length of a loop's round in the last samples, in microseconds.
func (st *stats) usPerTurn() uint64 {
	turns := st.turns.get()
	if turns == 0 {
		return 0
	}
	return st.turnNs.get() / turns / clock.NsPerUs
}

// clockName returns the name of the clock that ticks come from.
func clockName(c *clock.Clock) string {
	perUs := c.TicksPerMs() / clock.UsPerMs
	switch {
	case perUs == clock.NsPerUs:
		return "POSIX clock_gettime"
	case runtime.GOARCH == "arm64":
		return fmt.Sprintf("ARM CNTVCT @ %d ticks/us", perUs)
	}
	return fmt.Sprintf("X86 TSC @ %d ticks/us", perUs)
}

// build identifies the program.
type build struct {
	revision string // first 8 digits of the commit; zeros if unknown
	dirty    int
	id       string // 16 digits
}

// buildInfo reads what the Go compiler recorded about the source.
var buildInfo = sync.OnceValue(func() build {
	b := build{revision: "00000000"}
	hash := sha256.New()
	hash.Write([]byte(Version + runtime.Version() + runtime.GOOS + runtime.GOARCH))
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, set := range info.Settings {
			switch {
			case set.Key == "vcs.revision" && len(set.Value) >= len(b.revision):
				b.revision = set.Value[:len(b.revision)]
			case set.Key == "vcs.modified" && set.Value == "true":
				b.dirty = 1
			}
			hash.Write([]byte(set.Key + "=" + set.Value))
		}
	}
	const idBytes = 8
	b.id = hex.EncodeToString(hash.Sum(nil)[:idBytes])
	return b
})
