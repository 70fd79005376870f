// Package murmur has two variants of Austin Appleby's MurmurHash2. Both read words as little-endian on every machine, since stored data
// depend on the results. They are not for tables that must resist chosen keys.
package murmur

import "encoding/binary"

// The multipliers of the two functions.
const (
	Mul32 = 0x5bd1e995
	Mul64 = 0xc6a4a7935bd1e995
)

// Sum32 is MurmurHash2.
func Sum32(b []byte, seed uint32) uint32 {
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := binary.LittleEndian.Uint32(b) * Mul32
		h = h*Mul32 ^ (k^k>>24)*Mul32
	}
	if len(b) > 0 {
		h = (h ^ uint32(tail(b))) * Mul32
	}
	h = (h ^ h>>13) * Mul32
	return h ^ h>>15
}

// Sum64 is MurmurHash64A.
func Sum64(b []byte, seed uint64) uint64 {
	const shift = 47
	h := seed ^ uint64(len(b))*Mul64
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * Mul64
		h = (h ^ (k^k>>shift)*Mul64) * Mul64
	}
	if len(b) > 0 {
		h = (h ^ tail(b)) * Mul64
	}
	h = (h ^ h>>shift) * Mul64
	return h ^ h>>shift
}

// tail returns fewer than 8 bytes as a little-endian number.
func tail(b []byte) (n uint64) {
	for i, c := range b {
		n |= uint64(c) << (8 * uint(i))
	}
	return n
}
