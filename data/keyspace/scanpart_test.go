package keyspace

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"kvorum/data/object"
	"kvorum/internal/need"
	"kvorum/internal/seed"
)

// Between two parts of a walk over a shard the table grows and shrinks. Each key that is
// there all the time must be visited exactly once all the same: KEYS replies what is visited.
func TestScanPartVisitsKeysOnce(t *testing.T) {
	need.Long(t)
	inBothForms(t, testScanPartVisitsKeysOnce)
}

func testScanPartVisitsKeysOnce(t *testing.T) {
	seed := seed.Of(t)
	random := rand.New(rand.NewPCG(seed, 0))
	w := newWorld(t, 1)
	db := w.ks.DB(0)
	const shard = 0
	var names []string // all of one shard
	for i := 0; len(names) < 6000; i++ {
		if name := fmt.Sprint("key:", i); ShardOf(w.ks.Key([]byte(name)).Hash) == shard {
			names = append(names, name)
		}
	}
	stay, others := names[:1000], names[1000:]
	for _, name := range stay {
		w.set(0, name, "v", NoTTL)
	}
	for round := range 20 {
		there := 0
		if round%2 == 0 { // else the table begins small
			for ; there < len(others); there++ {
				w.set(0, others[there], "v", NoTTL)
			}
		}
		seen := make(map[string]int)
		for at, more := uint64(0), true; more; more = at != 0 {
			w.ks.Lock(shard)
			at = db.ScanPart(shard, at, func(e Entry) { seen[string(object.Key(e.Rec))]++ })
			w.ks.Unlock(shard)
			for n := random.IntN(len(others) / 4); n > 0; n-- {
				if round%2 == 0 && there > 0 {
					there--
					w.delete(0, others[there])
				} else if round%2 != 0 && there < len(others) {
					w.set(0, others[there], "v", NoTTL)
					there++
				}
			}
		}
		for _, name := range stay {
			if seen[name] != 1 {
				t.Fatalf("seed %d, round %d: %q was visited %d times", seed, round, name, seen[name])
			}
		}
		for name, n := range seen {
			if n > 1 {
				t.Fatalf("seed %d, round %d: %q was visited %d times", seed, round, name, n)
			}
		}
		for there > 0 {
			there--
			w.delete(0, others[there])
		}
	}
}
