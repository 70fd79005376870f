package keyspace

import (
	"math/bits"
	"sync"

	"kvorum/data/ds/table"
	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/lockorder"
)

// A span is worth emptying if less than sparseFill percent of its blocks are live. In a fragmented arena, whose spans are less than
// fragmentedFull percent full on average, the limit is fragmentedFill: four bytes are copied at most for each one that comes back.
const (
	sparseFill     = 50
	fragmentedFill = 80
	fragmentedFull = 88
)

// A pass walks all keys of its group, which has to pay: a small arena must give back a gainShare of its spans, and gainBytesMin.
const (
	gainShare    = 16
	gainBytesMin = 64 << 10
)

// sparseBudget bounds the live bytes that one pass sets out to move, since the copies exist beside the originals until a span is empty.
// The groups of a pass share it, but each may move a sparseShare of its spans' bytes, up to the whole budget.
const (
	sparseBudget = 64 << 20
	sparseShare  = 16
)

// groupSet has bit i set for group i.
type groupSet uint32

// first returns the lowest group of a set that is not empty.
func (s groupSet) first() int { return bits.TrailingZeros32(uint32(s)) }

// rest returns the set without its lowest group.
func (s groupSet) rest() groupSet { return s & (s - 1) }

// noteForeignValue is called when the record h comes to key k from another key. RENAME does not copy a value, so its blocks may lie in the arena
// of another group. A pass over that arena must then walk the tables of k's group too. The note is never taken back: that would cost
// every deletion a look at the value's arena.
func (ks *Keyspace) noteForeignValue(k Key, h mem.Handle) {
	a, keyGroup := object.ValueArena(h), ShardOf(k.Hash)&groupMask
	if a == nil || a == ks.groups[keyGroup].arena {
		return
	}
	for i := range ks.groups {
		// Loading first keeps the cache line, which every allocation reads, shared between the cores.
		if host := &ks.groups[i]; host.arena == a && host.foreignGroups.Load()&(1<<keyGroup) == 0 {
			host.foreignGroups.Or(1 << keyGroup)
		}
	}
}

// withForeignGroups returns a group, its foreignGroups, theirs and so on. The keys of these groups lead to all values in their arenas.
func (ks *Keyspace) withForeignGroups(group int) (all groupSet) {
	for todo := groupSet(1) << group; todo != 0; todo &^= all {
		i := todo.first()
		all |= 1 << i
		todo |= groupSet(ks.groups[i].foreignGroups.Load())
	}
	return all
}

// compactor is the position of the pass that moves records out of sparse spans. One pass covers one
// group and its foreign groups: their sparse spans are marked, their shards' tables are walked in every database, and each
// record found in a marked span moves. A record is referenced from one slot, so a move is a copy
// and a rewritten slot. The blocks of a record's value move with it. A large value moves in parts,
// and the shard is unlocked in between: if records of its bucket come or go meanwhile, a value may
// be left out of this pass.
type compactor struct {
	mu     sync.Mutex
	active bool
	origin int      // the group that was last looked at for a pass
	groups groupSet // of the pass
	left   groupSet // groups whose tables are not done; the first one is being walked
	db     int
	table  int // the next table of the group is GroupCount further
	bucket int
	record int   // number of records of the bucket that are done
	part   int   // how much of the next record's value is done, as object.MoveValue counts
	moved  int64 // bytes moved since the start

	movedKeys, keptKeys int64 // see CompactedKeys
}

// CompactBegin starts a pass over the next group that has at least minBytes, or a gainShare of its
// spans, to give back and reports whether there is one.
func (ks *Keyspace) CompactBegin(minBytes int) bool {
	return ks.compactBegin(minBytes, func(a *mem.Arena, groups int) (fill, bytes int) {
		fill = sparseFill
		if 100*a.UsedBytes() < fragmentedFull*a.SpanBytes() {
			fill = fragmentedFill
		}
		return fill, min(max(sparseBudget/groups, int(a.SpanBytes()/sparseShare)), sparseBudget)
	})
}

// The limits of CompactTight. Groups that are fuller than tightFull percent are left alone. In
// other groups a span is emptied if it is less full than the group's average, which counts as at
// most tightFill percent.
const (
	tightFull = 94
	tightFill = 92
)

// CompactTight is CompactBegin for when memory is short: it empties spans that are less full than
// most, at whatever cost in copying. The copies of a pass exist beside the originals until a span
// is empty, so a pass moves at most budget bytes plus half of the free bytes in its groups' spans.
func (ks *Keyspace) CompactTight(budget int) bool {
	return ks.compactBegin(1, func(a *mem.Arena, groups int) (fill, bytes int) {
		held, used := a.SpanBytes(), a.UsedBytes()
		if held == 0 || 100*used > tightFull*held {
			return 0, 0
		}
		return min(max(int(100*used/held), sparseFill), tightFill), budget/groups + int(held-used)/2
	})
}

// compactAim returns the percentage below which a span of an arena is sparse, and the live bytes that a pass over so many groups may
// move in it; 0 percent leaves the arena out.
type compactAim func(a *mem.Arena, groups int) (fill, bytes int)

