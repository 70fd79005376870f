// Package sketch has the probabilistic types: Bloom filter, cuckoo filter, count-min sketch, top-k and t-digest. Hash functions, sizes
// and the bytes of the arrays are those of RedisBloom, so a value gives the same answers in both servers. Each type is a view of an
// object.Sketch; docs/design/sketches.md has the formats.
//
// The caller holds the lock of the key's shard. Functions that allocate take a limit for the size of all arrays of the value, in bytes.
//
// I1: every write to an array that a snapshot reads in pages goes through object.Array.Change. I2: an operation that fails changes
// nothing. I3: the same operations on the same value give the same value: there is no source of chance outside of it.
package sketch

import (
	"errors"

	"kvorum/data/mem"
	"kvorum/data/object"
)

// Errors of operations.
var (
	ErrFull     = errors.New("sketch: the filter is full and does not grow")
	ErrTooLarge = errors.New("sketch: the value would exceed its size limit")
	ErrInvalid  = errors.New("sketch: invalid parameters")
	ErrOverflow = errors.New("sketch: a counter would overflow")
)

// NoLimit is the highest limit for the size of a value.
const NoLimit = object.ArrayBytesMax

// Target says where the record of a new value is made.
type Target struct {
	Arena  *mem.Arena
	Key    []byte
	Access uint32
}

func (to Target) sketch(t object.Type, words int) object.Sketch {
	return object.NewSketch(to.Arena, t, to.Key, words, to.Access)
}

// fits reports whether a x b bytes are within a limit, which may be negative. b is not 0.
func fits(a, b uint64, limit int) bool { return limit > 0 && a <= uint64(limit)/b }

// Locate finds the byte at an offset in the concatenation of all arrays of a filter, as SCANDUMP counts it: at is its offset in r.
func Locate(s object.Sketch, offset int64) (r object.Array, at int, ok bool) {
	for i := 0; i < s.Arrays() && offset >= 0; i++ {
		r = s.Array(i)
		if offset < int64(len(r.B)) {
			return r, int(offset), true
		}
		offset -= int64(len(r.B))
	}
	return r, 0, false
}
