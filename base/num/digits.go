package num

import (
	"encoding/binary"
	"math/bits"
	"strconv"
)

// Eight decimal digits are converted at a time, in the bytes of one word (SWAR). The first digit is in the lowest byte.

const (
	wordDigits = 8
	wordUnit   = 1e8
	wordZeros  = 0x3030303030303030 // "00000000"
)

// spreadDigits returns the digits of v, which is below wordUnit, as values from 0 to 9. Each step divides all lanes of the word,
// by a multiplication with the reciprocal, and puts the remainders into their upper halves.
//
//kvorum:inline
func spreadDigits(v uint64) uint64 {
	v = v/10_000 | v%10_000<<32
	hundreds := v * 10486 >> 20 & 0x0000007f_0000007f
	v = hundreds | (v-100*hundreds)<<16
	tens := v * 103 >> 10 & 0x000f_000f_000f_000f
	return tens | (v-10*tens)<<8
}

// readDigits returns the value of a word of text. ok is false unless all its bytes are digits.
//
//kvorum:inline
func readDigits(text uint64) (v uint64, ok bool) {
	v = text ^ wordZeros
	ok = (v|(v+0x7676767676767676))&0x8080808080808080 == 0 // a byte above 9 has or gets its top bit
	v = (v*10 + v>>8) & 0x00ff_00ff_00ff_00ff
	v = (v*100 + v>>16) & 0x0000ffff_0000ffff
	return (v*10_000 + v>>32) & 0xffffffff, ok
}

// FormatInt is AppendInt(scratch[:0], v), but faster, since it may also overwrite the bytes of scratch after the result.
func FormatInt(scratch []byte, v int64) []byte {
	if v < 0 && -v > 0 && cap(scratch) >= int64TextMax {
		text := append(scratch[:0], '-')
		return text[:1+len(FormatInt(text[1:], -v))]
	}
	first := uint64(v)
	if first >= wordUnit*wordUnit || cap(scratch) < 2*wordDigits {
		return strconv.AppendInt(scratch[:0], v, 10)
	}
	if v >= wordUnit {
		first /= wordUnit
	}
	text, digits := scratch[:2*wordDigits], spreadDigits(first)
	zeros := bits.TrailingZeros64(digits|1<<56) / 8 // leading ones; the last digit stays
	binary.LittleEndian.PutUint64(text, (digits|wordZeros)>>(8*zeros&63))
	n := wordDigits - zeros
	if v < wordUnit {
		return text[:n]
	}
	binary.LittleEndian.PutUint64(text[n:], spreadDigits(uint64(v)%wordUnit)|wordZeros)
	return text[:n+wordDigits]
}