// compactBegin starts a pass over the next group whose sparse spans have at least minBytes to give back.
func (ks *Keyspace) compactBegin(minBytes int, aim compactAim) bool {
	c := &ks.compactor
	if lockorder.Enabled {
		lockorder.Here().Wait(lockorder.Compactor, 0)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active {
		return true
	}
	for range GroupCount {
		c.origin = (c.origin + 1) & groupMask
		groups := ks.withForeignGroups(c.origin)
		count := bits.OnesCount32(uint32(groups))
		if !markSparse(ks.groups[c.origin].arena, count, minBytes, aim) {
			continue
		}
		// The tables of the foreign groups are walked anyway, so the pass serves their arenas too.
		for s := groups &^ (1 << c.origin); s != 0; s = s.rest() {
			markSparse(ks.groups[s.first()].arena, count, minBytes, aim)
		}
		c.active, c.groups, c.left = true, groups, groups
		c.db, c.table = 0, groups.first()
		c.bucket, c.record, c.part = 0, 0, 0
		return true
	}
	return false
}

// markSparse marks the sparse spans of an arena for a pass over so many groups, if they have at least minBytes to give back.
func markSparse(a *mem.Arena, groups, minBytes int, aim compactAim) (marked bool) {
	fill, bytes := aim(a, groups)
	if fill == 0 {
		return false
	}
	minBytes = min(minBytes, max(int(a.SpanBytes()/gainShare), gainBytesMin))
	if a.MarkSparse(fill, bytes) < minBytes {
		a.UnmarkSparse()
		return false
	}
	return true
}

// CompactStep goes on with the pass for about budget buckets, those inside of large values
// included, and reports whether more is left. It takes the shard's lock itself.
func (ks *Keyspace) CompactStep(budget int) (more bool) {
	c := &ks.compactor
	if !c.mu.TryLock() {
		return true
	}
	defer c.mu.Unlock()
	var draw Draw
	for c.active && budget > 0 {
		db := ks.dbs[c.db]
		ks.Lock(c.table & shardMask)
		t := &db.tables[c.table]
		for ; c.bucket < t.Buckets() && budget > 0; budget-- {
			if c.bucket+1 < t.Buckets() {
				draw.fetch(t, c.bucket+1)
			}
			budget = c.moveBucket(ks, t, budget)
		}
		done := c.bucket >= t.Buckets()
		ks.Unlock(c.table & shardMask)
		if done {
			budget--
			c.advance(ks)
		}
	}
	return c.active
}

// moveBucket moves the records of a bucket, beginning where the last step stopped, and goes to the
// next bucket if it reaches the end. It returns what is left of the budget.
func (c *compactor) moveBucket(ks *Keyspace, t *table.Table, budget int) int {
	a := ks.arenaOf(c.table)
	n, stopped := 0, false
	t.Walk(c.bucket, func(s table.Slot) {
		n++
		if n <= c.record || stopped {
			return
		}
		h, before := s.Handle(), c.moved
		if ks.Pins.Any() && ks.shards[c.table&shardMask].pins != nil && ks.Pins.Has(ks.Key(object.Key(h))) {
			c.part = 0
			return // a long command is reading this record
		}
		if c.part == 0 && mem.Evacuating(h) {
			c.moved += int64(mem.BlockSize(h))
			h = object.Move(a, h)
			s.Replace(h)
		}
		moved, examined, next := object.MoveValue(a, h, c.part, budget)
		c.moved += int64(moved)
		if c.moved > before {
			c.movedKeys++
		} else {
			c.keptKeys++
		}
		budget -= examined
		c.part = next
		if next != 0 {
			c.record, stopped = n-1, true
		}
	})
	if !stopped {
		c.bucket++
		c.record, c.part = 0, 0
	}
	return budget
}

// advance goes to the next table, database or group, or the end of the pass.
func (c *compactor) advance(ks *Keyspace) {
	c.bucket, c.record, c.part = 0, 0, 0
	c.table += GroupCount
	if c.table < ks.tableCount() {
		return
	}
	c.table = c.left.first()
	c.db++
	if c.db < len(ks.dbs) {
		return
	}
	c.left = c.left.rest()
	if c.left != 0 {
		c.db, c.table = 0, c.left.first()
		return
	}
	c.active = false
	for s := c.groups; s != 0; s = s.rest() {
		ks.groups[s.first()].arena.UnmarkSparse()
	}
}

// CompactedKeys returns how many times compaction has moved a key, or a part of its value, and how many times it
// has looked at one without moving anything, since the start.
func (ks *Keyspace) CompactedKeys() (moved, kept int64) {
	ks.compactor.mu.Lock()
	defer ks.compactor.mu.Unlock()
	return ks.compactor.movedKeys, ks.compactor.keptKeys
}

// CompactedBytes returns the bytes moved by compaction since the start.
func (ks *Keyspace) CompactedBytes() int64 {
	ks.compactor.mu.Lock()
	defer ks.compactor.mu.Unlock()
	return ks.compactor.moved
}
