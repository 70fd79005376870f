package keyspace

import (
	"kvorum/data/ds/wheel"
	"kvorum/data/mem"
	"kvorum/data/object"
)

// TickMs is the length of a tick of the expiry wheels in milliseconds.
const TickMs = 64

// A ticket carries 40 bits of its key's hash, enough to find the bucket and the tag of the key. No
// ticket ever points to memory, so a key may move or go without anybody looking for its ticket.
//
//	| tag 8 | shard 10 | bucket 22 |                       one table for each shard
//	| tag 8 | shard 10 | rest of the slot 4 | bucket 18 |  one table for each slot
const (
	ticketTag    = 8
	ticketShard  = 10
	ticketBucket = 22

	ticketSlot       = 4  // bits of a slot that do not name the shard
	ticketSlotBucket = 18 // bits of the bucket beside them
	slotRestShift    = shardShift + ticketShard
)

// pinnedTicks is how many ticks later a ticket fires again whose key is pinned when it is due.
const pinnedTicks = 2

// ticketHash packs the parts of a hash that a lookup needs into 40 bits.
func (ks *Keyspace) ticketHash(hash uint64) uint64 {
	if ks.bySlot {
		const rest = 1<<ticketSlot - 1
		hash = hash&^(rest<<ticketSlotBucket) | hash>>slotRestShift&rest<<ticketSlotBucket
	}
	return hash>>56<<(ticketShard+ticketBucket) |
		uint64(ShardOf(hash))<<ticketBucket |
		hash&(1<<ticketBucket-1)
}

// unpackHash is the inverse of ticketHash for all bits that a lookup uses in tables of up to
// 1<<ticketSlotBucket buckets. In larger ones see ticketLookup.
func unpackHash(t uint64) uint64 {
	return t>>(ticketShard+ticketBucket)<<56 |
		t>>ticketBucket&shardMask<<shardShift |
		t>>ticketSlotBucket&(1<<ticketSlot-1)<<slotRestShift |
		t&(1<<ticketBucket-1)
}

// ticketLookup goes through the hashes by which the record of a ticket can be found. There is more
// than one only in tables so large that a ticket does not name the bucket.
type ticketLookup struct {
	hash   uint64
	bucket uint // number of low bits of the hash that the ticket has
	end    uint64
}

func (db *DB) lookupTicket(t wheel.Ticket) ticketLookup {
	l := ticketLookup{hash: unpackHash(t.Hash()), bucket: ticketBucket}
	if db.ks.bySlot {
		l.bucket = ticketSlotBucket
		l.hash = l.hash&^(1<<ticketBucket-1) | l.hash&(1<<ticketSlotBucket-1)
	}
	l.end = l.hash&^(1<<shardShift-1) + 2*uint64(tableIn(db.tables, l.hash).Buckets()) // a table uses at most one bit more than it has buckets
	return l
}

// next moves to the next hash and reports whether there is one.
func (l *ticketLookup) next() bool {
	l.hash += 1 << l.bucket
	return l.hash < l.end
}

// tickOf returns the first tick at which a key with this due time has expired.
func tickOf(dueMs int64) uint64 { return uint64(dueMs)/TickMs + 1 }

// setDue gives the record h a TTL. The record has an expiry field. A ticket is added unless the
// record has one that fires early enough: such a ticket is renewed when it fires (refreshing a TTL
// costs no memory).
func (db *DB) setDue(k Key, h mem.Handle, due int64) {
	due = min(due, object.DueMax)
	g := &db.groups[ShardOf(k.Hash)&groupMask]
	if object.Load(h)&object.FlagVolatile == 0 {
		g.volatile.Add(1)
	}
	if last := object.LastDue(h); last != 0 && due >= last {
		object.SetDue(h, due, object.TicketTick(h), true)
		return
	}
	tick := tickOf(due)
	object.SetDue(h, due, uint8(tick), true)
	db.addTicket(g, tick, db.ks.ticketHash(k.Hash))
}

