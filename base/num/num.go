// Package num reads and writes numbers exactly as Redis 7.2 does. It decides which texts are an
// integer, a float or a memory size, and which bytes a number has in a reply.
//
//	integers     ParseInt64 ParseCursor AppendInt AppendUint FormatInt
//	doubles      ParseFloat ParseFloatLoose ScanFloat AppendFloat AppendFloat17 AppendFixed Reprint
//	long double  LongDouble (INCRBYFLOAT, HINCRBYFLOAT, GEOPOS)
//	sizes        ParseMemory HumanBytes
//
// All functions are pure; any goroutine may call them. Arguments are borrowed for the call;
// functions named AppendX return the extended slice.
//
// I1: if ParseInt64(b) succeeds, AppendInt gives back b byte for byte. So a string can be stored
// as a number, and clients do not notice.
// I2: ParseFloat(AppendFloat(f)) == f for every f but NaN.
//
// The package must not depend on the locale, the clock or the machine: on every architecture the
// results are those of Redis on x86-64 with glibc.
package num

import (
	"math"
	"strconv"

	"kvorum/base/ascii"
)

// int64TextMax is the length of the longest int64: "-9223372036854775808".
const int64TextMax = 20

// ParseInt64 reads a canonical decimal integer: an optional minus, no plus, no
// leading zeros, no spaces, not "-0". The whole of b must be the number and
// fit an int64.
// Source: Redis string2ll; these are also the strings that get OBJ_ENCODING_INT.
func ParseInt64(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > int64TextMax {
		return 0, false
	}
	digits := b
	negative := b[0] == '-'
	if negative {
		digits = b[1:]
		if len(digits) == 0 {
			return 0, false
		}
	}
	if digits[0] == '0' {
		return 0, len(b) == 1
	}
	// 19 digits always fit into a uint64, and more are refused here, so one check of the range at
	// the end is enough.
	if len(digits) > int64TextMax-1 {
		return 0, false
	}
	var v uint64
	for _, c := range digits {
		d := c - '0'
		if d > 9 {
			return 0, false
		}
		v = v*10 + uint64(d)
	}
	if negative {
		if v > 1<<63 {
			return 0, false
		}
		return -int64(v), true
	}
	return int64(v), v <= math.MaxInt64
}

// ParseCursor reads the cursor of the SCAN family. The empty string is cursor 0, and a space at
// the beginning is refused; all other texts are read like C's strtoul does.
// Source: Redis parseScanCursorOrReply.
func ParseCursor(b []byte) (uint64, bool) {
	b = ascii.CString(b)
	if len(b) == 0 {
		return 0, true
	}
	if isSpace(b[0]) {
		return 0, false
	}
	v, end, overflow := scanUint64(b)
	return v, end == len(b) && !overflow
}

// AppendInt appends v in decimal.
func AppendInt(dst []byte, v int64) []byte {
	return strconv.AppendInt(dst, v, 10)
}

// AppendUint appends v in decimal.
func AppendUint(dst []byte, v uint64) []byte {
	return strconv.AppendUint(dst, v, 10)
}

// scanUint64 does what strtoull(b, &end, 10) does: it reads spaces, a sign and digits. end is 0
// if there was no digit. A minus negates the value modulo 2^64.
func scanUint64(b []byte) (v uint64, end int, overflow bool) {
	i := skipSpace(b)
	negative := false
	if i < len(b) && (b[i] == '-' || b[i] == '+') {
		negative = b[i] == '-'
		i++
	}
	for start := i; ; i++ {
		if i == len(b) || b[i]-'0' > 9 {
			if i == start {
				return 0, 0, false
			}
			break
		}
		d := uint64(b[i] - '0')
		if v > (math.MaxUint64-d)/10 {
			overflow = true
		}
		v = v*10 + d
	}
	if negative {
		v = -v
	}
	return v, i, overflow
}

// isSpace is C's isspace in the C locale.
func isSpace(c byte) bool {
	return c == ' ' || c-'\t' <= '\r'-'\t'
}

// skipSpace returns the index of the first byte of b that is not a space.
func skipSpace(b []byte) int {
	i := 0
	for i < len(b) && isSpace(b[i]) {
		i++
	}
	return i
}
