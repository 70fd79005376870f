package keyspace

import (
	"kvorum/data/mem"
	"kvorum/data/object"
)

// TTL says what a write does with the key's expiry.
type TTL int64

// A TTL is an expiry time in Unix milliseconds, or one of these.
const (
	NoTTL   TTL = -1 // the key has no TTL afterwards
	KeepTTL TTL = -2 // the key keeps the one it has
)

// SetString stores a string under a key, in place of a value of any type. e is the key's entry
// (zero if absent). access is the access field of a new key; an existing key keeps its own. value
// must not lie in the key's own record. It returns the new entry.
func (db *DB) SetString(k Key, e Entry, value []byte, ttl TTL, access uint32) Entry {
	enc, n := object.StringEncoding(value)
	return db.setString(k, e, value, enc, n, ttl, access)
}

// SetText is SetString for values that are stored as they are even if they read
// as integers: results of INCRBYFLOAT.
func (db *DB) SetText(k Key, e Entry, value []byte, ttl TTL, access uint32) Entry {
	return db.setString(k, e, value, object.TextEncoding(len(value)), 0, ttl, access)
}

// SetInt stores an integer as a string.
func (db *DB) SetInt(k Key, e Entry, n int64, ttl TTL, access uint32) Entry {
	if e.OK() && ttl == KeepTTL {
		d := object.Load(e.Rec)
		if d.Type() == object.String && d.Encoding() == object.EncInt {
			db.Preserve(k, e)
			object.SetIntAt(e.Rec, n)
			db.modified(k)
			return e
		}
	}
	return db.setString(k, e, nil, object.EncInt, n, ttl, access)
}

func (db *DB) setString(k Key, e Entry, value []byte, enc object.Encoding, n int64, ttl TTL, access uint32) Entry {
	shard := ShardOf(k.Hash)
	a := db.ks.arenaOf(shard)
	if !e.OK() {
		payload := object.StringPayload(enc, len(value))
		h := a.Alloc(object.Size(len(k.Bytes), payload, ttl >= 0), mem.KindRecord)
		object.WriteString(a, h, k.Bytes, value, enc, n, access, ttl >= 0)
		slot := db.insert(k, h)
		if ttl >= 0 {
			db.setExpiry(k, h, int64(ttl))
		}
		db.modified(k)
		return Entry{h, slot}
	}
	e = e.Stored()
	db.Preserve(k, e)
	if !overwrite(k, e, value, enc, n, ttl) {
		e.Rec = db.replaceString(k, e, value, enc, n, ttl)
	}
	db.applyTTL(k, e.Rec, ttl)
	db.modified(k)
	return e
}

// overwrite writes the string into the blocks of the old value of e, and reports whether it did:
// the old value must be a string, and new blocks would have to be of the same size.
func overwrite(k Key, e Entry, value []byte, enc object.Encoding, n int64, ttl TTL) bool {
	d := object.Load(e.Rec)
	expiry := d&object.FlagExpiry != 0
	if d.Type() != object.String || d.Compressed() || !expiry && ttl >= 0 {
		return false
	}
	blob := enc != object.EncInt && len(value) > object.InlineMax
	if d&object.FlagBlob != 0 || blob {
		return blob && d&object.FlagBlob != 0 && object.OverwriteBlob(e.Rec, value)
	}
	size := object.Size(len(k.Bytes), object.StringPayload(enc, len(value)), expiry)
	if mem.BlockSize(e.Rec) != mem.RoundSize(size) {
		return false
	}
	object.OverwriteString(e.Rec, value, enc, n)
	return true
}

// replaceString writes the string into a new record in place of the record of e. The new one has an
// expiry field if the old one has, or if ttl needs it.
func (db *DB) replaceString(k Key, e Entry, value []byte, enc object.Encoding, n int64, ttl TTL) mem.Handle {
	a := db.ks.arenaOf(ShardOf(k.Hash))
	old, d := e.Rec, object.Load(e.Rec)
	expiry := ttl >= 0 || d&object.FlagExpiry != 0
	h := a.Alloc(object.Size(len(k.Bytes), object.StringPayload(enc, len(value)), expiry), mem.KindRecord)
	object.WriteString(a, h, k.Bytes, value, enc, n, d.Access(), expiry)
	copyExpiry(h, old)
	e.slot.Replace(h)
	if d.HasFieldTimer() {
		db.groups[ShardOf(k.Hash)&groupMask].forget(old)
	}
	db.ks.release(old)
	return h
}

// copyExpiry copies expiry time, timer and volatility of old to h, when old has
// an expiry field; h then has one too.
func copyExpiry(h, old mem.Handle) {
	d := object.Load(old)
	if d&object.FlagExpiry != 0 {
		object.SetExpiry(h, object.LastExpiry(old), object.TimerStamp(old), d&object.FlagVolatile != 0)
	}
}

// Resize makes the string of e size bytes long, keeping its start; new bytes are zero, and the
// encoding becomes raw. It returns the new entry; object.WritableString gives its bytes. The caller
// has checked the type.
func (db *DB) Resize(k Key, e Entry, size int) Entry {
	e = db.Unshare(k, e, size)
	db.modified(k)
	return e
}

