package jsondoc

import (
	"bytes"
	"math"
	"strconv"
)

// Numbers are those of Redis: an integer that fits in 64 bits, signed or unsigned, stays an integer. All others are
// doubles, whose canonical text always has a point or an exponent.

// isInteger reports whether digits with an optional sign stay an integer. -0 does not.
func isInteger(t []byte) bool {
	limit := "18446744073709551615"
	if t[0] == '-' {
		if t[1] == '0' {
			return false
		}
		limit = "-9223372036854775808"
	}
	return len(t) < len(limit) || len(t) == len(limit) && string(t) <= limit
}

// isShortDecimal reports whether digits with a point are certainly canonical, so that no conversion is needed.
// Decimals of up to 15 digits survive the round trip through a double.
func isShortDecimal(t []byte) bool {
	const digitsMax = 15
	trailingZero := t[len(t)-1] == '0' && t[len(t)-2] != '.'
	return len(t) <= digitsMax+1 && !trailingZero && !bytes.HasPrefix(t, []byte("0.00000"))
}

// AppendFloat appends the canonical text of a finite double: the fewest digits that identify it, with an exponent
// if its magnitude is below 1e-5 or at least 1e16.
func AppendFloat(dst []byte, f float64) []byte {
	start := len(dst)
	if abs := math.Abs(f); abs == 0 || 1e-5 <= abs && abs < 1e16 {
		dst = strconv.AppendFloat(dst, f, 'f', -1, 64)
		if bytes.IndexByte(dst[start:], '.') < 0 {
			dst = append(dst, ".0"...)
		}
		return dst
	}

	// Go writes e+16 and e-07, Redis e16 and e-7.
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	at := start + bytes.IndexByte(dst[start:], 'e') + 1
	if dst[at] == '-' {
		at++
	}
	return append(dst[:at], bytes.TrimLeft(dst[at:], "+0")...)
}

// Number is a number as arithmetic sees it.
type Number struct {
	IsInt bool // false also for integers above the range of int64
	Int   int64
	Float float64 // set for integers too
}

// IntNumber returns the Number of an integer.
func IntNumber(n int64) Number { return Number{true, n, float64(n)} }

// Number returns the value of an Integer or a Float.
func (v Value) Number() Number {
	if v.Kind() == Integer {
		if n, err := strconv.ParseInt(string(v.text), 10, 64); err == nil {
			return IntNumber(n)
		}
	}
	f, _ := strconv.ParseFloat(string(v.text), 64) // canonical text is in range
	return Number{Float: f}
}

// Append appends the canonical text of n.
func (n Number) Append(dst []byte) []byte {
	if n.IsInt {
		return strconv.AppendInt(dst, n.Int, 10)
	}
	return AppendFloat(dst, n.Float)
}
