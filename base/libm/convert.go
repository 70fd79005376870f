package libm

import "math"

// Go leaves the conversion of a float that is out of range to the processor: arm64 saturates, and amd64 gives the smallest integer.

// ToInt converts a number as the instruction of x86-64 does.
func ToInt(f float64) int {
	if f >= math.MinInt64 && f < math.MaxInt64 {
		return int(f)
	}
	return math.MinInt64
}

// ToUint converts a number to one without a sign as C compilers do it on x86-64.
func ToUint(f float64) uint64 {
	const half = 1 << 63
	if f >= half {
		return uint64(ToInt(f-half)) ^ half
	}
	return uint64(ToInt(f))
}
