package table

import (
	"math/rand/v2"
	"testing"

	"kvorum/internal/seed"
)

// What could break: the walk misses a record that was there all the time, or returns it
// twice, because splits and merges moved it; the walk returns a record that was inserted after
// it began; a flag stays set after the walk.

func TestVisitMeetsEveryRecordOnce(t *testing.T) {
	seed := seed.Of(t)
	for round := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, round))
		ct := newCheckedTable(t)
		for range 1 + r.IntN(3000) {
			ct.insert(r.Uint64())
		}
		walk(t, ct, r, SavedA+Flag(round%2), round%5 == 0)
		walk(t, ct, r, SavedA+Flag(round%2), false)
	}
}

// walk walks over a table that grows and shrinks meanwhile. If giveUp is set, it stops the
// walk halfway and only clears the flags.
func walk(t *testing.T, ct *checkedTable, r *rand.Rand, f Flag, giveUp bool) {
	t.Helper()
	want, got := make(map[uint64]bool), make(map[uint64]bool)
	for hash := range ct.model {
		want[hash] = true
	}
	grows := r.IntN(2) == 0
	at := uint64(0)
	for visits := 0; at < PlaceEnd; visits++ {
		if giveUp && visits > 20 {
			at = ct.t.ClearFlags(at, f)
		} else {
			left := r.IntN(12)
			at = ct.t.Visit(at, f, ct, func(s Slot) bool {
				hash := ct.HashOf(s.Handle())
				if got[hash] || !want[hash] {
					t.Fatalf("%#x is given, again %v, was there %v", hash, got[hash], want[hash])
				}
				got[hash] = true
				left--
				return left > 0
			})
		}
		for range r.IntN(6) {
			change(ct, r, f, at, want, got, grows)
		}
	}
	for hash := range want {
		if !giveUp && !got[hash] {
			t.Fatalf("%#x was never given", hash)
		}
	}
	for i := range ct.t.Buckets() {
		ct.t.Walk(i, func(s Slot) {
			if s.Flag(f) {
				t.Fatal("a flag is left")
			}
		})
	}
	if err := ct.t.Validate(ct); err != nil {
		t.Fatal(err)
	}
}

// change inserts or deletes a record. Like the owner of a snapshot, it handles a record that
// the walk has not reached yet before it deletes it.
func change(ct *checkedTable, r *rand.Rand, f Flag, at uint64, want, got map[uint64]bool, grows bool) {
	if r.IntN(4) == 0 != grows {
		hash := r.Uint64()
		ct.insert(hash)
		if Place(hash) >= at {
			ct.find(hash).SetFlag(f, true)
		}
		return
	}
	for hash := range ct.model {
		s := ct.find(hash)
		if Place(hash) >= at && !s.Flag(f) {
			got[hash] = true // taken out of turn
		}
		delete(want, hash)
		ct.delete(hash, s)
		return
	}
}
