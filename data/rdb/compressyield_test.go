package rdb

import (
	"math/rand/v2"
	"testing"
)

// afterRandom returns a Finisher that has written one sample of strings that do not shrink.
func afterRandom(size int, o Options) *Finisher {
	fin, random, s := new(Finisher), rand.NewChaCha8([32]byte{}), make([]byte, size)
	for range yieldSample {
		_, _ = random.Read(s) // never fails
		fin.Finish(nil, appendString(nil, s), o)
	}
	return fin
}

func compressesZeros(fin *Finisher, size int, o Options) bool {
	return len(fin.Finish(nil, appendString(nil, make([]byte, size)), o)) < size
}

func TestCompressionPausesAfterAPoorSample(t *testing.T) {
	o := Options{Compress: true, Sampled: true}
	fin := afterRandom(100, o)
	if !compressesZeros(fin, 1000, o) {
		t.Error("short strings have decided about a long one")
	}
	for i := range yieldSkip + 3*yieldSample {
		if got := compressesZeros(fin, 100, o); got != (i >= yieldSkip) {
			t.Fatalf("string %d: compressed is %v", i, got)
		}
	}
}

func TestPayloadDoesNotDependOnEarlierOnes(t *testing.T) {
	o := Options{Compress: true}
	if !compressesZeros(afterRandom(100, o), 100, o) {
		t.Error("not compressed")
	}
}
