package keyspace

import (
	"strconv"
	"testing"

	"kvorum/data/mem"
)

// fillShard puts n keys into shard 0 of database 0.
func fillShard(w *world, n int) {
	for i := 0; n > 0; i++ {
		if name := strconv.Itoa(i); ShardOf(w.ks.Hash([]byte(name))) == 0 {
			w.set(0, name, "v", NoTTL)
			n--
		}
	}
}

func TestDrawsSampleWithoutReplacement(t *testing.T) {
	inBothForms(t, func(t *testing.T) {
		const keys = 300
		w := newWorld(t, 1)
		fillShard(w, keys)
		w.ks.Lock(0)
		defer w.ks.Unlock(0)
		var d Draw
		seen := make(map[mem.Handle]bool)
		for len(seen) < keys*2/3 {
			w.ks.DB(0).CollectNext(0, collectMax, &d)
			if len(d.Records()) < collectMax {
				t.Fatalf("a draw has %d of %d keys", len(d.Records()), keys)
			}
			for _, rec := range d.Records() {
				if seen[rec] {
					t.Fatalf("a key is drawn again after %d of %d", len(seen), keys)
				}
				seen[rec] = true
			}
		}
	})
}

// The hand may be anywhere, also beyond the end of a table that has shrunk or was flushed.
func TestDrawFindsEachKeyOfASmallShardOnce(t *testing.T) {
	inBothForms(t, func(t *testing.T) {
		for _, keys := range []int{0, 1, collectMax - 1} {
			w := newWorld(t, 1)
			fillShard(w, keys)
			db := w.ks.DB(0)
			var d Draw
			w.ks.Lock(0)
			for table := range uint32(len(db.tables) / ShardCount) {
				for bucket := range uint32(6) {
					db.hands.Store(&[ShardCount]clockHand{{table, bucket}})
					db.CollectNext(0, collectMax, &d)
					if len(d.Records()) != keys {
						t.Errorf("from table %d, bucket %d: %d of %d keys", table, bucket, len(d.Records()), keys)
					}
				}
			}
			w.ks.Unlock(0)
		}
	})
}

// A database whose shards each fit into one draw needs no memory for hands.
func TestSmallDatabaseHasNoHands(t *testing.T) {
	inBothForms(t, func(t *testing.T) {
		w := newWorld(t, 1)
		fillShard(w, collectMax)
		db := w.ks.DB(0)
		var d Draw
		w.ks.Lock(0)
		defer w.ks.Unlock(0)
		db.CollectNext(0, collectMax, &d)
		if len(d.Records()) != collectMax || db.hands.Load() != nil {
			t.Errorf("%d of %d keys drawn; hands allocated: %t", len(d.Records()), collectMax, db.hands.Load() != nil)
		}
	})
}
