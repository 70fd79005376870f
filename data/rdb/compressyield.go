package rdb

import "math/bits"

// Compression takes most of the time of a snapshot, and longest for data that do not shrink: values that the application has
// compressed or encrypted, tokens, hashes. So a snapshot samples the yield, and stops trying for a while if it is poor:
//
//	| yieldSample strings: poor | yieldSkip strings, uncompressed | yieldSample strings: good | yieldSample strings ...
//
// Each power of two of the length has its own samples. So the strings of a sample weigh about the same, and many short tokens
// do not decide about a few long documents.
//
// COMPAT: rdb-compression-yield: Redis tries every string.

const (
	yieldSample = 128
	yieldSkip   = 15 * yieldSample
	yieldPoor   = 32 // a sample is poor if compression saves less than one of so many bytes
)

// yields has a yield for each power of two. No string of 2 GB or more is compressed.
type yields [32]yield

func (all *yields) of(size int) *yield { return &all[bits.Len(uint(size))] }

// yield is what compression has lately saved of strings of similar length.
type yield struct {
	strings      int // in the present sample
	plain, saved int // their bytes
	skip         int // strings until the next sample
}

// skips reports whether the next string stays uncompressed.
func (y *yield) skips() bool {
	if y.skip == 0 {
		return false
	}
	y.skip--
	return true
}

// note adds a string to the sample.
func (y *yield) note(plain, saved int) {
	y.strings++
	y.plain += plain
	y.saved += saved
	if y.strings < yieldSample {
		return
	}
	poor := y.saved < y.plain/yieldPoor
	*y = yield{}
	if poor {
		y.skip = yieldSkip
	}
}
