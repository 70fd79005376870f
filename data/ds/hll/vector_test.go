package hll

import (
	"bytes"
	"testing"

	"kvorum/base/rng"
	"kvorum/internal/seed"
)

// The strings are random bytes, so they have ranks that only SETRANGE can make. The bytes after them must not change.
func TestVectorLoopsEqualPortableOnes(t *testing.T) {
	r := rng.New(seed.Of(t))
	for highest := range rankMask + 1 {
		b := make([]byte, highest+DenseSize+32)[highest:] // at every alignment
		for i := range b {
			b[i] = byte(r.Uint32())
		}
		var union Registers
		for i := range union {
			union[i] = uint8(r.Intn(highest + 1))
		}

		var have, want [2]histogram
		have[0].addUnion(&union)
		want[0].addUnionWords(&union)
		have[1].addDense(b[:DenseSize])
		want[1].addDenseWords(b[:DenseSize])
		if have != want {
			t.Fatalf("histograms %v, want %v", have, want)
		}

		portable := union
		union.mergeDense(b[:DenseSize])
		portable.mergeWords(b[:DenseSize])
		if union != portable {
			t.Fatalf("ranks up to %d: the unions differ", highest)
		}

		twin := bytes.Clone(b)
		union.storeDense(b[:DenseSize])
		union.storeWords(twin[:DenseSize])
		if !bytes.Equal(b, twin) {
			t.Fatalf("ranks up to %d: the stored strings differ", highest)
		}
	}
}