func (db *DB) addTicket(g *dbGroup, tick, hash uint64) {
	g.mu.Lock()
	if g.wheel == nil {
		g.wheel = wheel.New(db.ks.tickets, db.ks.tick.Load())
	}
	g.wheel.Add(tick, hash)
	g.mu.Unlock()
}

// applyTTL gives the record h, whose value was just overwritten, the TTL that ttl asks for. If ttl
// is a due time, the record has an expiry field.
func (db *DB) applyTTL(k Key, h mem.Handle, ttl TTL) {
	switch {
	case ttl >= 0:
		db.setDue(k, h, int64(ttl))
	case ttl == NoTTL:
		db.dropTTL(k, h)
	}
}

// dropTTL removes the TTL of the record h. The ticket stays in the wheel, and h remembers it.
func (db *DB) dropTTL(k Key, h mem.Handle) {
	d := object.Load(h)
	if d&object.FlagVolatile == 0 {
		return
	}
	(d &^ object.FlagVolatile).Store(h)
	db.groups[ShardOf(k.Hash)&groupMask].volatile.Add(-1)
}

// SetExpire gives the key of e a due time in Unix milliseconds, at most object.DueMax, and returns
// the key's new entry.
func (db *DB) SetExpire(k Key, e Entry, due int64) Entry {
	e = e.Stored()
	db.Preserve(k, e)
	if object.Load(e.Rec)&object.FlagExpiry == 0 {
		a := db.ks.arenaOf(ShardOf(k.Hash))
		h := db.ks.clone(a, e.Rec, k.Bytes, true)
		e.slot.Replace(h)
		mem.Free(e.Rec, mem.KindRecord)
		e.Rec = h
	}
	db.setDue(k, e.Rec, due)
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

// Due takes tickets that are due at nowMs out of the wheel of one group (0 .. GroupCount-1) of the
// database, at most len(dst). It returns their number, and for how many milliseconds the oldest
// ticket of the wheel has been due. Each ticket must be handed to Fire.
func (db *DB) Due(i int, nowMs int64, dst []wheel.Ticket) (n int, lagMs int64) {
	g := &db.groups[i]
	g.mu.Lock()
	if g.wheel != nil {
		now := uint64(nowMs) / TickMs
		lagMs = int64(g.wheel.Backlog(now)) * TickMs
		n = g.wheel.Due(now, dst)
	}
	g.mu.Unlock()
	return n, lagMs
}

// ExpiryRest returns for how many milliseconds from nowMs on nothing becomes due in the database, if no due time is
// set meanwhile: at most mostMs, and 0 if its wheels have work to do. Cost: a lock for each group.
func (db *DB) ExpiryRest(nowMs, mostMs int64) int64 {
	now := uint64(nowMs) / TickMs
	for i := range db.groups {
		g := &db.groups[i]
		g.mu.Lock()
		if g.wheel != nil && g.wheel.Count() > 0 {
			mostMs = int64(min(uint64(mostMs), g.wheel.Rest(now)*TickMs))
		}
		g.mu.Unlock()
	}
	return mostMs
}

// TicketShard returns the shard whose lock Fire needs for a ticket.
func TicketShard(t wheel.Ticket) int { return ShardOf(unpackHash(t.Hash())) }

// TicketHash returns the part of the key's hash that a ticket carries: enough for Hint.
func TicketHash(t wheel.Ticket) uint64 { return unpackHash(t.Hash()) }

// Fire looks up the key of a due ticket and says what is due at nowMs. After KeyDue the caller
// deletes the key. After FieldsDue it removes fields that are due from the key's hash, and calls
// RescheduleFields unless no field is left. After NothingDue there is nothing to do: Fire has
// renewed the ticket if the key still needs one.
func (db *DB) Fire(t wheel.Ticket, nowMs int64) (e Entry, k Key, due Due) {
	for l, more := db.lookupTicket(t), true; more; more = l.next() {
		for p := tableIn(db.tables, l.hash).Probe(l.hash); p.Next(); {
			h := p.Handle()
			ofKey, ofFields := countsOn(h, t)
			if !ofKey && !ofFields {
				continue
			}
			key := object.Key(h)
			full := db.ks.Hash(key)
			if db.ks.ticketHash(full) != t.Hash() {
				continue
			}
			k = Key{key, full}
			if ofKey && db.fireKey(k, h, nowMs) {
				return Entry{h, p.Slot()}, k, KeyDue
			}
			if ofFields && db.fireFields(k, h, nowMs) {
				return Entry{h, p.Slot()}, k, FieldsDue
			}
			return Entry{}, Key{}, NothingDue
		}
	}
	return Entry{}, Key{}, NothingDue
}

// Due says what Fire found to be due.
type Due uint8

// What can be due.
const (
	NothingDue Due = iota
	KeyDue
	FieldsDue
)

// countsOn reports whether the record h needs the ticket t for its key (ofKey), or for the fields
// of its hash (ofFields). The ticket of another key may look the same.
func countsOn(h mem.Handle, t wheel.Ticket) (ofKey, ofFields bool) {
	d := object.Load(h)
	ofKey = d&object.FlagExpiry != 0 && object.TicketTick(h) == uint8(t.Tick())
	if d.Ticketed() {
		due, tick := object.FieldTicket(h)
		ofFields = due != 0 && tick == uint8(t.Tick())
	}
	return ofKey, ofFields
}

// fireKey reports whether the key of the record h has expired. If it has not, its ticket, which is
// out of the wheel, is renewed or forgotten.
func (db *DB) fireKey(k Key, h mem.Handle, nowMs int64) bool {
	if object.Load(h)&object.FlagVolatile == 0 {
		object.SetDue(h, 0, 0, false) // the record has no ticket any more
		return false
	}
	due := object.Due(h)
	tick := tickOf(due)
	if nowMs > due {
		if !db.ks.Pins.Has(k) && !db.ks.Hides(k.Hash) {
			return true
		}
		tick = tickOf(nowMs) + pinnedTicks
	}
	object.SetDue(h, due, uint8(tick), true)
	db.addTicket(&db.groups[ShardOf(k.Hash)&groupMask], tick, db.ks.ticketHash(k.Hash))
	return false
}

// Tickets returns the number of tickets of the database, including stale ones that Sweep has not
// yet removed.
func (db *DB) Tickets() int64 {
	n := int64(0)
	if db.ks.tickets.UsedBytes() == 0 {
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

// staleMin is the number of stale tickets of a group that Sweep tolerates.
const staleMin = 4096

// Sweep removes stale tickets of one group of the database: keys that are deleted or overwritten
// leave theirs behind. It does nothing unless the group has more tickets than twice its volatile
// keys and timed hashes, plus staleMin. It looks at up to budget tickets and reports whether more
// is to do.
func (db *DB) Sweep(i, budget int) (more bool) { return db.SweepBeyond(i, budget, staleMin) }

// SweepBeyond is Sweep with another number of stale tickets that are tolerated.
func (db *DB) SweepBeyond(i, budget int, tolerated int64) (more bool) {
	g := &db.groups[i]
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.wheel == nil || int64(g.wheel.Count()) <= 2*(g.volatile.Load()+g.tickets())+tolerated {
		return false
	}
	return !g.wheel.Sweep(budget, db.ticketNeeded)
}

// ticketNeeded reports whether a record still needs the ticket. It runs under the group's lock, which
// comes after the shards' in the lock order, so it must not wait for a shard: a ticket whose shard
// is locked is kept.
func (db *DB) ticketNeeded(t wheel.Ticket) bool {
	shard := &db.ks.shards[TicketShard(t)]
	if !shard.mu.TryLock() {
		return true
	}
	defer shard.mu.Unlock()
	for l, more := db.lookupTicket(t), true; more; more = l.next() {
		for p := tableIn(db.tables, l.hash).Probe(l.hash); p.Next(); {
			h := p.Handle()
			if ofKey, ofFields := countsOn(h, t); ofFields || ofKey && object.LastDue(h) != 0 {
				return true
			}
		}
	}
	return false
}
