package keyspace

import (
	"kvorum/data/ds/table"
	"kvorum/data/ds/wheel"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// Eviction, as far as it concerns the data: drawing candidates, and finding a candidate again. The
// caller decides which candidate is evicted, and when.
//
// A draw is a run of buckets. Keys lie in buckets by their hash, so neighbours have nothing in
// common, and ten keys of one cache line are as good a sample as ten keys of ten lines. Each draw
// from a shard begins where the last one ended, like the hand of the CLOCK algorithm. This is
// sampling without replacement: it finds an old key after about half as many samples as random
// draws, and each sample costs a cache miss.
//
// The caller remembers the hash of a candidate and the handle of its record.
// When it is the candidate's turn, the caller looks again whether the record is still that of the
// key (FindRecord), and whether the key was used meanwhile.

// UsedBytes returns the bytes of all live blocks of the keyspace, including flushed data that are
// not yet freed. It takes no lock and reads a cache line per arena. While others write, the sum is
// not that of one instant.
func (ks *Keyspace) UsedBytes() int64 {
	sum := ks.timers.UsedBytes()
	for i := range ks.groups {
		sum += ks.groups[i].arena.UsedBytes()
	}
	if ks.compression.store.Used() {
		sum -= ks.temporaryBytes()
	}
	return sum
}

// SpanBytes returns the bytes of the spans that the keyspace's blocks lie in, including the free
// blocks in them. It takes no lock, like UsedBytes.
func (ks *Keyspace) SpanBytes() int64 {
	sum := ks.timers.SpanBytes()
	for i := range ks.groups {
		sum += ks.groups[i].arena.SpanBytes()
	}
	return sum
}

// collectMax is the largest number of records that a draw can be asked for.
const collectMax = 16

// Draw is a set of records that CollectNext, CollectRandom or SampleBucket has found: up to collectMax that were asked for, and the rest
// of the last record's bucket.
type Draw struct {
	handles [collectMax + table.SlotCount]mem.Handle
	n       int
	visits  uint32 // bit n: record n was visited since it was last drawn
}

// Records returns the records drawn: borrowed, good while the shard is locked.
func (d *Draw) Records() []mem.Handle { return d.handles[:d.n] }

// Visited reports whether record n of the draw was visited since it was last drawn, or since its
// insertion.
func (d *Draw) Visited(n int) bool { return d.visits>>n&1 != 0 }

// Visit marks the record as visited until it is drawn: see Draw. An access field counts eighths of
// a second; the mark tells which of the keys used in the same eighth were used again.
func (e Entry) Visit() {
	if !e.slot.Flag(table.Visited) {
		e.slot.SetFlag(table.Visited, true)
	}
}

// Visited reports whether the record is marked as visited.
func (e Entry) Visited() bool { return e.slot.Flag(table.Visited) }

// TakeVisit is Visited for a record that is being drawn: it clears the mark.
func (e Entry) TakeVisit() bool {
	visited := e.Visited()
	if visited {
		e.slot.SetFlag(table.Visited, false)
	}
	return visited
}

// clockHand is where the next draw from a shard begins. The table may have shrunk since the last one.
type clockHand struct {
	table  uint32 // among the tables of the shard
	bucket uint32
}

// CollectNext draws the next want (at most 16) or more records of one shard, whose lock the caller holds, and
// starts fetching them. It finds fewer records only when the shard has fewer. It clears their
// visited marks.
func (db *DB) CollectNext(shard, want int, d *Draw) {
	want = min(want, collectMax)
	if db.hands.Load() == nil && db.ShardLen(shard) > want {
		db.hands.CompareAndSwap(nil, new([ShardCount]clockHand))
	}
	hand := &clockHand{} // a draw that takes the whole shard can begin anywhere
	if hands := db.hands.Load(); hands != nil {
		hand = &hands[shard]
	}
	db.collect(shard, hand, want, d)
	d.prefetch()
}

// CollectRandom draws the records of one bucket of a shard, whose lock the caller holds. The random
// number r chooses the bucket. It finds no record only when the shard has none.
func (db *DB) CollectRandom(shard int, r uint32, d *Draw) {
	d.n, d.visits = 0, 0
	tables := uint32(len(db.tables) / ShardCount)
	for i := range tables {
		// Low bits of r choose the first table, high ones the bucket.
		hand := clockHand{table: (r + i) % tables}
		if t := &db.tables[shard+int(hand.table)*ShardCount]; t.Len() > 0 {
			hand.bucket = uint32(uint64(r) * uint64(t.Buckets()) >> 32)
			db.collect(shard, &hand, 1, d)
			return
		}
	}
}

// collect advances a hand through the buckets of a shard until it has drawn want records, or is back
// where it began.
func (db *DB) collect(shard int, hand *clockHand, want int, d *Draw) {
	d.n, d.visits = 0, 0
	tables := uint32(len(db.tables) / ShardCount)
	first := hand.bucket
	for passed := uint32(0); ; passed++ {
		t := &db.tables[shard+int(hand.table)*ShardCount]
		end := uint32(t.Buckets())
		if passed == tables {
			end = min(end, first)
		}
		for ; hand.bucket < end && d.n < want; hand.bucket++ {
			var recs []mem.Handle
			recs, d.visits = t.CollectVisits(int(hand.bucket), d.handles[:d.n], d.visits)
			d.n = len(recs)
		}
		if d.n >= want || passed == tables {
			return
		}
		*hand = clockHand{table: (hand.table + 1) % tables}
	}
}

// prefetch starts fetching the records drawn.
func (d *Draw) prefetch() {
	var addrs [16]uintptr
	for left := d.Records(); len(left) > 0; {
		n := min(len(left), len(addrs))
		for i, h := range left[:n] {
			addrs[i] = uintptr(mem.Ptr(h))
		}
		mem.Prefetch16(&addrs, n)
		left = left[n:]
	}
}

// fetch starts fetching the records of bucket i of a table.
func (d *Draw) fetch(t *table.Table, i int) {
	d.n = len(t.Collect(i, d.handles[:0]))
	d.prefetch()
}

// SampleTimers is wheel.Sample for the expiry timers of group i. It takes none if the group has more than timersMax.
func (db *DB) SampleTimers(i, timersMax int, r uint32, dst []wheel.Timer) int {
	g := &db.groups[i]
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.wheel == nil || g.wheel.Count() > timersMax {
		return 0
	}
	return g.wheel.Sample(r, dst)
}

// FindVolatile returns the entry of a key with a TTL that matches a timer, if there is one. The caller holds the lock of TimerShard.
func (db *DB) FindVolatile(t wheel.Timer) Entry {
	for l, more := db.lookupTimer(t), true; more; more = l.next() {
		for p := tableIn(db.tables, l.hash).Probe(l.hash); p.Next(); {
			if h := p.Handle(); object.Load(h)&object.FlagVolatile != 0 && stampHasTick(object.TimerStamp(h), t) {
				return Entry{h, p.Slot()}
			}
		}
	}
	return Entry{}
}

// GroupLen returns how many keys of the database are in group i (0 .. GroupCount-1), or how many
// keys with a TTL. It takes no lock.
func (db *DB) GroupLen(i int, volatile bool) int64 {
	if volatile {
		return db.groups[i].volatile.Load()
	}
	return db.groups[i].keys.Load()
}

// GroupShards is the number of shards of a group; number n of group i is shard
// i + n*GroupCount.
const GroupShards = ShardCount / GroupCount

// DropEmpty frees the table of a shard that has no key left. The caller holds the shard's lock.
// Without this call an empty table keeps a bucket or two, for a key that comes and goes.
func (db *DB) DropEmpty(shard int) {
	for i := shard; i < len(db.tables); i += ShardCount {
		if t := &db.tables[i]; t.Len() == 0 {
			t.Clear(db.ks.arenaOf(shard), t.Buckets()+1, nil)
		}
	}
}

// TableBytes returns the memory of the tables of count shards of the database, from first on. It
// locks one shard after the other; the caller is in a batch, or holds a pass.
func (db *DB) TableBytes(first, count int) (n int64) {
	for i := first; i < first+count; i++ {
		db.ks.Lock(i)
		for j := i; j < len(db.tables); j += ShardCount {
			n += int64(db.tables[j].Bytes())
		}
		db.ks.Unlock(i)
	}
	return n
}

// timerBytes is the size of a timer.
const timerBytes = 8

// TimerBytes returns the memory of the database's expiry timers, without the free places in the
// wheels' blocks.
func (db *DB) TimerBytes() int64 { return timerBytes * db.Timers() }

// FindRecord looks for the record rec among the database's keys with this hash, and returns its
// entry and its key. The caller holds the lock of the hash's shard; rec may be the handle of a
// record that is gone.
func (db *DB) FindRecord(hash uint64, rec mem.Handle) (e Entry, k Key, ok bool) {
	t := tableIn(db.tables, hash)
	for p := t.Probe(hash); p.Next(); {
		if p.Handle() != rec {
			continue
		}
		key := object.Key(rec)
		if db.ks.Hash(key) != hash {
			return Entry{}, Key{}, false // the block belongs to another key by now
		}
		return Entry{rec, p.Slot()}, Key{key, hash}, true
	}
	return Entry{}, Key{}, false
}
