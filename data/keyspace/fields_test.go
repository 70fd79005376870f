package keyspace

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"kvorum/data/ds/wheel"
	"kvorum/data/object"
	"kvorum/data/object/hash"
	"kvorum/internal/seed"
)

// timedHashes are hashes, some of whose fields have a TTL, by key and field.
type timedHashes struct {
	collections
	t        *testing.T
	expiries []map[int]int64
}

func (c *timedHashes) set(i, n int, expiry int64) {
	db := c.ks.DB(0)
	h, _ := c.open(db, i)
	h.Set(name(i, n), content(i, n), c.limits, &c.buf)
	h.SetExpiry(name(i, n), expiry, &c.buf)
	k := c.ks.Key(fmt.Appendf(nil, "hash%d", i))
	db.ScheduleFields(k, db.Find(k).Rec)
	c.expiries[i][n] = expiry
}

func (c *timedHashes) remove(i, n int) {
	h, _ := c.open(c.ks.DB(0), i)
	h.Delete(name(i, n))
	delete(c.expiries[i], n)
}

func (c *timedHashes) verify() {
	c.t.Helper()
	if err := c.ks.MemCheck(); err != nil {
		c.t.Fatal(err)
	}
	var scratch [24]byte
	for i, fields := range c.expiries {
		h, _ := c.open(c.ks.DB(0), i)
		if err := h.Validate(); err != nil {
			c.t.Fatal(err)
		}
		if h.Len() != len(fields) {
			c.t.Fatalf("%d fields, want %d", h.Len(), len(fields))
		}
		for n, expiry := range fields {
			v, ok := h.Get(name(i, n), scratch[:])
			if have, _ := h.Expiry(name(i, n)); !ok || have != expiry || !bytes.Equal(v, content(i, n)) {
				c.t.Fatalf("field %d of %d: %q due %d, want %d", n, i, v, have, expiry)
			}
		}
	}
}

// TestCompactionMovesTimedHashes: tree and table of a hash with TTLs on fields refer
// to the same elements when those have moved, also if commands come in between.
func TestCompactionMovesTimedHashes(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	c := &timedHashes{t: t}
	c.ks, c.limits = New(1), hash.Limits{Entries: 20, Value: 64}
	defer c.ks.Close()
	const hashes = 60
	for i := range hashes + 1 {
		size := 1 + r.IntN(40)
		if i == hashes {
			size = largeValue
		}
		c.sizes, c.expiries = append(c.sizes, size), append(c.expiries, map[int]int64{})
		for n := range size * grownSize {
			c.set(i, n, int64(r.IntN(2))*int64(1+r.IntN(1000)))
		}
		for n := size; n < size*grownSize; n++ {
			c.remove(i, n)
		}
	}
	c.verify()
	steps := 0
	c.compact(func() {
		steps++
		if steps > stepsMixed {
			return
		}
		i := r.IntN(len(c.expiries))
		for range 5 {
			n := r.IntN(c.sizes[i] * 2)
			c.remove(i, n)
			if r.IntN(3) > 0 {
				c.set(i, n, int64(r.IntN(1000)))
			}
		}
	}, func(time.Duration) {})
	if c.ks.CompactedBytes() == 0 {
		t.Error("nothing was moved")
	}
	c.verify()
}

// TestRefreshedFieldsNeedNoTimers: a session whose field is set and gets a TTL at
// each request keeps one timer, and so does one whose field expires ever later.
func TestRefreshedFieldsNeedNoTimers(t *testing.T) {
	ks := New(1)
	defer ks.Close()
	db := ks.DB(0)
	k := ks.Key([]byte("session"))
	e := db.Add(k, hash.New(db.ArenaOf(k), k.Bytes, 0))
	var buf []byte
	for i := range 1000 {
		h := hash.Open(e.Rec)
		h.Set([]byte("field"), []byte("value"), hash.Limits{Entries: 10, Value: 10}, &buf)
		if i%3 > 0 {
			h.SetExpiry([]byte("field"), int64(100_000+i), &buf)
			db.ScheduleFields(k, e.Rec)
		}
	}
	if n := db.Timers(); n != 1 {
		t.Errorf("%d timers", n)
	}
	if n := db.TimedLen(); n != 1 {
		t.Errorf("%d timed hashes", n)
	}
	db.SetString(k, e, []byte("no hash"), NoTTL, 0)
	if n := db.TimedLen(); n != 0 {
		t.Errorf("%d timed hashes after one was replaced", n)
	}
	if err := ks.MemCheck(); err != nil {
		t.Error(err)
	}
}

// TestSweepSparesFieldTimers: timers of hashes that are gone are dropped, and a timer that
// fields need is kept and fires.
func TestSweepSparesFieldTimers(t *testing.T) {
	const keys = 2000
	ks := New(1)
	defer ks.Close()
	db := ks.DB(0)
	var buf []byte
	for i := range keys {
		k := ks.Key(fmt.Append(nil, i))
		rec := hash.New(db.ArenaOf(k), k.Bytes, 0)
		h := hash.Open(rec)
		h.Set([]byte("field"), []byte("value"), hash.Limits{Entries: 10, Value: 10}, &buf)
		h.SetExpiry([]byte("field"), 1_000_000, &buf)
		if e := db.Add(k, rec); i%10 > 0 {
			db.Delete(k, e)
		}
	}
	for g := range GroupCount {
		for range keys {
			if !db.SweepBeyond(g, 64, 0) {
				break
			}
		}
	}
	if n := db.Timers(); n < keys/10 || n > 2*keys/10+GroupCount {
		t.Errorf("%d timers, %d hashes", n, db.TimedLen())
	}
	fired := 0
	db.fireAll(2_000_000, func(k Key, e Entry, expired Expired) {
		if expired == FieldsExpired && object.Load(e.Rec).Timed() {
			fired++
			db.Delete(k, e)
		}
	})
	if fired != keys/10 || db.Len() != 0 {
		t.Errorf("%d fired, %d left", fired, db.Len())
	}
	if err := ks.MemCheck(); err != nil {
		t.Error(err)
	}
}

// fireAll fires all timers that are due.
func (db *DB) fireAll(nowMs int64, fn func(Key, Entry, Expired)) {
	var timers [32]wheel.Timer
	for g := range GroupCount {
		for n, lag := db.TakeExpired(g, nowMs, timers[:]); n > 0 || lag > 0; n, lag = db.TakeExpired(g, nowMs, timers[:]) {
			for _, timer := range timers[:n] {
				e, k, expired := db.Fire(timer, nowMs)
				fn(k, e, expired)
			}
		}
	}
}
