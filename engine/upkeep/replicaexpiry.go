package upkeep

import (
	"sync"
	"sync/atomic"

	"kvorum/command"
	"kvorum/data/keyspace"
)

// A replica whose clients may write: keys that expire by a client's wish, not by the
// master's, are in no stream, so nobody else will delete them. They are remembered, and
// deleted here when they have expired.

const (
	ownSampleSize = 64      // remembered keys in one sample
	ownFew        = 16      // sampling goes on until fewer keys of a sample can be forgotten
	ownMax        = 1 << 22 // most keys that are remembered; further ones are deleted only when a command finds them expired
)

// ownKeys are the keys that expire by the wish of a replica's clients.
type ownKeys struct {
	count atomic.Int64
	mu    sync.Mutex
	keys  map[ownKey]struct{}
}

type ownKey struct {
	db  int
	key string
}

// forget empties the set after a promotion: a master deletes all expired keys.
func (o *ownKeys) forget() {
	if o.count.Load() == 0 {
		return
	}
	o.mu.Lock()
	o.keys = nil
	o.count.Store(0)
	o.mu.Unlock()
}

// OwnExpiring returns how many keys a writable replica will delete by itself.
// COMPAT: repl-own-keys: each such key is counted.
func (s *Shared) OwnExpiring() int64 { return s.own.count.Load() }

// NoteOwn remembers the keys of the running command that have an expiry time now. The locks
// of the keys are held.
func (k *Maintainer) NoteOwn() {
	c := k.ctx
	if c.Sess.Flags&command.Internal != 0 {
		return
	}
	for _, key := range c.Keys {
		e := c.DB.Find(key)
		if !e.OK() || e.Expiry() < 0 {
			continue
		}
		own := &k.s.own
		own.mu.Lock()
		if own.keys == nil {
			own.keys = make(map[ownKey]struct{})
		}
		if len(own.keys) < ownMax {
			own.keys[ownKey{c.DB.Index(), string(key.Bytes)}] = struct{}{}
		}
		own.count.Store(int64(len(own.keys)))
		own.mu.Unlock()
	}
}

// expireOwn samples the remembered keys until the slice ends, or until few of them have expired.
func (x *expirer) expireOwn(end int64) {
	x.ownOvertime.begin(end, x.ownBusy)
	x.ownBusy = false
	for x.s.own.count.Load() > 0 && x.s.expiry.on.Load() {
		forgotten := x.sampleOwn()
		if forgotten < ownFew {
			return
		}
		if x.ownOvertime.isOver(forgotten) {
			x.ownBusy = true
			x.ownOvertime.pause()
			return
		}
	}
}

// sampleOwn deletes the keys of a sample that have expired, and forgets them and those that do not expire any more.
func (x *expirer) sampleOwn() (forgotten int) {
	own := &x.s.own
	var list [ownSampleSize]ownKey
	n := 0
	own.mu.Lock()
	for k := range own.keys {
		list[n] = k
		n++
		if n == ownSampleSize {
			break
		}
	}
	own.mu.Unlock()
	x.k.host.BeginInternal()
	kept := x.k.ctx.KeepExpired
	x.k.ctx.KeepExpired = false
	for i := range list[:n] {
		if x.expireOne(&list[i]) {
			own.mu.Lock()
			delete(own.keys, list[i])
			own.count.Store(int64(len(own.keys)))
			own.mu.Unlock()
			forgotten++
		}
	}
	x.k.ctx.KeepExpired = kept
	return forgotten
}

// expireOne deletes a key if it has expired, and reports whether it need not be remembered.
func (x *expirer) expireOne(o *ownKey) (done bool) {
	db, k := x.s.ks.DB(o.db), x.s.ks.Key([]byte(o.key))
	shard := keyspace.ShardOf(k.Hash)
	x.k.host.LockShard(shard)
	defer x.k.host.UnlockShard(shard)
	e := db.Find(k)
	switch {
	case !e.OK(), e.Expiry() < 0:
		return true
	case !e.Expired(x.k.ctx.Now), x.s.ks.Pins.Has(k):
		return false
	}
	x.k.ctx.Expire(db, k, e)
	return true
}
