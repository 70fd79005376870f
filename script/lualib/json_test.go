package lualib

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"kvorum/internal/seed"
)

// The short way to read a number gives what the general one does.
func TestPlainNumbersAreExact(t *testing.T) {
	seed := seed.Of(t)
	r := rand.New(rand.NewPCG(seed, 1))
	for range 100_000 {
		var s string
		switch r.IntN(4) {
		case 0:
			s = fmt.Sprintf("%d", r.Int64N(1<<uint(1+r.IntN(62)))-5)
		case 1:
			s = fmt.Sprintf("%.*f", r.IntN(14), r.Float64()*math.Pow(10, float64(r.IntN(12))))
		case 2:
			s = fmt.Sprintf("-%.*f", r.IntN(18), r.Float64())
		default:
			b := make([]byte, 1+r.IntN(9))
			for i := range b {
				b[i] = "0123456789.-eEx+"[r.IntN(16)]
			}
			s = string(b)
		}
		n, size := plainNumber(s)
		if size == 0 {
			continue
		}
		m, msize := numberPrefix(s)
		if math.Float64bits(n) != math.Float64bits(m) || size != msize {
			t.Fatalf("seed %d: %q: %v, %d bytes; want %v, %d bytes", seed, s, n, size, m, msize)
		}
	}
}
