//kvorum:also race memdebug

package conncmd

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvorum/internal/seed"
	"kvorum/tracking"
)

// The search for overlapping prefixes names the pair that a comparison of all pairs in Redis's order finds first.
func TestOverlappingPrefixes(t *testing.T) {
	random := rand.New(rand.NewPCG(seed.Of(t), 0))
	some := func() (list []string) {
		for range random.IntN(4) {
			p := make([]byte, 1+random.IntN(3))
			for i := range p {
				p[i] = "abc"[random.IntN(3)]
			}
			list = append(list, string(p))
		}
		return list
	}
	firstPair := func(old, prefixes []string) []string {
		for i, p := range prefixes {
			for _, other := range slices.Concat(old, prefixes[i+1:]) {
				if overlap(p, other) {
					return []string{p, other}
				}
			}
		}
		return nil
	}
	for range 5000 {
		old, prefixes := some(), some()
		if firstPair(nil, old) != nil {
			continue
		}
		if random.IntN(10) == 0 {
			old = append(old, "") // BCAST without PREFIX adds it unchecked
		}
		slices.Sort(old)
		var named []string
		if parts := strings.Split(refusePrefixes(&tracking.Mode{Prefixes: old}, prefixes), "'"); len(parts) == 5 {
			named = []string{parts[1], parts[3]}
		}
		if want := firstPair(old, prefixes); !slices.Equal(named, want) {
			t.Fatalf("%q after %q: the error names %q, want %q", prefixes, old, named, want)
		}
	}
}
