package checksum

// CRC64 by carry-less multiplication.
//
// The check sum is the remainder of the bytes, taken as one long polynomial, modulo the CRC
// polynomial. The bytes may be replaced by fewer bytes with the same remainder. Four accumulators
// of 128 bits hold 64 bytes. Each step moves them up by 64 bytes and adds the next 64. To move up
// by d bits means to multiply by x^d. The product is too long, so its upper and its lower half
// are multiplied by x^(d+64) and x^d modulo the polynomial instead. At the end 16 bytes are left
// that have the same check sum as all, and the tables compute it.
//
// Bits are reflected: the lower half of an accumulator is the upper half of the polynomial, and a
// product of two reflected words is one bit too short. This explains the exponents in foldWords.

const (
	foldStep = 64  // bytes that one step takes
	foldMin  = 128 // for fewer bytes the tables alone are faster
	// foldMax is the most bytes of one call of fold, which the Go runtime cannot interrupt.
	foldMax = 64 << 10
)

var (
	clmul    = haveCLMUL()
	foldFar  = foldWords(8 * foldStep)
	foldNear = foldWords(8 * 16)
)

// foldWords returns the factors for the two halves of an accumulator that move it up by distance
// bits.
func foldWords(distance int) [2]uint64 { return [2]uint64{power(distance + 63), power(distance - 1)} }

// power returns x^n modulo the polynomial, with its bits reflected.
func power(n int) uint64 {
	v := uint64(1) << 63
	for range n {
		low := v & 1
		v >>= 1
		if low != 0 {
			v ^= crcPoly
		}
	}
	return v
}

// haveCLMUL reports whether the processor has the instruction for carry-less multiplication.
func haveCLMUL() bool

// fold reads n bytes at p, a positive multiple of foldStep, and writes 16 bytes to rest. CRC64(0,
// rest) is the check sum of the n bytes if crc is the check sum of the bytes before them.
//
//go:noescape
func fold(rest *[16]byte, crc uint64, p *byte, n int, far, near *[2]uint64)

// CRC64 returns the check sum of some bytes followed by p. crc is the check sum of the earlier
// bytes, 0 if there are none. Cost: about 0.05 ns per byte.
func CRC64(crc uint64, p []byte) uint64 {
	for len(p) >= foldMin && clmul {
		var rest [16]byte
		n := min(len(p), foldMax) &^ (foldStep - 1)
		fold(&rest, crc, &p[0], n, &foldFar, &foldNear)
		crc, p = byTables(0, rest[:]), p[n:]
	}
	return byTables(crc, p)
}
