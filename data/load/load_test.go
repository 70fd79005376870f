package load

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvorum/base/rng"
)

func note(h *HotKeys, key string, c Cost) {
	hash := fnv.New64a()
	hash.Write([]byte(key))
	h.NoteKey([]byte(key), hash.Sum64(), c)
}

// Five keys with 0.2 % to 1 % of the load each come late, among many more keys than there are counters.
func TestHotKeysAreFoundAmongManyColdOnes(t *testing.T) {
	h, random, exact := NewHotKeys(Options{ByBytes: true, Count: 5}), rng.New(1), map[string]uint64{}
	for i := range 200_000 {
		key := fmt.Sprint("cold", random.Intn(1_000_000))
		if i > 100_000 && i%100 < 5 && i/100%5 <= i%100 {
			key = fmt.Sprint("hot", i%100)
		}
		exact[key] += 10
		note(h, key, Cost{Ns: 1, Bytes: 10})
	}
	r := h.Result()
	if len(r.Largest) != 5 || len(r.Longest) != 0 {
		t.Fatalf("rankings: %v", r)
	}
	for i, have := range r.Largest {
		if key := fmt.Sprint("hot", 4-i); have.Key != key || have.Amount > exact[key] || have.Amount < exact[key]*9/10 {
			t.Errorf("place %d has %v, want %s with nearly %d", i+1, have, key, exact[key])
		}
	}
}

func TestFewKeysAreCountedExactlyByManyGoroutines(t *testing.T) {
	h, long := NewHotKeys(Options{ByTime: true, ByBytes: true, Count: 10}), strings.Repeat("k", KeyBytesMax)
	var all sync.WaitGroup
	for g := range uint64(4) {
		all.Go(func() {
			for range 1000 {
				note(h, "", Cost{Ns: 3, Bytes: 1})
				note(h, long+"cut", Cost{Ns: 2, Bytes: 5})
				h.NoteCommand(g, Any, Cost{Ns: 1})
				h.NoteCommand(g, Sampled, Cost{Ns: 5, Bytes: 6})
			}
		})
	}
	all.Wait()
	r := h.Result()
	if !slices.Equal(r.Longest, []HotKey{{"", 12000}, {long, 8000}}) || !slices.Equal(r.Largest, []HotKey{{long, 20000}, {"", 4000}}) {
		t.Errorf("rankings: %v, %v", r.Longest, r.Largest)
	}
	if want := [shares]Cost{{24000, 24000}, {20000, 24000}, {20000, 24000}}; r.Totals != want {
		t.Errorf("totals: have %v, want %v", r.Totals, want)
	}
}