// Unshare is Resize without reporting a change: for commands that may find that they change
// nothing. A caller that changes something calls Modified.
func (db *DB) Unshare(k Key, e Entry, size int) Entry {
	db.Preserve(k, e)
	a := db.ks.arenaOf(ShardOf(k.Hash))
	if object.ResizeInPlace(a, e.Rec, size) {
		return e
	}
	var scratch [24]byte
	old := object.StringView(e.Rec, scratch[:])
	capacity := size
	if size > len(old) {
		capacity = object.Headroom(size)
	}
	e.Rec = db.regrow(k, e, old[:min(len(old), size)], size, capacity)
	return e
}

// Modified reports that the value of a key was changed in place.
func (db *DB) Modified(k Key) { db.modified(k) }

// regrow moves the string of e to a new record with space for capacity bytes.
func (db *DB) regrow(k Key, e Entry, start []byte, size, capacity int) mem.Handle {
	a := db.ks.arenaOf(ShardOf(k.Hash))
	old, d := e.Rec, object.Load(e.Rec)
	h := object.NewString(a, k.Bytes, start, size, capacity, d.Access(), d&object.FlagExpiry != 0)
	copyExpiry(h, old)
	e.slot.Replace(h)
	object.Free(old)
	return h
}

// Create stores a new string of size zero bytes under an absent key, for
// writing into it. Its encoding is raw.
func (db *DB) Create(k Key, size int, access uint32) Entry {
	a := db.ks.arenaOf(ShardOf(k.Hash))
	h := object.NewString(a, k.Bytes, nil, size, size, access, false)
	slot := db.insert(k, h)
	db.modified(k)
	return Entry{h, slot}
}

// Draft makes a record with a raw string of size bytes for key k. The record is not in the database
// yet. The string begins with start and is zero after it. e is the key's entry (zero if absent),
// access is as for SetString. The caller writes into object.WritableString of the record, while all
// entries and views stay valid, and then calls Publish.
func (db *DB) Draft(k Key, e Entry, start []byte, size int, access uint32) mem.Handle {
	expiry := false
	if e.OK() {
		d := object.Load(e.Rec)
		expiry, access = d&object.FlagExpiry != 0, d.Access()
	}
	return object.NewString(db.ks.arenaOf(ShardOf(k.Hash)), k.Bytes, start, size, size, access, expiry)
}

// Publish makes a draft the value of key k, without a TTL. The draft was made for k and its entry
// e; the old value may be of any type. It returns the new entry.
func (db *DB) Publish(k Key, e Entry, draft mem.Handle) Entry {
	if !e.OK() {
		e = Entry{draft, db.insert(k, draft)}
	} else {
		e = e.Stored()
		db.Preserve(k, e)
		old := e.Rec
		copyExpiry(draft, old)
		e.slot.Replace(draft)
		if object.Load(old).HasFieldTimer() {
			db.groups[ShardOf(k.Hash)&groupMask].forget(old)
		}
		db.ks.release(old)
		e.Rec = draft
		db.dropTTL(k, draft)
	}
	db.ScheduleFields(k, draft)
	db.modified(k)
	return e
}

// Rename moves the record of e from key k to key dst, which is absent, in the
// database to (it may be this one). The TTL goes with it; access becomes the
// access field, as of a new key. O(1): the value's blocks stay where they are.
func (db *DB) Rename(k Key, e Entry, to *DB, dst Key, access uint32) {
	e = e.Stored()
	db.Preserve(k, e) // walks must get the value under its old key, before the new key takes it over
	expiry := object.Expiry(e.Rec)
	h := db.ks.clone(db.ks.arenaOf(ShardOf(dst.Hash)), e.Rec, dst.Bytes, expiry >= 0)
	if object.Load(h)&object.FlagCut != 0 {
		db.ks.moveParts(h, ShardOf(dst.Hash))
	}
	db.unlink(k, e)
	db.modified(k)
	mem.Free(e.Rec, mem.KindRecord)
	to.Place(dst, h, expiry, access)
}

// CopyOf makes a copy of the record of e, of any database, for the key dst. The copy is in no table
// until the caller calls Place. CopyOf calls pause between the elements of a collection; if pause
// lets other commands run, the key of e must be pinned. O(size of the value).
func (db *DB) CopyOf(e Entry, dst Key, pause func()) mem.Handle {
	return object.Copy(db.ArenaOf(dst), e.Rec, dst.Bytes, e.Expiry() >= 0, pause)
}

// Place stores a record under the absent key k. The record was that of another key, or is a copy of
// one. expiry is its expiry time, -1 without a TTL.
func (db *DB) Place(k Key, h mem.Handle, expiry int64, access uint32) {
	Touch(h, access)
	db.ks.noteForeignValue(k, h)
	db.insert(k, h)
	if expiry >= 0 {
		db.setExpiry(k, h, expiry)
	}
	if object.Load(h).HasFieldTimer() {
		object.SetFieldTimer(h, 0, 0) // the old field timer carries the hash of another key
		db.ScheduleFields(k, h)
	}
	db.modified(k)
}
