package checksum

import "math/bits"

// XXH128 returns the two halves of the 128-bit hash XXH3 of p without a seed. p has at least 4 bytes:
// shorter texts have formulas of their own, which nothing needs here.
//
// Source: XXH3 of the xxHash specification.
func XXH128(p []byte) (low, high uint64) {
	n := len(p)
	h := halves{low: uint64(n) * xxhPrime64A}
	switch {
	case n > xxhMiddleMax:
		acc := accumulate(p)
		return merge(&acc, h.low, 11), merge(&acc, ^(uint64(n) * xxhPrime64B), 117)
	case n > 128:
		for at := 0; at < 128; at += 32 {
			h.mix32(p, at, at+16, at)
		}
		h = halves{avalanche(h.low), avalanche(h.high)}
		for at := 128; at+32 <= n; at += 32 {
			h.mix32(p, at, at+16, at-128+3)
		}
		h.mix32(p, n-16, n-32, 103)
	case n > 16:
		for i := (n - 1) / 32; i >= 0; i-- {
			h.mix32(p, 16*i, n-16*(i+1), 32*i)
		}
	case n > 8:
		return xxh128Words(p)
	default:
		return xxh128Word(p)
	}
	return avalanche(h.low + h.high), -avalanche(h.low*xxhPrime64A + h.high*xxhPrime64D + uint64(n)*xxhPrime64B)
}

// halves is the state of XXH128 for 17 to 240 bytes.
type halves struct{ low, high uint64 }

// mix32 mixes 16 bytes at each of the offsets a and b with 32 bytes of the secret.
func (h *halves) mix32(p []byte, a, b, secret int) {
	h.low = (h.low + mix16(p, a, secret)) ^ (load64(p, b) + load64(p, b+8))
	h.high = (h.high + mix16(p, b, secret+16)) ^ (load64(p, a) + load64(p, a+8))
}

// xxh128Word hashes 4 to 8 bytes.
func xxh128Word(p []byte) (low, high uint64) {
	n := len(p)
	word := uint64(load32(p, 0)) | uint64(load32(p, n-4))<<32
	high, low = bits.Mul64(word^secret64(16)^secret64(24), xxhPrime64A+uint64(n)<<2)
	high += low << 1
	low ^= high >> 3
	low = (low ^ low>>35) * xxhMixPrime
	return low ^ low>>28, avalanche(high)
}

// xxh128Words hashes 9 to 16 bytes.
func xxh128Words(p []byte) (low, high uint64) {
	n := len(p)
	first, last := load64(p, 0), load64(p, n-8)
	high, low = bits.Mul64(first^last^secret64(32)^secret64(40), xxhPrime64A)
	low += uint64(n-1) << 54
	last ^= secret64(48) ^ secret64(56)
	high += last + uint64(uint32(last))*(xxhPrime32B-1)
	carry, low := bits.Mul64(low^bits.ReverseBytes64(high), xxhPrime64B)
	return avalanche(low), avalanche(carry + high*xxhPrime64B)
}
