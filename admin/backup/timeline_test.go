package backup

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// The bisection must agree with a check of every point, after failovers, gaps, lost objects and flaws.
func TestListOffersExactlyThePointsThatRestore(t *testing.T) {
	for seed := range uint64(12) {
		m := &memory{objects: map[string][]byte{}}
		w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), store: m, now: 1_800_000_000_000, points: map[string][]position{}}
		w.heads = []position{{w.newID(), 0}}
		w.base(w.heads[0])
		var points []point
		for range 150 {
			w.step()
			p, name := point{Time: w.now, Shards: []shard{{position: w.heads[0]}}}, batchID{w.now, w.now, "g", "w"}.name()
			m.objects[name], points = sealJSON(name, batch{Points: []point{p}}), append(points, p)
		}
		for _, name := range slices.Sorted(maps.Keys(m.objects)) {
			if _, isBatch := parseBatch(name); !isBatch && w.IntN(30) == 0 {
				delete(m.objects, name)
			} else if s, ok := parseSegment(name); ok && w.IntN(30) == 0 {
				m.objects[flaw{s.id, s.span, s.time}.name()] = nil
			}
		}
		c, err := Repository{m}.List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		x, _ := Repository{m}.index(t.Context(), noProgress)
		for _, p := range points {
			offered := slices.ContainsFunc(c.Windows, func(w Window) bool { return span{w.First.UnixMilli(), w.Last.UnixMilli()}.has(p.Time) })
			if offered != x.restorable(p.Shards[0].position) {
				t.Fatalf("seed %d: the point of %d is offered: %t", seed, p.Time, offered)
			}
		}
	}
}
