package num

import (
	"math"
	"math/bits"
	"strconv"

	"kvorum/base/ascii"
)

// ParseFloat reads a double; all of b must belong to it. It accepts decimal and hexadecimal
// numbers (0x1.8p3), inf and infinity, with an optional sign and in any case. It refuses the
// empty string, a space at the beginning, NaN, and numbers that would be rounded to infinity or,
// if they are not zero, to zero. Subnormal results are accepted.
// Cost: no allocation for up to 32 bytes; longer decimals may take one.
// Source: Redis string2d (strtod and its error checks).
func ParseFloat(b []byte) (float64, bool) {
	if n, ok := ParseInt64(b); ok { // most scores; the conversion rounds as strtod does
		return float64(n), true
	}
	unsigned, sign := cutMinus(b)
	if n, places := scanPlain(unsigned); places > 0 {
		return sign * plainValue(n, places), true
	}
	if len(b) == 0 || isSpace(b[0]) {
		return 0, false
	}
	l := scanLiteral(b)
	if l.kind == literalNone || l.kind == literalNaN || l.end != len(b) {
		return 0, false
	}
	f, inRange := l.float64(b)
	return f, inRange
}

// ParseFloatLoose reads a double as Redis reads the bounds of ZRANGEBYSCORE and similar commands:
// with a plain strtod call that checks only where the number ends. In addition to the texts of
// ParseFloat it accepts leading spaces, makes numbers that are too large infinite and too small
// ones zero, and reads the empty string as 0. Like C it ignores everything after a zero byte. NaN
// is refused.
// Source: Redis zslParseRange.
func ParseFloatLoose(b []byte) (float64, bool) {
	b = ascii.CString(b)
	if len(b) == 0 {
		return 0, true
	}
	l := scanLiteral(b)
	if l.kind == literalNone || l.kind == literalNaN || l.end != len(b) {
		return 0, false
	}
	f, _ := l.float64(b)
	return f, true
}

// ScanFloat reads the double with which b begins, as C's strtod does: behind spaces, in any of the forms of
// ParseFloat or NaN, and without an error for numbers that are too large or too small. size is the number of bytes
// up to its end, 0 if there is no number.
func ScanFloat(b []byte) (f float64, size int) {
	l := scanLiteral(b)
	switch l.kind {
	case literalNone:
		return 0, 0
	case literalNaN:
		f = math.NaN()
		if l.negative {
			f = math.Copysign(f, -1)
		}
	default:
		f, _ = l.float64(b)
	}
	return f, l.end
}

// float64 returns the nearest double, ties to even. inRange is false if a finite number became
// infinite or a non-zero one zero (C's ERANGE, which Redis refuses). b is the text that l was
// scanned from.
func (l *literal) float64(b []byte) (f float64, inRange bool) {
	switch {
	case l.kind == literalInf:
		f = math.Inf(1)
		inRange = true
	case l.isZero():
		inRange = true
	case l.kind == literalHex:
		f = roundToFloat64(l.hi, l.lo, l.inexact, l.exp)
		inRange = f != 0 && f <= math.MaxFloat64
	default:
		f = l.decimalToFloat64(b)
		inRange = f != 0 && f <= math.MaxFloat64
	}
	if l.negative {
		f = -f
	}
	return f, inRange
}

// pow10Exact are the powers of ten that a double represents exactly.
var pow10Exact = [...]float64{
	1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11,
	1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22,
}

const (
	float64MantissaBits = 53
	// canonicalTextMax is the longest text that is given to strconv without changes.
	canonicalTextMax = 1024
	// significantMax digits are enough to decide how a decimal is rounded to a double (the
	// longest tie between two doubles has 767). Of the rest it only matters whether it is zero.
	significantMax = 800
)

// decimalToFloat64 returns the absolute value of l as a double, rounded to nearest, ties to even.
func (l *literal) decimalToFloat64(b []byte) float64 {
	// Both factors are exact doubles, so only one rounding happens, and the result is correct.
	if !l.inexact && l.lo < 1<<float64MantissaBits {
		f := float64(l.lo)
		if l.exp >= 0 && l.exp < len(pow10Exact) {
			return f * pow10Exact[l.exp]
		}
		if l.exp < 0 && -l.exp < len(pow10Exact) {
			return f / pow10Exact[-l.exp]
		}
	}
	if !l.inexact && l.exp < 0 && -l.exp < len(pow10Int) { // most doubles that were printed with all their digits
		return quotient(l.lo, pow10Int[-l.exp])
	}
	text := b[l.digits:l.end]
	if len(text) > canonicalTextMax {
		text = l.canonicalText(b)
	}
	// The grammar has been checked, so the only possible error is an overflow. f is infinite
	// then, as it should be.
	f, _ := strconv.ParseFloat(string(text), 64)
	return f
}

