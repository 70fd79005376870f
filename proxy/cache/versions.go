package cache

import (
	"hash/maphash"
	"sync/atomic"
)

// A server tells of a change on another connection than the one that has the reply to the write, and may do so later. So the proxy
// does not wait for the server: a write makes the cached replies of its keys void on all event loops before the write is sent, and no
// reply for these keys is cached until the write has its own reply.

// Versions tell all event loops of a pool whether a key may have changed. Keys with the same hash share a word:
//
//	40 bits: number of changes so far | 24 bits: clients with a write under way
type Versions struct {
	seed  maphash.Seed
	words [1 + allKeys]atomic.Uint64
}

const (
	allKeys   = 1 << 15 // index of the word that counts for every key
	oneChange = 1 << 24
)

// NewVersions returns the versions for all event loops of a pool.
func NewVersions() *Versions { return &Versions{seed: maphash.MakeSeed()} }

// wordOf returns the index of a key's word.
func (v *Versions) wordOf(key []byte) int32 { return int32(maphash.Bytes(v.seed, key) % allKeys) }

// version returns a number that differs after each change of the keys of a word. quiet says that no write of these keys is under way.
func (v *Versions) version(word int32) (version uint64, quiet bool) {
	version = v.words[word].Load() + v.words[allKeys].Load()
	return version, version%oneChange == 0
}

func (v *Versions) change(word int32)     { v.words[word].Add(oneChange) }
func (v *Versions) beginWrite(word int32) { v.words[word].Add(oneChange + 1) }
func (v *Versions) endWrite(word int32)   { v.words[word].Add(^uint64(0)) }
