package keyspace

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/seed"
)

// Whatever clients come and go, a walk returns those that wait in the order of their arrival, without the rest of a drained group. It
// ends at once when only such clients are left.
func TestWalkPassesOverDrainedGroups(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	ks := New(1)
	defer ks.Close()
	db, key := ks.DB(0), ks.Key([]byte("stream"))
	shard := ShardOf(key.Hash)
	var model []*Wait // Owner is the name of the group
	for step := range 5000 {
		names := []string{"a", "b", "c", ""}[:1+step/250%4]
		if len(model) < 20 && r.IntN(3) > 0 {
			w := &Wait{Owner: names[r.IntN(len(names))]}
			db.Wait(w, []Key{key, key}, []byte(w.Owner.(string)))
			model = append(model, w)
		} else if len(model) > 0 {
			i := r.IntN(len(model))
			model[i].GiveUp()
			ks.Leave(model[i])
			model = slices.Delete(model, i, i+1)
		}
		db.Signal(key)
		if have := ks.NextReadyShard(0); (have == shard) != (len(model) > 0) {
			t.Fatalf("step %d: shard %d is ready, with %d clients in shard %d", step, have, len(model), shard)
		}
		ready, _ := ks.Ready(shard)
		drained, lastTried := map[any]bool{}, -1
		for i, want := range model {
			if drained[want.Owner] || want.state.Load() == done {
				continue
			}
			if ready.Next() != want {
				t.Fatalf("step %d: client %d is not the next one", step, i)
			}
			lastTried = i
			switch r.IntN(8) {
			case 0:
				want.Served()
			case 1: // it could not be tried
				want.Unserved()
			default:
				want.Unserved()
				ready.Drained()
				drained[want.Owner] = want.Owner != ""
			}
		}
		stoodAt := ready.n
		if ready.Next() != nil || ks.NextReadyShard(0) >= 0 {
			t.Fatalf("step %d: more is ready after client %d", step, lastTried)
		}
		allDrained := !slices.ContainsFunc(model, func(w *Wait) bool { return !drained[w.Owner] })
		if allDrained && ready.n != stoodAt {
			t.Fatalf("step %d: the walk went on although all groups were drained", step)
		}
		if q := db.queueOf(key, false); q != nil && len(q.groups) > len(model) {
			t.Fatalf("step %d: %d groups for %d clients", step, len(q.groups), len(model))
		}
	}
}
