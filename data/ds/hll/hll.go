// Package hll is the HyperLogLog of Redis over plain bytes. It has the hash, the
// two representations and the estimator of Redis, so after equal operations its
// strings and those of Redis are equal to the byte.
//
//	0        4          5        8                     16
//	| "HYLL" | encoding | unused | cached cardinality  | registers ...
//
// The cached cardinality is little-endian; its top bit says that it is out of
// date. An element has a hash of 64 bits: the low 14 bits choose one of 16384
// registers, and the position of the lowest 1 among the other bits is the rank of
// the element, 1..51. A register holds the highest rank seen.
//
// Dense representation (encoding 0): registers of 6 bits one after the other,
// lowest bits first, 12288 bytes. Sparse representation (encoding 1): a sequence
// of runs of equal registers,
//
//	00llllll            l+1 registers of 0             (zero)
//	01llllll llllllll   l+1 registers of 0             (xzero)
//	1vvvvvll            l+1 registers of v+1           (val)
//
// that covers all registers. A sparse string is changed in place, run by run.
// Runs are split and joined by the rules of Redis, since these rules decide the
// bytes. A string becomes dense when it gets a rank above 32 or a size above the
// caller's limit, and never becomes sparse again.
//
// Clients can change the bytes by SETRANGE. So every function takes any bytes that
// Check accepts, and reports runs that do not cover the registers exactly.
//
// I1: no function reads or writes outside the slice it is given, whatever the
// bytes are. I2: a change of a sparse string splits and joins the same runs as
// Redis. I3: the estimate is computed with single operations of IEEE double
// precision, never fused ones, so that all machines agree.
//
// Not safe for concurrent use of one string; callers hold the lock of the shard
// that the string is in. The package must not know of keys, replies or
// configuration.
package hll

import (
	"encoding/binary"
	"math/bits"

	"kvorum/base/murmur"
)

// Sizes in bytes, and the number of registers.
const (
	HeaderSize    = 16
	RegisterCount = 1 << indexBits
	DenseSize     = HeaderSize + RegisterCount*rankBits/8
	EmptySize     = HeaderSize + 2
)

const (
	indexBits = 14
	rankBits  = 6
	rankMask  = 1<<rankBits - 1
	rankMax   = 64 - indexBits + 1 // highest rank of a hash; corrupted registers may hold more

	encodingAt  = 4      // offset of the encoding
	cardAt      = 8      // offset of the cached cardinality
	cardStale   = 1 << 7 // set in the last byte of the cached cardinality if it is out of date
	dense       = 0      // encoding of the dense representation
	sparse      = 1      // encoding of the sparse representation
	encodingMax = sparse
)

// Check reports whether b has the header of a HyperLogLog and a known encoding, and
// if dense, the right length. A sparse string may still turn out to be corrupted.
func Check(b []byte) bool {
	if len(b) < HeaderSize || string(b[:encodingAt]) != "HYLL" || b[encodingAt] > encodingMax {
		return false
	}
	return b[encodingAt] != dense || len(b) == DenseSize
}

// IsDense reports whether a string that Check accepts has the dense representation.
func IsDense(b []byte) bool { return b[encodingAt] == dense }

// AppendEmpty appends a HyperLogLog without elements: a sparse one of EmptySize bytes.
func AppendEmpty(dst []byte) []byte {
	dst = append(dst, "HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"...)
	return appendZeros(dst, RegisterCount)
}

// Invalidate marks the cached cardinality as out of date.
func Invalidate(b []byte) { b[HeaderSize-1] |= cardStale }

// Cached returns the cached cardinality; ok is false if it is out of date.
func Cached(b []byte) (n uint64, ok bool) {
	return binary.LittleEndian.Uint64(b[cardAt:]), b[HeaderSize-1]&cardStale == 0
}

// SetCached caches the cardinality n. If n is 2^63 or more, which only corrupted
// registers can give, it counts as out of date.
func SetCached(b []byte, n uint64) { binary.LittleEndian.PutUint64(b[cardAt:], n) }

const hashSeed = 0xadc83b19

// Hash returns the index of the register that an element belongs to, and its rank, 1..51.
func Hash(element []byte) (index int, rank uint8) {
	h := murmur.Sum64(element, hashSeed)
	// The added bit above the hash bounds the rank if all bits of the hash are 0.
	return int(h & (RegisterCount - 1)), uint8(bits.TrailingZeros64(h>>indexBits|1<<(64-indexBits))) + 1
}
