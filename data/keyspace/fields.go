package keyspace

import (
	"fmt"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// A hash with TTLs on fields has a second timer beside its key's, in the same wheel. This field
// timer is due when the next field expires, and names the key only; the hash knows which fields have
// expired. When the field that the timer was made for loses its TTL, or gets a later one, the timer
// stays, as with keys, and is renewed or dropped when it fires: a session whose field is refreshed
// at each request costs no memory.
//
// A stream has such a timer while it remembers requests of idempotent producers.

// ScheduleFields makes sure that a hash has a timer for the time when its next field expires. rec
// is the record of key k, of any type. The caller has given fields a TTL, or stored rec. For a stream
// it includes CountStream.
func (db *DB) ScheduleFields(k Key, rec mem.Handle) {
	d := object.Load(rec)
	if !d.HasFieldTimer() {
		return
	}
	if d.Type() == object.Stream {
		db.CountStream(k, rec)
	}
	expiry := object.NextFieldExpiry(rec)
	last, _ := object.FieldTimer(rec)
	if expiry < 0 || last != 0 && expiry >= last {
		return
	}
	if last == 0 {
		db.groups[ShardOf(k.Hash)&groupMask].countTimer(rec, 1)
	}
	db.addTimer(k, rec, FieldsExpired, expiry, tickOf(expiry))
}

// RescheduleFields is ScheduleFields for a hash whose field timer has fired.
func (db *DB) RescheduleFields(k Key, rec mem.Handle) {
	if expiry := object.NextFieldExpiry(rec); expiry >= 0 {
		db.addTimer(k, rec, FieldsExpired, expiry, tickOf(expiry))
		return
	}
	db.groups[ShardOf(k.Hash)&groupMask].forgetFields(rec)
	object.SetFieldTimer(rec, 0, 0)
}

// FieldsPersisted is called when a command has taken TTLs of fields away: a hash without any no longer counts as timed, so
// that files without TTLs can be read by older servers. The timer of the hash stays in the wheel and fires for nothing.
func (db *DB) FieldsPersisted(k Key, rec mem.Handle) {
	if object.NextFieldExpiry(rec) < 0 {
		db.groups[ShardOf(k.Hash)&groupMask].forgetFields(rec)
		object.SetFieldTimer(rec, 0, 0)
	}
}

// fireFields reports whether fields of the hash of record h have expired. If none has, the field timer,
// which is out of the wheel, is renewed or forgotten.
func (db *DB) fireFields(k Key, h mem.Handle, nowMs int64) bool {
	expiry := object.NextFieldExpiry(h)
	switch {
	case expiry < 0 || nowMs <= expiry:
		db.RescheduleFields(k, h)
	case db.ks.defersExpiry(k):
		db.addTimer(k, h, FieldsExpired, expiry, tickOf(nowMs)+pinnedTicks)
	default:
		return true
	}
	return false
}

// forget takes a record with HasFieldTimer that leaves the database out of the counts.
func (g *dbGroup) forget(rec mem.Handle) {
	g.forgetFields(rec)
	if object.Load(rec).Type() == object.Stream {
		g.countStream(rec, 0)
	}
}

// CountStream updates NewerStreams for the stream of key k. It must be called when
// object.NewerStream may have changed. O(groups).
func (db *DB) CountStream(k Key, rec mem.Handle) {
	db.groups[ShardOf(k.Hash)&groupMask].countStream(rec, newerStreams(rec))
}

// countStream has a stream count as n newer streams.
func (g *dbGroup) countStream(rec mem.Handle, n int64) {
	if change := n - object.StreamCounted(rec); change != 0 {
		g.newer.Add(change)
		object.SetStreamCounted(rec, n)
	}
}

// newerStreams returns 1 for a record that is an object.NewerStream, else 0.
func newerStreams(rec mem.Handle) int64 {
	if object.NewerStream(rec) {
		return 1
	}
	return 0
}

// NewerStreams returns the number of streams that need the RDB format of Redis 8.8.
func (db *DB) NewerStreams() int64 {
	n := int64(0)
	for i := range db.groups {
		n += db.groups[i].newer.Load()
	}
	return n
}

// forgetFields takes a record that has no field timer any more out of the count of these.
func (g *dbGroup) forgetFields(rec mem.Handle) {
	if expiry, _ := object.FieldTimer(rec); expiry != 0 {
		g.countTimer(rec, -1)
	}
}

func (g *dbGroup) countTimer(rec mem.Handle, change int64) {
	count := &g.timed
	if object.Load(rec).Type() == object.Stream {
		count = &g.streams
	}
	count.Add(change)
}

// timers returns the number of records with a field timer.
func (g *dbGroup) timers() int64 { return g.timed.Load() + g.streams.Load() }

// HasFieldTimers reports whether any hash or stream has a field timer.
func (db *DB) HasFieldTimers() bool {
	for i := range db.groups {
		if db.groups[i].timers() > 0 {
			return true
		}
	}
	return false
}

// TimedLen returns the number of hashes with a field timer: one of their fields has a TTL, or had
// one until lately.
func (db *DB) TimedLen() int64 {
	n := int64(0)
	for i := range db.groups {
		n += db.groups[i].timed.Load()
	}
	return n
}

// checkFields checks that the field timer of a hash is due no later than the next field expires, and
// returns 1 if the hash has such a timer.
func checkFields(h mem.Handle) (timed int64, err error) {
	if !object.Load(h).HasFieldTimer() {
		return 0, nil
	}
	last, _ := object.FieldTimer(h)
	if expiry := object.NextFieldExpiry(h); expiry >= 0 && (last == 0 || expiry < last) {
		return 0, fmt.Errorf("keyspace: a field of %q is due at %d, its ticket at %d", object.Key(h), expiry, last)
	}
	if last != 0 {
		timed = 1
	}
	return timed, nil
}
