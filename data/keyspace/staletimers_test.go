package keyspace

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/data/object/hash"
	"kvorum/internal/seed"
)

const (
	dayMs = 86_400_000
	// rewrites is several times the number of timers that rewrittenKeys may have.
	rewrites      = 15_000
	rewrittenKeys = 50
)

// sweepAll sweeps database 0 as background slices do, and fails if that finds no end.
func (w *world) sweepAll() {
	w.t.Helper()
	db := w.ks.DB(0)
	for i := range db.groups {
		for range 3 { // the end of a pass that was under way, and both generations
			for db.Sweep(i, pieceTimers) {
			}
		}
		if g := &db.groups[i]; g.wheel != nil && g.hasMoreTimers(sweepFactor, staleMin) {
			w.t.Fatalf("group %d keeps %d timers for %d keys, and would be swept forever", i, g.wheel.Count(), g.keys.Load())
		}
	}
}

// checkAssistBound fails if a wheel of database 0 has much more than the timers at which writers sweep.
func (w *world) checkAssistBound() {
	w.t.Helper()
	db := w.ks.DB(0)
	for i := range db.groups {
		if g := &db.groups[i]; g.wheel != nil && g.hasMoreTimers(assistFactor, 3*assistMin) {
			w.t.Fatalf("group %d has %d timers for %d keys", i, g.wheel.Count(), g.keys.Load())
		}
	}
}

// TestWritersBoundTheTimers: the timers of rewritten keys stay few without any background work, and each key still expires on time.
func TestWritersBoundTheTimers(t *testing.T) { inBothForms(t, testWritersBoundTheTimers) }

func testWritersBoundTheTimers(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	recreate := func(w *world, name string, expiry int64) {
		w.delete(0, name)
		w.set(0, name, "v", TTL(expiry))
	}
	patterns := map[string]func(w *world, name string, i int){
		"same deadline": func(w *world, name string, _ int) { recreate(w, name, w.now+dayMs) },
		"one key":       func(w *world, _ string, _ int) { recreate(w, "key", w.now+dayMs) },
		"same stamp": func(w *world, name string, _ int) {
			recreate(w, name, w.now+1000+r.Int64N(10)*TickMs<<stampTickBits)
		},
		"ever earlier": func(w *world, name string, i int) { w.set(0, name, "v", TTL(w.now+dayMs-int64(i))) },
		"rename": func(w *world, name string, _ int) {
			w.set(0, "new", "v", TTL(w.now+dayMs))
			w.delete(0, name)
			w.transfer(0, "new", 0, name, true)
		},
	}
	for name, rewrite := range patterns {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			for i := range rewrites {
				rewrite(w, fmt.Sprint("k", i%rewrittenKeys), i)
			}
			w.checkAssistBound()
			w.sweepAll()
			for range 10 {
				w.pass(TickMs << stampTickBits)
				w.check()
			}
			w.pass(dayMs)
			w.pass(TickMs)
			w.check()
		})
	}
}

// TestFieldTimersStayFewInATransaction: the bound also holds for the timers of fields, and while the writer has locked all shards.
func TestFieldTimersStayFewInATransaction(t *testing.T) {
	const keys = 1000 // in most shards
	w := newWorld(t, 1)
	db := w.ks.DB(0)
	var buf []byte
	for i := range ShardCount {
		w.ks.Lock(i)
	}
	for i := range 4 * rewrites {
		k := w.ks.Key(fmt.Append(nil, i%keys))
		if e := db.Find(k); e.OK() {
			db.Delete(k, e)
		}
		rec := hash.New(db.ArenaOf(k), k.Bytes, 0)
		h := hash.Open(rec)
		h.Set([]byte("field"), []byte("value"), hash.Limits{Entries: 10, Value: 10}, &buf)
		h.SetExpiry([]byte("field"), w.now+dayMs, &buf)
		db.Add(k, rec)
	}
	for i := range ShardCount {
		w.ks.Unlock(i)
	}
	if n := db.Timers(); n > 2*(assistFactor*keys+GroupCount*assistMin) {
		t.Errorf("%d timers for %d hashes", n, keys)
	}
	w.sweepAll()
	db.fireAll(w.now+2*dayMs, func(k Key, e Entry, expired Expired) {
		if expired == FieldsExpired {
			db.Delete(k, e)
		}
	})
	if n := db.Len(); n != 0 {
		t.Errorf("%d hashes have lost their timers", n)
	}
}

// TestSweepDropsTimersOfPersistedKeys: keys that have lost their TTLs do not keep the sweep busy, and can get TTLs again.
func TestSweepDropsTimersOfPersistedKeys(t *testing.T) {
	const keys = 4 * GroupCount * staleMin
	w := newWorld(t, 1)
	for i := range keys {
		w.set(0, fmt.Sprint(i), "v", TTL(w.now+dayMs))
		w.expire(0, fmt.Sprint(i), -1)
	}
	w.sweepAll()
	for i := range keys {
		w.expire(0, fmt.Sprint(i), w.now+dayMs)
	}
	w.pass(2 * dayMs)
	w.pass(TickMs)
	w.check()
}
