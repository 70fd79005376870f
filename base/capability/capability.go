// Package capability is the table of what each release of Redis and Valkey can load and replay. A master consults it for its replicas,
// an import for its targets, and compatible-with for the release that it names. A whole command has its release in its own row instead.
//
// All functions are pure.
package capability

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/base/nodeinfo"
)

// Capability is something that a server needs to load some data, or to replay some effect.
type Capability uint8

// The capabilities.
const (
	None             Capability = iota // every known server has it
	AbsoluteTTLs                       // the replication stream has no relative TTLs
	RDB10                              // version 10 of files and payloads
	RDB11                              // version 11
	FieldTTLs                          // HEXPIRE
	RedisFormats                       // the payloads and commands that Redis has added since Valkey was forked
	ValkeyFormats                      // those that Valkey has added
	ModuleTypes                        // JSON and the probabilistic types, without a module
	RedisJSON                          // all JSON commands, with the meaning that they have in Redis
	StreamReferences                   // KEEPREF, DELREF and ACKED
	StreamProducers                    // XADD IDMP
	StreamState                        // what XNACK, XADD IDMP and XCFGSET leave in a stream
	AtomicMigration                    // of slots
	Count
)

// Release is 100 times a major version plus the minor one: 702 is 7.2. 0 is unknown.
type Release = int

const never = 1 << 30

// since has the first releases with each capability. kvorum has all.
var since = [Count]struct{ redis, valkey Release }{
	AbsoluteTTLs:     {700, 700},
	RDB10:            {700, 700},
	RDB11:            {702, 702},
	FieldTTLs:        {704, 900},
	RedisFormats:     {704, never},
	ValkeyFormats:    {never, 900},
	ModuleTypes:      {800, never},
	RedisJSON:        {800, never},
	StreamReferences: {802, never},
	StreamProducers:  {806, never},
	StreamState:      {808, never},
	AtomicMigration:  {804, 900},
}

// InRedisSince returns the first release of Redis with a capability that Redis has.
func (c Capability) InRedisSince() Release { return since[c].redis }

// Peer is the software of a server. The zero value is unknown, and has no capability.
type Peer struct {
	Product nodeinfo.Product
	Release Release
}

// Parse returns the peer for a version such as 8.8.0.
func Parse(product nodeinfo.Product, version string) Peer {
	major, rest := leadingNumber(version) // what is no version counts as 0.0
	minor, _ := leadingNumber(strings.TrimPrefix(rest, "."))
	return Peer{product, 100*major + min(minor, 99)}
}

// leadingNumber splits a text after its first digits. It returns 0 and no rest if they are no number.
func leadingNumber(text string) (n int, rest string) {
	rest = strings.TrimLeft(text, "0123456789")
	n, err := strconv.Atoi(text[:len(text)-len(rest)])
	if err != nil {
		return 0, ""
	}
	return n, rest
}

// Of returns the peer that has replied to INFO server.
func Of(s nodeinfo.Status) Peer { return Parse(s.Product, string(s.Version)) }

// CompatibleWith returns the peer that must be able to take all data over under a value of compatible-with, where 0 is "newest".
func CompatibleWith(r Release) Peer {
	if r == 0 {
		return Peer{Product: nodeinfo.Kvorum}
	}
	return Peer{nodeinfo.Redis, r}
}

// Has reports whether the peer is known to have a capability.
func (p Peer) Has(c Capability) bool {
	switch p.Product {
	case nodeinfo.Redis:
		return p.Release >= since[c].redis
	case nodeinfo.Valkey:
		return p.Release >= since[c].valkey
	}
	return p.Product == nodeinfo.Kvorum
}

// RDBVersion returns the newest of the RDB versions 9 to 11, which all products share, that the peer reads.
func (p Peer) RDBVersion() int {
	switch {
	case p.Has(RDB11):
		return 11
	case p.Has(RDB10):
		return 10
	}
	return 9
}

// Version returns the release as in 7.2.
func (p Peer) Version() string { return fmt.Sprintf("%d.%d", p.Release/100, p.Release%100) }
