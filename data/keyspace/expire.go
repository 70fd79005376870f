package keyspace

import (
	"kvorum/data/ds/wheel"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// TickMs is the length of a tick of the expiry wheels in milliseconds.
const TickMs = 64

// A timer carries 39 bits of its key's hash, enough to find the bucket and the tag of the key. No
// timer ever points to memory, so a key may move or go without anybody looking for its timer.
//
//	| generation 1 | tag 8 | shard 10 | bucket 21 |                       one table for each shard
//	| generation 1 | tag 8 | shard 10 | rest of the slot 4 | bucket 17 |  one table for each slot
//
// A record knows its valid timer by a stamp: the timer's generation (staletimers.go) and the low bits of its tick.
//
//	| generation 1 | tick 7 |
const (
	timerTag    = 8
	timerShard  = 10
	timerBucket = 21

	generationShift = timerTag + timerShard + timerBucket
	stampTickBits   = 7

	timerSlot       = 4  // bits of a slot that do not name the shard
	timerSlotBucket = 17 // bits of the bucket beside them
	slotRestShift   = shardShift + timerShard
)

// pinnedTicks is how many ticks later a timer fires again whose key is pinned when it expires.
const pinnedTicks = 2

// timerHash packs the parts of a hash that a lookup needs into 39 bits.
func (ks *Keyspace) timerHash(hash uint64) uint64 {
	if ks.bySlot {
		const rest = 1<<timerSlot - 1
		hash = hash&^(rest<<timerSlotBucket) | hash>>slotRestShift&rest<<timerSlotBucket
	}
	return hash>>56<<(timerShard+timerBucket) |
		uint64(ShardOf(hash))<<timerBucket |
		hash&(1<<timerBucket-1)
}

// unpackHash is the inverse of timerHash for all bits that a lookup uses in tables of up to
// 1<<timerSlotBucket buckets. In larger ones see timerLookup.
func unpackHash(t uint64) uint64 {
	return t>>(timerShard+timerBucket)<<56 |
		t>>timerBucket&shardMask<<shardShift |
		t>>timerSlotBucket&(1<<timerSlot-1)<<slotRestShift |
		t&(1<<timerBucket-1)
}

// keyBits returns what timerHash returned for the key of a timer.
func keyBits(t wheel.Timer) uint64 { return t.Hash() & (1<<generationShift - 1) }

// generationOf returns the generation of a timer, 0 or 1.
func generationOf(t wheel.Timer) uint64 { return t.Hash() >> generationShift }

// stamp returns what a record stores of its valid timer.
func stamp(generation, tick uint64) uint8 {
	return uint8(generation<<stampTickBits | tick&(1<<stampTickBits-1))
}

// stampHasTick reports whether a stamp is that of the timer t, or of a successor that the sweep has made for the same tick.
func stampHasTick(have uint8, t wheel.Timer) bool {
	return stamp(0, uint64(have)) == stamp(0, t.Tick())
}

// timerLookup goes through the hashes by which the record of a timer can be found. There is more
// than one only in tables so large that a timer does not name the bucket.
type timerLookup struct {
	hash   uint64
	bucket uint // number of low bits of the hash that the timer has
	end    uint64
}

func (db *DB) lookupTimer(t wheel.Timer) timerLookup {
	l := timerLookup{hash: unpackHash(keyBits(t)), bucket: timerBucket}
	if db.ks.bySlot {
		l.bucket = timerSlotBucket
		l.hash = l.hash&^(1<<timerBucket-1) | l.hash&(1<<timerSlotBucket-1)
	}
	l.end = l.hash&^(1<<shardShift-1) + 2*uint64(tableIn(db.tables, l.hash).Buckets()) // a table uses at most one bit more than it has buckets
	return l
}

// next moves to the next hash and reports whether there is one.
func (l *timerLookup) next() bool {
	l.hash += 1 << l.bucket
	return l.hash < l.end
}

// tickOf returns the first tick at which a key with this expiry time has expired.
func tickOf(expiryMs int64) uint64 { return uint64(expiryMs)/TickMs + 1 }

// setExpiry gives the record h a TTL. The record has an expiry field. A timer is added unless the
// record has one that fires early enough: such a timer is renewed when it fires (refreshing a TTL
// costs no memory).
func (db *DB) setExpiry(k Key, h mem.Handle, expiry int64) {
	expiry = min(expiry, object.ExpiryMax)
	g := &db.groups[ShardOf(k.Hash)&groupMask]
	if object.Load(h)&object.FlagVolatile == 0 {
		g.volatile.Add(1)
	}
	if last := object.LastExpiry(h); last != 0 && expiry >= last {
		object.SetExpiry(h, expiry, object.TimerStamp(h), true)
		return
	}
	db.addTimer(k, h, KeyExpired, expiry, tickOf(expiry))
}

// addTimer gives the record h of key k a new valid timer that fires at tick: for the key, or for its fields. It stores expiry as
// their expiry time.
func (db *DB) addTimer(k Key, h mem.Handle, what Expired, expiry int64, tick uint64) {
	shard := ShardOf(k.Hash)
	g := &db.groups[shard&groupMask]
	g.mu.Lock()
	if g.wheel == nil {
		g.wheel = wheel.New(db.ks.timers, db.ks.tick.Load())
	}
	generation := g.generation()
	setTimer(h, what, expiry, stamp(generation, tick))
	g.wheel.Add(tick, generation<<generationShift|db.ks.timerHash(k.Hash))
	if g.needsAssist() {
		db.assistSweep(g, shard)
	}
	g.mu.Unlock()
}

// setTimer stores the expiry time of a key or of its fields, and the stamp of their valid timer.
func setTimer(h mem.Handle, what Expired, expiry int64, stamp uint8) {
	if what == KeyExpired {
		object.SetExpiry(h, expiry, stamp, true)
	} else {
		object.SetFieldTimer(h, expiry, stamp)
	}
}

// applyTTL gives the record h, whose value was just overwritten, the TTL that ttl asks for. If ttl
// is an expiry time, the record has an expiry field.
func (db *DB) applyTTL(k Key, h mem.Handle, ttl TTL) {
	switch {
	case ttl >= 0:
		db.setExpiry(k, h, int64(ttl))
	case ttl == NoTTL:
		db.dropTTL(k, h)
	}
}

// dropTTL removes the TTL of the record h. The timer stays in the wheel, and h remembers it until it fires or is swept.
func (db *DB) dropTTL(k Key, h mem.Handle) {
	d := object.Load(h)
	if d&object.FlagVolatile == 0 {
		return
	}
	(d &^ object.FlagVolatile).Store(h)
	db.groups[ShardOf(k.Hash)&groupMask].volatile.Add(-1)
}

// SetExpire gives the key of e an expiry time in Unix milliseconds, at most object.ExpiryMax, and returns
// the key's new entry.
func (db *DB) SetExpire(k Key, e Entry, expiry int64) Entry {
	e = e.Stored()
	db.Preserve(k, e)
	if object.Load(e.Rec)&object.FlagExpiry == 0 {
		a := db.ks.arenaOf(ShardOf(k.Hash))
		h := db.ks.clone(a, e.Rec, k.Bytes, true)
		e.slot.Replace(h)
		mem.Free(e.Rec, mem.KindRecord)
		e.Rec = h
	}
	db.setExpiry(k, e.Rec, expiry)
	db.modified(k)
	return e
}

// Persist removes the TTL of the key of e and reports whether the key had one.
func (db *DB) Persist(k Key, e Entry) bool {
	e = e.Stored()
	if object.Load(e.Rec)&object.FlagVolatile == 0 {
		return false
	}
	db.Preserve(k, e)
	db.dropTTL(k, e.Rec)
	db.modified(k)
	return true
}

// AdvanceClock tells the keyspace the present time, at which new wheels start.
func (ks *Keyspace) AdvanceClock(nowMs int64) { ks.tick.Store(uint64(nowMs) / TickMs) }

// TakeExpired takes timers that are due at nowMs out of the wheel of one group (0 .. GroupCount-1) of the
// database, at most len(dst). It returns their number, and for how many milliseconds the oldest
// timer of the wheel has been due. Each timer must be handed to Fire.
func (db *DB) TakeExpired(i int, nowMs int64, dst []wheel.Timer) (n int, lagMs int64) {
	g := &db.groups[i]
	g.mu.Lock()
	if g.wheel != nil {
		now := uint64(nowMs) / TickMs
		lagMs = int64(g.wheel.Backlog(now)) * TickMs
		n = g.wheel.TakeExpired(now, dst)
	}
	g.mu.Unlock()
	return n, lagMs
}

// ExpiryRest returns for how many milliseconds from nowMs on nothing expires in the database, if no expiry time is
// set meanwhile: at most limitMs, and 0 if its wheels have work to do. Cost: a lock for each group.
func (db *DB) ExpiryRest(nowMs, limitMs int64) int64 {
	now := uint64(nowMs) / TickMs
	for i := range db.groups {
		g := &db.groups[i]
		g.mu.Lock()
		if g.wheel != nil && g.wheel.Count() > 0 {
			limitMs = int64(min(uint64(limitMs), g.wheel.Rest(now)*TickMs))
		}
		g.mu.Unlock()
	}
	return limitMs
}

// TimerShard returns the shard whose lock Fire needs for a timer.
func TimerShard(t wheel.Timer) int { return ShardOf(unpackHash(keyBits(t))) }

// TimerHash returns the part of the key's hash that a timer carries: enough for Hint.
func TimerHash(t wheel.Timer) uint64 { return unpackHash(keyBits(t)) }

// Fire looks up the key of a due timer and says what has expired at nowMs. After KeyExpired the caller
// deletes the key. After FieldsExpired it removes fields that have expired from the key's hash, and calls
// RescheduleFields unless no field is left. After NothingExpired there is nothing to do: Fire has
// renewed the timer if the key still needs one.
func (db *DB) Fire(t wheel.Timer, nowMs int64) (e Entry, k Key, expired Expired) {
	for l, more := db.lookupTimer(t), true; more; more = l.next() {
		for p := tableIn(db.tables, l.hash).Probe(l.hash); p.Next(); {
			h := p.Handle()
			ofKey, ofFields := countsOn(h, t)
			if !ofKey && !ofFields {
				continue
			}
			key := object.Key(h)
			full := db.ks.Hash(key)
			if db.ks.timerHash(full) != keyBits(t) {
				continue
			}
			k = Key{key, full}
			if ofKey && db.fireKey(k, h, nowMs) {
				return Entry{h, p.Slot()}, k, KeyExpired
			}
			if ofFields && db.fireFields(k, h, nowMs) {
				return Entry{h, p.Slot()}, k, FieldsExpired
			}
			return Entry{}, Key{}, NothingExpired
		}
	}
	return Entry{}, Key{}, NothingExpired
}

// Expired says what Fire found to have expired.
type Expired uint8

// What can expire.
const (
	NothingExpired Expired = iota
	KeyExpired
	FieldsExpired
)

// countsOn reports whether the record h needs the timer t for its key (ofKey), or for the fields
// of its hash (ofFields). The timer of another key may look the same.
func countsOn(h mem.Handle, t wheel.Timer) (ofKey, ofFields bool) {
	d, want := object.Load(h), stamp(generationOf(t), t.Tick())
	ofKey = d&object.FlagExpiry != 0 && object.TimerStamp(h) == want
	if d.HasFieldTimer() {
		expiry, have := object.FieldTimer(h)
		ofFields = expiry != 0 && have == want
	}
	return ofKey, ofFields
}

// fireKey reports whether the key of the record h has expired. If it has not, its timer, which is
// out of the wheel, is renewed or forgotten.
func (db *DB) fireKey(k Key, h mem.Handle, nowMs int64) bool {
	if object.Load(h)&object.FlagVolatile == 0 {
		object.SetExpiry(h, 0, 0, false) // the record has no timer any more
		return false
	}
	expiry := object.Expiry(h)
	tick := tickOf(expiry)
	if nowMs > expiry {
		if !db.ks.defersExpiry(k) {
			return true
		}
		tick = tickOf(nowMs) + pinnedTicks
	}
	db.addTimer(k, h, KeyExpired, expiry, tick)
	return false
}

// Timers returns the number of timers of the database, including stale ones that Sweep has not
// yet removed.
func (db *DB) Timers() int64 {
	n := int64(0)
	if db.ks.timers.UsedBytes() == 0 {
		return n // no database has any
	}
	for i := range db.groups {
		g := &db.groups[i]
		g.mu.Lock()
		if g.wheel != nil {
			n += int64(g.wheel.Count())
		}
		g.mu.Unlock()
	}
	return n
}
