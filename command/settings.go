package command

import (
	"strings"

	"kvorum/base/capability"
	"kvorum/config"
	"kvorum/data/object/hash"
	"kvorum/data/object/list"
	"kvorum/data/object/set"
	"kvorum/data/object/stream"
	"kvorum/data/object/zset"
)

// Settings is the configuration as handlers see it. It never changes: a change of the configuration
// publishes another one, which holds from the next batch of requests on.
//
// A handler that needs a directive reads it by name, for instance c.Config.Int("name"): that is a
// look-up in a map. A directive that is read for many requests or elements has a field here, and a
// line in Read.
type Settings struct {
	Config *config.View // all directives

	MaxBulk      int64    // proto-max-bulk-len: the longest string
	HLLSparseMax int64    // hll-sparse-max-bytes: the longest sparse HyperLogLog
	NotifyMask   uint32   // classes of keyspace events that are to be published
	LFU          *LFU     // set while access fields hold frequencies, nil while they hold times
	LRM          bool     // access fields hold the time of the last write: reads leave them alone
	Packing      Packing  // limits within which collections stay packed
	DumpForm     DumpForm // how DUMP writes values, and what RESTORE checks
	// SketchBytesMax is the size up to which clients can make a probabilistic value grow: the lesser of sketch-max-bytes and maxmemory.
	SketchBytesMax uint64
	// CompatibleWith is the version of Redis that must be able to take all data over, 702 for 7.2, or 0: clients cannot use
	// commands that came later.
	CompatibleWith int
	// AsRedis8 tells that announce-version is 8.0.0 or more: where Redis 7.2 and 8 differ, commands follow the newer one.
	//
	// COMPAT: announce-version: only some differences follow it.
	AsRedis8 bool
	// AsValkey9 tells that announce-version is 9.0.0 or more: commands take forms that only Valkey has, and Redis rejects.
	AsValkey9 bool
	// ImportMode is import-mode: no key is evicted, or removed because of its TTL unless a client writes to it.
	ImportMode bool
	// LazyExpire tells that the removal of expired keys is fed as UNLINK, else as DEL. LazyRemove
	// tells the same for keys that a command has left without elements.
	LazyExpire, LazyRemove bool

	// No directive has the two fields below: the engine sets them.

	// LongFrom is the number of elements from which on a command leaves its loop.
	LongFrom int
	// Unshared tells that the eviction policy tracks the use of each value. Redis does not share
	// small integers then.
	Unshared bool
}

// The values of announce-version from which on AsRedis8 and AsValkey9 are set.
const (
	versionRedis8 = 800
	// VersionValkey9 is 9.0.0 in the form of config.View.AnnouncedVersion.
	VersionValkey9 = 900
)

// Read takes the values of all directives over. What no directive says stays as it is.
func (s *Settings) Read(v *config.View) {
	limit := func(name string) int { return int(v.Int(name)) }
	s.Config = v
	s.MaxBulk = v.Int("proto-max-bulk-len")
	s.HLLSparseMax = v.Int("hll-sparse-max-bytes")
	s.SketchBytesMax = v.Memory("sketch-max-bytes")
	if limit := v.Memory("maxmemory"); limit != 0 {
		s.SketchBytesMax = min(s.SketchBytesMax, limit)
	}
	s.NotifyMask = uint32(v.NotifyEvents())
	s.LFU, s.LRM = nil, strings.HasSuffix(v.Enum("maxmemory-policy"), "-lrm")
	if strings.HasSuffix(v.Enum("maxmemory-policy"), "-lfu") {
		s.LFU = &LFU{LogFactor: limit("lfu-log-factor"), DecayTime: limit("lfu-decay-time")}
	}
	s.DumpForm.Version, s.DumpForm.Compress = v.RDBVersion(), v.Bool("rdbcompression")
	s.CompatibleWith, s.ImportMode = v.CompatibleWith(), v.Bool("import-mode")
	s.AsRedis8, s.AsValkey9 = v.AnnouncedVersion() >= versionRedis8, v.AnnouncedVersion() >= VersionValkey9
	s.DumpForm.OlderStreams = !capability.CompatibleWith(s.CompatibleWith).Has(capability.StreamState)
	s.LazyExpire, s.LazyRemove = v.Bool("lazyfree-lazy-expire"), v.Bool("lazyfree-lazy-server-del")

	p := &s.Packing
	p.Hash = hash.Limits{Entries: limit("hash-max-listpack-entries"), Value: limit("hash-max-listpack-value")}
	p.List = list.LimitsOf(limit("list-max-listpack-size"))
	p.List.Depth = limit("list-compress-depth")
	p.Set = set.Limits{
		Integers: limit("set-max-intset-entries"),
		Entries:  limit("set-max-listpack-entries"), Value: limit("set-max-listpack-value"),
	}
	p.ZSet = zset.Limits{Entries: limit("zset-max-listpack-entries"), Value: limit("zset-max-listpack-value")}
	p.Stream = stream.Limits{Bytes: limit("stream-node-max-bytes"), Entries: limit("stream-node-max-entries")}
}
