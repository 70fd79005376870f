package engine

import (
	"math"
	"sync/atomic"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
)

// With min-sync-replicas, a read at a replica waits only until the last writes to its own keys are committed. The stream records a key
// before it changes it, and the frontend looks the key up after the read, so no change that the read has seen is missed.

const (
	positionSets = 1 << 14 // takes 1 MB; with 10,000 uncommitted keys, one other key in 2,000 waits needlessly
	positionWays = 4
	readKeysMax  = 1024 // reads of more keys in one batch wait for all writes
)

// KeyPositions has, for each key, an upper bound of the position (see rules/quorum) at which the master's stream has last changed it.
// It is a set-associative cache that ignores databases. Only the goroutine of the stream records; any may read.
type KeyPositions struct {
	sets  atomic.Pointer[[positionSets]positionSet] // nil until something is recorded
	floor atomic.Uint64                             // bound for all keys; 0: nothing is known
	piece uint64                                    // position of the running piece of the stream; 0: it is not recorded
}

// positionSet fills one cache line. Its positions never decrease.
type positionSet struct {
	tags      [positionWays]atomic.Uint32
	positions [positionWays]atomic.Uint64
	evicted   atomic.Uint64 // bound for keys without an entry; stored before an entry is replaced, and loaded last
	_         [8]byte
}

// Invalidate says that data may have changed without a record. Nothing is known until the next BeginPiece. Any goroutine.
func (p *KeyPositions) Invalidate() { p.floor.Store(0) }

// BeginPiece has the writes of the stream recorded until EndPiece. before is the position of the data without them.
func (p *KeyPositions) BeginPiece(before, position uint64) {
	if p.sets.Load() == nil {
		p.sets.Store(new([positionSets]positionSet))
	}
	if p.floor.Load() == 0 {
		p.floor.Store(before)
	}
	p.piece = position
}

// EndPiece ends BeginPiece.
func (p *KeyPositions) EndPiece() { p.piece = 0 }

// Newest returns a position after which no key with one of these hashes has changed.
func (p *KeyPositions) Newest(hashes []uint64) uint64 {
	newest := p.floor.Load()
	if newest == 0 {
		return math.MaxUint64
	}
	for _, hash := range hashes {
		set, tag := p.locate(hash)
		for i := range set.tags {
			if set.tags[i].Load() == tag {
				newest = max(newest, set.positions[i].Load())
			}
		}
		newest = max(newest, set.evicted.Load())
	}
	return newest
}

// locate returns the set and the tag of a key. It mixes the hash, of which some bits are the same for all keys of a slot.
func (p *KeyPositions) locate(hash uint64) (set *positionSet, tag uint32) {
	hash = (hash ^ hash>>32) * 0x9e3779b97f4a7c15
	return &p.sets.Load()[hash>>48%positionSets], uint32(hash)
}

// prefetch starts to fetch the sets of keys that are about to be recorded.
func (p *KeyPositions) prefetch(keys []keyspace.Key) {
	if p.piece == 0 {
		return
	}
	for i := range min(len(keys), hintMax) {
		set, _ := p.locate(keys[i].Hash)
		mem.PrefetchValue(set)
	}
}

// recordKey notes that the running piece changes a key.
func (p *KeyPositions) recordKey(hash uint64) {
	set, tag := p.locate(hash)
	// oldest has a position and, below it, its way. Finding the minimum then takes no branches, which would be unpredictable.
	oldest := uint64(math.MaxUint64)
	for i := range set.tags {
		if set.tags[i].Load() == tag {
			set.positions[i].Store(p.piece)
			return
		}
		oldest = min(oldest, set.positions[i].Load()*positionWays+uint64(i))
	}
	way := oldest % positionWays
	set.evicted.Store(set.positions[way].Load())
	set.tags[way].Store(tag)
	set.positions[way].Store(p.piece)
}

// record notes what a command of the running piece may change.
func (p *KeyPositions) record(spec *command.Spec, keys []keyspace.Key) {
	switch {
	case spec != nil && len(keys) > 0 && (spec.Mode == command.LocksKeys || spec.Mode == command.FindsKeys):
		for _, key := range keys {
			p.recordKey(key.Hash)
		}
	case spec == nil || !changesNoKey(spec):
		if floor := p.floor.Load(); floor != 0 {
			p.floor.CompareAndSwap(floor, p.piece) // fails only after Invalidate
		}
	}
}

// changesNoKey reports whether a command without keys in a master's stream leaves all keys as they are.
func changesNoKey(spec *command.Spec) bool {
	switch spec.Name {
	case "ping", "replconf", "select", "multi", "publish", "spublish":
		return true
	}
	return false
}

// recordPositions is called before a request of the stream runs. A transaction counts for the piece that has its EXEC.
func (ms *masterStream) recordPositions(s *command.Session, spec *command.Spec, keys []keyspace.Key) {
	switch p := &ms.e.KeyPositions; {
	case p.piece == 0:
	case s.Txn != nil && spec != nil && spec.Mode == command.Transaction:
		var buffer [8]keyspace.Key
		for _, queued := range s.Txn.Queue {
			p.record(queued.Spec, ms.w.finder.append(buffer[:0], queued.Spec, queued.Args))
		}
	default:
		p.record(spec, keys)
	}
}

// noteRead adds the keys of a request to Session.ReadKeys if it reads nothing else at a replica, and reports whether it did.
func (p *KeyPositions) noteRead(s *command.Session, spec *command.Spec, keys []keyspace.Key) bool {
	if p.floor.Load() == 0 || len(keys) == 0 || len(s.ReadKeys)+len(keys) > readKeysMax {
		return false
	}
	readsOnlyItsKeys := spec.Flags&command.ReadOnly != 0 && spec.Mode == command.LocksKeys && !spec.MayBlock
	if !readsOnlyItsKeys || s.Txn != nil {
		return false
	}
	for _, key := range keys {
		s.ReadKeys = append(s.ReadKeys, key.Hash)
	}
	return true
}
