package checksum

import (
	"encoding/binary"
	"math/bits"
)

// XXH3 returns the 64-bit hash XXH3 of p without a seed, as the command DIGEST shows it.
// The hash of no bytes is 0x2d06800538d394c2.
//
// Short texts are mixed by one of four formulas, one for each range of lengths. A text of more than
// 240 bytes goes in stripes of 64 bytes into eight accumulators. All formulas take constants from one
// table of bytes, the secret, at an offset that depends on the place in the text.
//
// Source: XXH3 of the xxHash specification.
func XXH3(p []byte) uint64 {
	switch n := len(p); {
	case n > xxhMiddleMax:
		return xxhLong(p)
	case n > 128:
		return xxhMiddle(p)
	case n > 16:
		return xxhPairs(p)
	case n > 8:
		low := load64(p, 0) ^ secret64(24) ^ secret64(32)
		high := load64(p, n-8) ^ secret64(40) ^ secret64(48)
		return avalanche(uint64(n) + bits.ReverseBytes64(low) + high + foldedProduct(low, high))
	case n >= 4:
		first, last := uint64(load32(p, 0)), uint64(load32(p, n-4))
		h := last + first<<32 ^ secret64(8) ^ secret64(16)
		h ^= bits.RotateLeft64(h, 49) ^ bits.RotateLeft64(h, 24)
		h *= xxhMixPrime
		h ^= h>>35 + uint64(n)
		h *= xxhMixPrime
		return h ^ h>>28
	case n > 0:
		h := uint32(p[0])<<16 | uint32(p[n/2])<<24 | uint32(p[n-1]) | uint32(n)<<8
		return strongAvalanche(uint64(h ^ uint32(secret64(0)) ^ uint32(secret64(4))))
	}
	return strongAvalanche(secret64(56) ^ secret64(64))
}

const (
	xxhPrime32A = 0x9e3779b1
	xxhPrime32B = 0x85ebca77
	xxhPrime32C = 0xc2b2ae3d
	xxhPrime64A = 0x9e3779b185ebca87
	xxhPrime64B = 0xc2b2ae3d27d4eb4f
	xxhPrime64C = 0x165667b19e3779f9
	xxhPrime64D = 0x85ebca77c2b2ae63
	xxhPrime64E = 0x27d4eb2f165667c5
	xxhMixPrime = 0x9fb21c651e98df25
	xxhEndPrime = 0x165667919e3779f9

	xxhMiddleMax = 240 // longest text that has no stripes
	xxhStripe    = 64
	xxhBlock     = 16 * xxhStripe // after so many bytes the accumulators are scrambled
)

// xxhSecret are the constants of the hash; offsets into them count bytes of their little-endian form.
var xxhSecret = [...]uint64{
	0xbe4ba423396cfeb8, 0x1cad21f72c81017c, 0xdb979083e96dd4de, 0x1f67b3b7a4a44072,
	0x78e5c0cc4ee679cb, 0x2172ffcc7dd05a82, 0x8e2443f7744608b8, 0x4c263a81e69035e0,
	0xcb00c391bb52283c, 0xa32e531b8b65d088, 0x4ef90da297486471, 0xd8acdea946ef1938,
	0x3f349ce33f76faa8, 0x1d4f0bc7c7bbdcf9, 0x3159b4cd4be0518a, 0x647378d9c97e9fc8,
	0xc3ebd33483acc5ea, 0xeb6313faffa081c5, 0x49daf0b751dd0d17, 0x9e68d429265516d3,
	0xfca1477d58be162b, 0xce31d07ad1b8f88f, 0x280416958f3acb45, 0x7e404bbbcafbd7af,
}

// secret64 returns the eight bytes of the secret from offset at on.
func secret64(at int) uint64 {
	i, shift := at/8, uint(at%8)*8
	if shift == 0 {
		return xxhSecret[i]
	}
	return xxhSecret[i]>>shift | xxhSecret[i+1]<<(64-shift)
}

func load32(p []byte, at int) uint32 { return binary.LittleEndian.Uint32(p[at:]) }
func load64(p []byte, at int) uint64 { return binary.LittleEndian.Uint64(p[at:]) }

// foldedProduct returns the two halves of a 128-bit product, combined.
func foldedProduct(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

func avalanche(h uint64) uint64 {
	h ^= h >> 37
	h *= xxhEndPrime
	return h ^ h>>32
}

func strongAvalanche(h uint64) uint64 {
	h ^= h >> 33
	h *= xxhPrime64B
	h ^= h >> 29
	h *= xxhPrime64C
	return h ^ h>>32
}

// mix16 mixes 16 bytes of the text with 16 bytes of the secret.
func mix16(p []byte, at, secret int) uint64 {
	return foldedProduct(load64(p, at)^secret64(secret), load64(p, at+8)^secret64(secret+8))
}

// xxhPairs hashes 17 to 128 bytes: pairs of 16 bytes from both ends, towards the middle.
func xxhPairs(p []byte) uint64 {
	n := len(p)
	h := uint64(n) * xxhPrime64A
	for i := 0; i <= (n-1)/32; i++ {
		h += mix16(p, 16*i, 32*i) + mix16(p, n-16*(i+1), 32*i+16)
	}
	return avalanche(h)
}

// xxhMiddle hashes 129 to 240 bytes, 16 at a time.
func xxhMiddle(p []byte) uint64 {
	n := len(p)
	h := uint64(n) * xxhPrime64A
	for i := range 8 {
		h += mix16(p, 16*i, 16*i)
	}
	h = avalanche(h)
	for i := 8; i < n/16; i++ {
		h += mix16(p, 16*i, 16*(i-8)+3)
	}
	return avalanche(h + mix16(p, n-16, 119))
}

func xxhLong(p []byte) uint64 {
	acc := accumulate(p)
	return merge(&acc, uint64(len(p))*xxhPrime64A, 11)
}

// accumulate returns the accumulators after all stripes of a long text.
func accumulate(p []byte) [8]uint64 {
	acc := [8]uint64{
		xxhPrime32C, xxhPrime64A, xxhPrime64B, xxhPrime64C, xxhPrime64D, xxhPrime32B, xxhPrime64E, xxhPrime32A,
	}
	rest := p
	for len(rest) > xxhBlock {
		for i := range xxhBlock / xxhStripe {
			addStripe(&acc, rest[xxhStripe*i:], 8*i)
		}
		for i := range acc {
			acc[i] = (acc[i] ^ acc[i]>>47 ^ secret64(128+8*i)) * xxhPrime32A
		}
		rest = rest[xxhBlock:]
	}
	for i := range (len(rest) - 1) / xxhStripe {
		addStripe(&acc, rest[xxhStripe*i:], 8*i)
	}
	addStripe(&acc, p[len(p)-xxhStripe:], 121)
	return acc
}

// merge adds the accumulators to h, and returns the hash.
func merge(acc *[8]uint64, h uint64, secret int) uint64 {
	for i := 0; i < len(acc); i += 2 {
		h += foldedProduct(acc[i]^secret64(secret+8*i), acc[i+1]^secret64(secret+8+8*i))
	}
	return avalanche(h)
}

// addStripe adds the first 64 bytes of p to the accumulators.
func addStripe(acc *[8]uint64, p []byte, secret int) {
	for i := range acc {
		text := load64(p, 8*i)
		key := text ^ secret64(secret+8*i)
		acc[i^1] += text
		acc[i] += uint64(uint32(key)) * (key >> 32)
	}
}
