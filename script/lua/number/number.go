// Package number converts the numbers of Lua to text and back, as the real Lua does with the C
// Library. It keeps no state: any goroutine may call it.
package number

import (
	"math"
	"strconv"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/num"
)

// Parse reads what strtod of the C Library reads, with white space around it. A text ends at its first
// zero byte.
func Parse(s string) (n float64, ok bool) {
	s = ascii.CString(s)
	n, size := num.ScanFloat([]byte(s))
	return n, size > 0 && strings.Trim(s[size:], " \t\n\v\f\r") == ""
}

// Append appends a number as tostring shows it: 14 digits.
func Append(dst []byte, n float64) []byte {
	if i := int64(n); float64(i) == n && i < 1e14 && i > -1e14 && (i != 0 || !math.Signbit(n)) {
		return strconv.AppendInt(dst, i, 10)
	}
	return AppendDigits(dst, n, 14)
}

// AppendDigits appends a number as "%g" of C shows it, with up to so many digits.
func AppendDigits(dst []byte, n float64, digits int) []byte {
	switch {
	case math.IsNaN(n):
		if math.Signbit(n) {
			return append(dst, "-nan"...)
		}
		return append(dst, "nan"...)
	case math.IsInf(n, 1):
		return append(dst, "inf"...)
	case math.IsInf(n, -1):
		return append(dst, "-inf"...)
	}
	return strconv.AppendFloat(dst, n, 'g', digits, 64)
}
