package listpack

import (
	"slices"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/seed"
)

// The index is renewed now and then, so that changes meet it empty, incomplete and complete; and it may be nil.
func TestIndexFollowsChanges(t *testing.T) {
	r := rng.New(seed.Of(t))
	for round := range 9 {
		step := 1 + round%3
		var texts []string
		var x *Index
		lp, positions := packTexts(nil)
		for range 500 {
			if r.Intn(8) == 0 {
				x = new(Index).For(r.Intn(4 * indexedMin))
			}
			name := similarText(r)
			if len(texts) > 0 && r.Intn(3) == 0 {
				name = texts[r.Intn(len(texts))]
			}
			want, exists := Find(lp, HeaderSize, Of([]byte(name)), step)
			if p, ok := x.Find(lp, Of([]byte(name)), step); p != want || ok != exists {
				t.Fatalf("Find(%q) = %d, %v; want %d, %v", name, p, ok, want, exists)
			}

			from := step * r.Intn(len(texts)/step+1)
			if want := positions[from]; r.Intn(4) == 0 {
				if p := x.Search(lp, step, func(p int) bool { return p >= want }); p != want {
					t.Fatalf("Search = %d, want %d", p, want)
				}
			}

			to, added := from, []string(nil)
			switch {
			case !exists:
				added = []string{name, similarText(r), similarText(r)}[:step]
			case step > 1 && from < len(texts) && r.Intn(2) == 0:
				from, to, added = from+1, from+2, []string{similarText(r)}
			default:
				to = min(from+step*(1+r.Intn(2)), len(texts))
			}
			old := positions
			texts = slices.Replace(texts, from, to, added...)
			lp, positions = packTexts(texts)
			x.Spliced(lp, old[from], old[to], positions[from+len(added)]-positions[from], len(added)-(to-from), step)
		}
	}
}
