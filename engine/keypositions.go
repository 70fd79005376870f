package engine

import (
	"math"
	"sync"
	"sync/atomic"

	"kvorum/command"
	"kvorum/data/keyspace"
	"kvorum/data/mem"
	"kvorum/feed"
)

// With min-sync-replicas, a read waits only until the last changes of its own keys are committed.
//
// K1: a change is recorded before others can see it. A replica's stream records the keys of a command before it executes the command.
// A master learns the position of a change only when the change is in the feed, and records it before it unlocks the keys (recorder.go).
// K2: the frontend looks a key up after the read, so it misses no change that the read has seen.
// K3: a change whose keys are not known, such as a flush, raises the floor, for which all keys wait.
//
// The positions are in a set-associative cache that ignores databases. An entry is one word, so that writers need no lock:
//
//	| position, 52 bits | tag of the key, 12 bits |
//
// K4: the position of an entry never decreases, and a new key replaces the oldest entry of its set. So a key without an entry has not
// changed after the oldest one.

const (
	positionSets = 1 << 13 // takes 512 KB; with 10,000 uncommitted keys, one other key in 3,000 waits needlessly
	positionWays = 8       // a set fills one cache line
	tagBits      = 12
	tagMask      = 1<<tagBits - 1
	readKeysMax  = 1024 // reads of more keys in one batch wait for all writes
)

// KeyPositions numbers the changes of a server (see rules/quorum), and has for each key an upper bound of the position of its last
// change. Any goroutine may use it, except where a method says otherwise.
type KeyPositions struct {
	feed  *feed.Feed
	added atomic.Uint64 // positions that are no effects of the feed

	switching sync.Mutex                                // orders Start and Stop
	sets      atomic.Pointer[[positionSets]positionSet] // nil while changes are not recorded
	complete  atomic.Bool                               // the floor and the sets cover all changes
	floor     atomic.Uint64                             // bound for all keys

	piece uint64 // position of the running piece of a master's stream; 0: it is not recorded
}

type positionSet [positionWays]atomic.Uint64

// Position returns the position of the newest change.
func (p *KeyPositions) Position() uint64 { return p.PositionOf(p.feed.Taken()) }

// PositionOf returns the position of an effect of the feed that came after the last Advance.
func (p *KeyPositions) PositionOf(effect uint64) uint64 { return effect + p.added.Load() }

// Advance counts a change that is no effect of the feed. It is called before clients can see the change.
func (p *KeyPositions) Advance() { p.added.Add(1) }

// Start has changes recorded, unless they are already. All keys count as changed at the present position.
func (p *KeyPositions) Start() {
	if p.complete.Load() {
		return
	}
	p.switching.Lock()
	defer p.switching.Unlock()
	if p.sets.Load() == nil {
		p.sets.Store(new([positionSets]positionSet))
	}
	// A writer that has found no sets had its position before, so the floor covers it.
	p.raiseFloor(p.Position())
	p.complete.Store(true)
}

// Stop says that data may change without a record. Until Start, reads wait for all changes.
func (p *KeyPositions) Stop() {
	p.switching.Lock()
	defer p.switching.Unlock()
	p.complete.Store(false)
	p.sets.Store(nil)
}

// BeginPiece has the writes of a master's stream recorded at a position, until EndPiece. By the goroutine of the stream.
func (p *KeyPositions) BeginPiece(position uint64) { p.piece = position }

// EndPiece ends BeginPiece.
func (p *KeyPositions) EndPiece() { p.piece = 0 }

// Newest returns a position after which no key with one of these hashes has changed.
func (p *KeyPositions) Newest(hashes []uint64) uint64 {
	// Newer sets may have replaced these before complete is loaded. Their floor then covers what these lack.
	sets := p.sets.Load()
	if sets == nil || !p.complete.Load() {
		return math.MaxUint64
	}
	newest := p.floor.Load()
	for _, hash := range hashes {
		index, tag := locate(hash)
		newest = max(newest, sets[index].newest(tag))
	}
	return newest
}

// locate returns the set and the tag of a key. It mixes the hash, of which some bits are the same for all keys of a slot.
func locate(hash uint64) (set, tag uint64) {
	hash = (hash ^ hash>>32) * 0x9e3779b97f4a7c15
	return hash >> 48 % positionSets, hash >> 32 & tagMask
}

// newest returns the bound for a key.
func (set *positionSet) newest(tag uint64) uint64 {
	own := uint64(0)
	for i := range set {
		if entry := set[i].Load(); entry&tagMask == tag {
			own = max(own, entry)
		}
	}
	// The key may have lost its entry during the first loop. Only entries that are loaded afterwards are certain to be newer (K4).
	oldest := uint64(math.MaxUint64)
	for i := range set {
		oldest = min(oldest, set[i].Load())
	}
	return max(own, oldest) >> tagBits
}

// record notes that a key has changed at a position.
func (set *positionSet) record(tag, position uint64) {
	for {
		way, entry := set.entryFor(tag)
		if set[way].CompareAndSwap(entry, max(position, entry>>tagBits)<<tagBits|tag) {
			return
		}
	}
}

// entryFor returns the entry of a key, or else the oldest one.
func (set *positionSet) entryFor(tag uint64) (way int, entry uint64) {
	entry = math.MaxUint64
	for i := range set {
		next := set[i].Load()
		if next&tagMask == tag {
			return i, next
		}
		if next < entry {
			way, entry = i, next
		}
	}
	return way, entry
}

// prefetch starts to fetch the sets of keys that are about to be recorded or looked up.
func (p *KeyPositions) prefetch(keys []keyspace.Key) {
	sets := p.sets.Load()
	if sets == nil {
		return
	}
	for i := range min(len(keys), hintMax) {
		index, _ := locate(keys[i].Hash)
		mem.PrefetchValue(&sets[index])
	}
}

// recordKey notes that the key with a hash has changed at a position.
func (p *KeyPositions) recordKey(hash, position uint64) {
	if sets := p.sets.Load(); sets != nil {
		index, tag := locate(hash)
		sets[index].record(tag, position)
	}
}

// raiseFloor notes that any key may have changed at a position.
func (p *KeyPositions) raiseFloor(position uint64) {
	for {
		floor := p.floor.Load()
		if floor >= position || p.floor.CompareAndSwap(floor, position) {
			return
		}
	}
}

// changesOnlyItsKeys reports whether a command can change no keys but those that it names. Keys that it finds expired are recorded by
// themselves.
func changesOnlyItsKeys(spec *command.Spec, keys []keyspace.Key) bool {
	return len(keys) > 0 && (spec.Mode == command.LocksKeys || spec.Mode == command.FindsKeys)
}

// record notes what a command of the running piece may change.
func (p *KeyPositions) record(spec *command.Spec, keys []keyspace.Key) {
	switch {
	case spec != nil && changesOnlyItsKeys(spec, keys):
		for _, key := range keys {
			p.recordKey(key.Hash, p.piece)
		}
	case spec == nil || !changesNoKey(spec):
		p.raiseFloor(p.piece)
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

// noteRead adds the keys of a read to Session.ReadKeys if its reply needs to wait only for them, and reports whether it did.
func (w *Worker) noteRead(s *command.Session, spec *command.Spec, keys []keyspace.Key) bool {
	if len(keys) == 0 || len(s.ReadKeys)+len(keys) > readKeysMax || w.unusual&ownWrites != 0 || w.relays {
		return false
	}
	if spec.Mode != command.LocksKeys || spec.MayBlock || s.Txn != nil {
		return false
	}
	for _, key := range keys {
		s.ReadKeys = append(s.ReadKeys, key.Hash)
	}
	return true
}
