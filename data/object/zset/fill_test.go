package zset

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/data/mem"
	"kvorum/data/object"
	"kvorum/internal/seed"
)

func TestFillerEqualsPut(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	a := mem.NewArena()
	defer a.Close()
	for range 100 {
		lim := Limits{Entries: r.IntN(60), Value: 1 + r.IntN(4)}
		pairs := make([]pair, r.IntN(1<<r.IntN(14)))
		for i := range pairs {
			pairs[i] = pair{fmt.Sprint(i), randomScore(r)}
		}
		slices.SortFunc(pairs, order)

		have, want := Begin(a, nil, 0, new(Set)), Begin(a, nil, 0, new(Set))
		var f Filler
		var buf []byte
		f.Start(have.Set)
		if len(pairs) > lim.Entries {
			f.Reserve(r.IntN(len(pairs)))
			f.Reserve(len(pairs))
		}
		for _, p := range pairs {
			f.Add([]byte(p.member), p.score, lim, &buf)
			want.Set.Put([]byte(p.member), p.score, lim, &buf)
		}
		f.Finish()

		have.Set.Open(have.Rec)
		if have.Len() != want.Len() || have.Set.table.Buckets() != want.Set.table.Buckets() ||
			!bytes.Equal(object.PackedBytes(have.Rec), object.PackedBytes(want.Rec)) {
			t.Fatalf("%d members under %+v are stored differently", len(pairs), lim)
		}
		var c Cursor
		for _, p := range pairs {
			wantRank, _, _ := want.Set.Rank([]byte(p.member), &c)
			if rank, score, ok := have.Set.Rank([]byte(p.member), &c); !ok || rank != wantRank || score != p.score {
				t.Fatalf("%v has rank %d and score %v, %v; want rank %d", p, rank, score, ok, wantRank)
			}
		}
		object.PrepareFree(have.Rec)
		for !object.FreeSome(have.Rec, 1+r.IntN(20)) {
		}
		want.Free()
		if n := a.UsedBytes(); n != 0 {
			t.Fatalf("%d bytes left", n)
		}
	}
}

// Scores ascend in runs, as those of the inputs of a union do, and members repeat.
func TestCollectorEqualsPut(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 1))
	a := mem.NewArena()
	defer a.Close()
	for range 40 {
		have, want := Begin(a, nil, 0, new(Set)), Begin(a, nil, 0, new(Set))
		var to Collector
		to.Start(have.Set)
		count, score := 1+r.IntN(1<<r.IntN(14)), 0
		for range count {
			member := fmt.Append(nil, r.IntN(2*count))
			score = (score + r.IntN(3)) % (1 + count/3)
			if place, exists := to.Find(member); exists {
				to.Update(place, float64(score))
			} else {
				to.Add(place, member, float64(score))
			}
			want.Set.Put(member, float64(score), Limits{}, nil)
		}
		to.Finish()

		have.Set.Open(have.Rec)
		if x, y := object.Weigh(have.Rec, count), object.Weigh(want.Rec, count); x != y {
			t.Fatalf("the set takes %d bytes, want %d", x, y)
		}
		var at, scratch Cursor
		for want.Set.At(0, &at); at.Valid(); at.Next() {
			if rank, score, ok := have.Set.Rank(at.Member(), &scratch); !ok || rank != at.Rank() || score != at.Score() {
				t.Fatalf("%s has rank %d and score %v, %v; want %d and %v", at.Member(), rank, score, ok, at.Rank(), at.Score())
			}
		}
		have.Free()
		want.Free()
	}
}
