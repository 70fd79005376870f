package bitmap

import (
	"bytes"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/seed"
)

// The rows have every alignment, and the longest need several calls of the functions in assembly.
func TestVectorLoopsEqualPortableOnes(t *testing.T) {
	r := rng.New(seed.Of(t))
	for range 1000 {
		fill, offset := -uint64(r.Intn(2)), r.Intn(64)
		b := bytes.Repeat([]byte{byte(fill)}, offset+1+r.Intn(1<<r.Intn(19)))[offset:]
		for range r.Intn(1 << r.Intn(10)) {
			b[r.Intn(len(b))] = byte(r.Uint32())
		}
		if have, want := Count(b), countWords(b); have != want {
			t.Fatalf("%d ones in %d bytes, want %d", have, len(b), want)
		}
		if have, want := Find(b, fill == 0), findWords(b, 0, fill); have != want {
			t.Fatalf("found bit %d in %d bytes, want %d", have, len(b), want)
		}
	}
}
