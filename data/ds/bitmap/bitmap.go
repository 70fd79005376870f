// Package bitmap has the algorithms of bitmaps: byte slices seen as rows of
// bits, the first bit being the most significant one of the first byte.
//
//	byte      0                 1
//	bit       0 1 2 3 4 5 6 7   8 9 10 ...
//
// It counts ones, finds the first one or zero, reads and writes integers of 1 to 64
// bits at any position, and combines two rows by AND, OR and XOR. The functions work
// on vectors (amd64, arm64) or words of 64 bits, and on single bytes at the ends of a row.
//
// All functions are pure: they allocate nothing, keep nothing, and may be called by
// any goroutine that may use the bytes. Commands hold the lock of the key whose value
// the bytes are.
//
// I1: no function reads or writes outside of the slices it is given. I2: a position
// counts bits from the start of the slice; a range holds the bits from .. to-1.
//
// The package must not know of keys and replies, nor what bits after the end of a
// string mean: callers pass only ranges within the string.
package bitmap

import (
	"encoding/binary"
	"math/bits"
)

const (
	wordSize  = 8            // bytes of a word
	chunkSize = 8 * wordSize // bytes that one turn of an unrolled loop reads
	byteBits  = 8
	wordBits  = 64
	allOnes   = ^uint64(0)
)

// Count returns the number of ones. O(n).
func Count(b []byte) int64 {
	ones, size := countBlocks(b)
	return ones + countWords(b[size:])
}

// countWords is the portable version of Count.
func countWords(b []byte) int64 {
	// Four sums let the processor work on several words at once.
	var n0, n1, n2, n3 int
	for len(b) >= chunkSize {
		c := b[:chunkSize:chunkSize]
		n0 += bits.OnesCount64(binary.LittleEndian.Uint64(c[0:])) + bits.OnesCount64(binary.LittleEndian.Uint64(c[8:]))
		n1 += bits.OnesCount64(binary.LittleEndian.Uint64(c[16:])) + bits.OnesCount64(binary.LittleEndian.Uint64(c[24:]))
		n2 += bits.OnesCount64(binary.LittleEndian.Uint64(c[32:])) + bits.OnesCount64(binary.LittleEndian.Uint64(c[40:]))
		n3 += bits.OnesCount64(binary.LittleEndian.Uint64(c[48:])) + bits.OnesCount64(binary.LittleEndian.Uint64(c[56:]))
		b = b[chunkSize:]
	}
	for len(b) >= wordSize {
		n0 += bits.OnesCount64(binary.LittleEndian.Uint64(b))
		b = b[wordSize:]
	}
	for _, v := range b {
		n1 += bits.OnesCount8(v)
	}
	return int64(n0 + n1 + n2 + n3)
}

// CountRange returns the number of ones among the bits from .. to-1, which lie
// in b.
func CountRange(b []byte, from, to int64) int64 {
	if from >= to {
		return 0
	}
	first, last := from/byteBits, (to-1)/byteBits
	n := Count(b[first : last+1])
	// Subtract the ones of the first and last byte that lie outside of the range.
	n -= int64(bits.OnesCount8(b[first] &^ headMask(from)))
	return n - int64(bits.OnesCount8(b[last]&^tailMask(to)))
}

// headMask returns a mask of the bits from position from on, in the byte of this position.
func headMask(from int64) byte { return 0xff >> (from % byteBits) }

// tailMask returns a mask of the bits before position to, in the byte of position to-1.
func tailMask(to int64) byte { return byte(uint(0xff00) >> ((to-1)%byteBits + 1)) }

// Find returns the position of the first one (if one is true) or of the first zero (if one
// is false), or -1 if there is none. O(n).
func Find(b []byte, one bool) int64 {
	flip := allOnes // XOR with flip turns the wanted bits into ones
	if one {
		flip = 0
	}
	return findWords(b, skipBlocks(b, flip), flip)
}

// findWords is the portable version of Find. It returns the first bit from byte at on that differs from those of flip.
func findWords(b []byte, at int, flip uint64) int64 {
	for at+chunkSize <= len(b) {
		c := b[at : at+chunkSize : at+chunkSize]
		if (binary.LittleEndian.Uint64(c[0:])^flip)|(binary.LittleEndian.Uint64(c[8:])^flip)|
			(binary.LittleEndian.Uint64(c[16:])^flip)|(binary.LittleEndian.Uint64(c[24:])^flip)|
			(binary.LittleEndian.Uint64(c[32:])^flip)|(binary.LittleEndian.Uint64(c[40:])^flip)|
			(binary.LittleEndian.Uint64(c[48:])^flip)|(binary.LittleEndian.Uint64(c[56:])^flip) != 0 {
			break
		}
		at += chunkSize
	}
	for ; at+wordSize <= len(b); at += wordSize {
		if w := binary.BigEndian.Uint64(b[at:]) ^ flip; w != 0 {
			return int64(at)*byteBits + int64(bits.LeadingZeros64(w))
		}
	}
	for ; at < len(b); at++ {
		if v := b[at] ^ byte(flip); v != 0 {
			return int64(at)*byteBits + int64(bits.LeadingZeros8(v))
		}
	}
	return -1
}

// FindRange is Find for the bits from .. to-1 only, which must lie in b. The position that
// it returns counts from the start of b.
func FindRange(b []byte, from, to int64, one bool) int64 {
	if from >= to {
		return -1
	}
	flip := byte(0xff)
	if one {
		flip = 0
	}
	first := from / byteBits
	if v := (b[first] ^ flip) & headMask(from); v != 0 {
		if pos := first*byteBits + int64(bits.LeadingZeros8(v)); pos < to {
			return pos
		}
		return -1
	}
	first++
	if first*byteBits >= to {
		return -1
	}
	pos := Find(b[first:(to-1)/byteBits+1], one)
	if pos < 0 || pos+first*byteBits >= to {
		return -1
	}
	return pos + first*byteBits
}