// quotient returns n/d, rounded to nearest, ties to even. Neither may be 0.
func quotient(n, d uint64) float64 {
	nShift, dShift := bits.LeadingZeros64(n), bits.LeadingZeros64(d)
	n, d = n<<nShift, d<<dShift

	// q has 62 or 63 bits. Its lowest becomes the sticky bit, so that the conversion rounds it like the exact quotient.
	const scale = 62
	q, rest := bits.Div64(n>>(64-scale), n<<scale, d)
	if rest != 0 {
		q |= 1
	}
	exp := dShift - nShift - scale
	return float64(int64(q)) * math.Float64frombits(uint64(exp+exponentBias-fractionBits)<<fractionBits)
}

// canonicalText rewrites a very long decimal as 0.digits e exp, with a bounded number of digits
// and a small exponent. strconv would misread exponents of more than five digits.
func (l *literal) canonicalText(b []byte) []byte {
	text := append(make([]byte, 0, significantMax+32), "0."...)
	pointAt, seen, kept := 0, false, 0
	sticky, dot := false, false
	for _, c := range b[l.digits:l.mantEnd] {
		if c == '.' {
			dot = true
			continue
		}
		seen = seen || c != '0'
		switch {
		case !seen:
			if dot {
				pointAt--
			}
			continue
		case kept < significantMax:
			text = append(text, c)
			kept++
		default:
			sticky = sticky || c != '0'
		}
		if !dot {
			pointAt++
		}
	}
	if sticky {
		text = append(text, '1')
	}
	// pointAt is how many digits stand left of the decimal point.
	exponent := writtenExponent(b[l.mantEnd:l.end]) + pointAt
	text = append(text, 'e')
	return strconv.AppendInt(text, int64(min(max(exponent, -9999), 9999)), 10)
}

// writtenExponent returns the value of "e[+-]digits", or 0 if b is empty.
func writtenExponent(b []byte) int {
	var l literal
	l.scanExponent(b, 0, 'e')
	return l.exp
}

const (
	float64ExpMin = -1074 // exponent of the smallest subnormal, 1 * 2^-1074
	float64ExpMax = 971   // exponent of the largest double, (2^53-1) * 2^971
)

// roundToFloat64 returns (hi:lo + rest) * 2^exp, rounded to nearest, ties to even. sticky says
// that 0 < rest < 1; otherwise rest is 0. hi:lo must not be zero.
func roundToFloat64(hi, lo uint64, sticky bool, exp int) float64 {
	length := 128 - leadingZeros128(hi, lo)
	drop := length - float64MantissaBits
	if exp > exponentCap/2 {
		return math.Inf(1)
	}
	drop = max(drop, float64ExpMin-exp)
	if drop <= 0 {
		// All bits fit. There is no rest, because a number with a rest has at least 125 bits.
		return ldexpExact(lo, exp)
	}
	mant, carry := shiftRightEven(hi, lo, sticky, uint(min(drop, 255)))
	if carry != 0 {
		// Impossible: at most 53 bits are left, or 54 after rounding.
		return math.Inf(1)
	}
	return ldexpExact(mant, exp+drop)
}

// ldexpExact returns mant * 2^exp, or infinity if it is too large. mant has at most 53 bits or is
// 2^53, and its lowest bit must not be below the smallest subnormal.
func ldexpExact(mant uint64, exp int) float64 {
	if exp+bits.Len64(mant) > float64ExpMax+float64MantissaBits {
		return math.Inf(1)
	}
	return math.Ldexp(float64(mant), max(exp, -4000))
}

// AppendFixed appends f with exactly digits (1 to 17) places after the decimal point, as Redis
// replies distances. f is multiplied by 10^digits and then rounded half to even; the product must
// be below 2^63.
// Source: Redis fixedpoint_d2string (GEODIST and GEOSEARCH WITHDIST).
func AppendFixed(dst []byte, f float64, digits int) []byte {
	scaled := int64(math.RoundToEven(f * pow10Exact[digits]))
	v := uint64(scaled)
	if scaled < 0 {
		dst = append(dst, '-')
		v = -v
	}
	unit := pow10Int[digits]
	dst = strconv.AppendUint(dst, v/unit, 10)
	return appendFraction(append(dst, '.'), v%unit, digits)
}

// appendFraction appends v with leading zeros, so that it has width digits.
func appendFraction(dst []byte, v uint64, width int) []byte {
	start := len(dst)
	for range width {
		dst = append(dst, '0')
	}
	for i := start + width - 1; v > 0; i-- {
		dst[i] = byte('0' + v%10)
		v /= 10
	}
	return dst
}

// pow10Int are the powers of ten that fit into a uint64.
var pow10Int = [...]uint64{
	1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11,
	1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19,
}
