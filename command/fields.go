package command

import (
	"kvorum/data/keyspace"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/data/object/stream"
)

// expiredFieldsMax is the number of expired fields that a command removes from a hash that it uses. If
// more have expired, as when all got one TTL, the command treats the rest as absent; later commands
// and the background expiry remove them.
const expiredFieldsMax = 64

var hdelName = []byte("HDEL")

// FieldsNow returns the time for views of hashes: fields that expired before it count as absent.
// It is 0 for an AOF or a master, which say themselves which fields are gone.
func (c *Ctx) FieldsNow() int64 {
	if !c.mayExpire() {
		return 0
	}
	return c.Now
}

// PurgeExpiredFields removes expired fields from the hash of key k, which has fields with TTLs. If no field
// is left, e becomes the entry of an absent key. A session that may not decide that keys have
// expired removes no fields either.
//
// COMPAT: due-fields: Redis removes an expired field when a command names the field; other commands
// may still see it.
func (c *Ctx) PurgeExpiredFields(k keyspace.Key, e *keyspace.Entry) {
	expiry := object.NextFieldExpiry(e.Rec)
	if expiry < 0 || expiry >= c.Now || !c.mayExpire() || c.Kept(k) {
		return
	}
	if c.expireFields(c.DB, k, *e, expiredFieldsMax) {
		*e = keyspace.Entry{}
		return
	}
	c.DB.FieldsPersisted(k, e.Rec)
}

// PurgeExpiredField is PurgeExpiredFields for a command that looks at one field of a key of any type, and that is fed
// as it stands: if the field counts as absent for the command, it must be absent, too, where the
// command is replayed. So its removal is fed even if the field is kept here.
func (c *Ctx) PurgeExpiredField(k keyspace.Key, e *keyspace.Entry, field []byte) {
	if object.Load(e.Rec).Timed() {
		c.PurgeExpiredFields(k, e)
		FeedGone(c, k, *e, field)
	}
}

// FeedGone feeds the removal of a field that counts as absent but is still stored. e is the entry of a key
// of any type, or of an absent one.
func FeedGone(c *Ctx, k keyspace.Key, e keyspace.Entry, field []byte) {
	if c.Feed == nil || !c.mayExpire() || !e.OK() || !object.Load(e.Rec).Timed() {
		return
	}
	h := hash.Open(e.Rec)
	if expiry, ok := h.Expiry(field); ok && expiry != 0 && expiry < c.Now {
		c.feedRemoval(c.DB, hdelName, k, field)
	}
}

// ExpireFields removes up to limit expired fields from the hash of a key whose field timer has
// fired, and schedules the next timer. A stream forgets requests of its producers instead; each
// server does so by itself, and nothing is fed.
func (c *Ctx) ExpireFields(db *keyspace.DB, k keyspace.Key, e keyspace.Entry, limit int) {
	if e.Type() == object.Stream {
		db.Preserve(k, e)
		var s stream.Stream
		s.Open(e.Rec, nil)
		producers, _ := s.Producers()
		producers.Expire(c.Now)
		db.CountStream(k, e.Rec)
	} else if c.expireFields(db, k, e, limit) {
		return
	}
	db.RescheduleFields(k, e.Rec)
}

// expireFields removes up to limit expired fields and reports whether no field is left, so that the
// key was deleted.
func (c *Ctx) expireFields(db *keyspace.DB, k keyspace.Key, e keyspace.Entry, limit int) (gone bool) {
	db.Preserve(k, e)
	h := hash.Open(e.Rec)
	n := h.Expire(c.Now, limit, func(field []byte) {
		c.NoteField(field)
		if c.Feed != nil {
			c.feedRemoval(db, hdelName, k, field)
		}
	})
	c.St.ExpiredFields += uint64(n)
	c.NotifyFields(db.Index(), "hexpired", k.Bytes)
	if h.Stored() > 0 {
		db.Modified(k)
		return false
	}
	c.NotifyIn(db.Index(), NotifyGeneric, "del", k.Bytes)
	db.Delete(k, e)
	return true
}
