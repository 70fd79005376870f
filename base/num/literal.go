package num

import (
	"bytes"
	"math/bits"

	"kvorum/base/ascii"
)

// The text of a number is scanned once into a literal, by the grammar of glibc's strtod. The
// literal is then rounded to a double or to a long double:
//
//	[spaces] [+-] ( inf | infinity | nan | nan(chars)
//	              | 0x hex [. hex] [p [+-] digits]
//	              | digits [. digits] [e [+-] digits] )
//
// Letters may have any case. There must be at least one digit. An exponent without digits is not
// part of the number.
//
// A decimal literal has the value (lo + rest) * 10^exp, where lo has at most 19 significant
// digits. A hexadecimal one has the value (hi:lo + rest) * 2^exp. In both, 0 <= rest < 1.

type literalKind uint8

const (
	literalNone literalKind = iota // there is no number at this place
	literalDecimal
	literalHex
	literalInf
	literalNaN
)

const (
	// decimalFull is the least number of 19 digits, the most that always fit into a uint64.
	decimalFull = 1e18
	// exponentCap is the largest exponent that is computed exactly: far beyond any float, and far
	// above the number of digits that a string can have.
	exponentCap = 1 << 40
)

type literal struct {
	kind     literalKind
	negative bool
	inexact  bool // the value has a rest that is not zero
	hi, lo   uint64
	exp      int
	digits   int // index of the first digit, or of the decimal point before it
	mantEnd  int // index behind the mantissa
	end      int // index behind the number
}

// isZero reports whether all digits of the mantissa are zero.
func (l *literal) isZero() bool {
	return l.hi|l.lo == 0
}

// scanLiteral reads the longest number at the start of b.
func scanLiteral(b []byte) (l literal) {
	i := skipSpace(b)
	if i < len(b) && (b[i] == '-' || b[i] == '+') {
		l.negative = b[i] == '-'
		i++
	}
	if i == len(b) {
		return l
	}
	switch c := ascii.LowerByte(b[i]); {
	case c == 'i' || c == 'n':
		l.scanWord(b, i)
	case c == '0' && i+1 < len(b) && ascii.LowerByte(b[i+1]) == 'x' && startsHex(b[i+2:]):
		l.kind = literalHex
		l.scanHex(b, i+2)
	case startsDecimal(b[i:]):
		l.kind = literalDecimal
		l.scanDecimal(b, i)
	}
	return l
}

// wordChars are the characters that may stand in the brackets of nan(chars).
const wordChars = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ_abcdefghijklmnopqrstuvwxyz"

// scanWord reads inf, infinity, nan or nan(chars) at index i.
func (l *literal) scanWord(b []byte, i int) {
	switch {
	case hasWord(b[i:], "infinity"):
		l.kind, l.end = literalInf, i+len("infinity")
	case hasWord(b[i:], "inf"):
		l.kind, l.end = literalInf, i+len("inf")
	case hasWord(b[i:], "nan"):
		l.kind, l.end = literalNaN, i+len("nan")
		if chars, ok := bytes.CutPrefix(b[l.end:], []byte("(")); ok {
			if rest := bytes.TrimLeft(chars, wordChars); len(rest) > 0 && rest[0] == ')' {
				l.end = len(b) - len(rest) + 1
			}
		}
	}
}

// scanDecimal reads digits[.digits][e[+-]digits] at index i.
func (l *literal) scanDecimal(b []byte, i int) {
	l.digits = i
	lo, dropped, point := uint64(0), 0, -1
	for ; i < len(b); i++ {
		d := b[i] - '0'
		if d > 9 {
			if b[i] != '.' || point >= 0 {
				break
			}
			point = i
		} else if lo < decimalFull {
			lo = lo*10 + uint64(d)
		} else {
			l.inexact = l.inexact || d != 0
			dropped++
		}
	}
	l.lo, l.exp = lo, dropped
	if point >= 0 {
		l.exp -= i - point - 1
	}
	l.mantEnd = i
	l.scanExponent(b, i, 'e')
}

// scanHex reads hex[.hex][p[+-]digits] at index i, just after 0x.
func (l *literal) scanHex(b []byte, i int) {
	l.digits = i
	dot := false
	for ; i < len(b); i++ {
		c := b[i]
		if c == '.' && !dot {
			dot = true
			continue
		}
		d, ok := hexDigit(c)
		if !ok {
			break
		}
		if dot {
			l.exp -= 4
		}
		if bits.LeadingZeros64(l.hi) < 4 {
			l.inexact = l.inexact || d != 0
			l.exp += 4
			continue
		}
		l.hi = l.hi<<4 | l.lo>>60
		l.lo = l.lo<<4 | uint64(d)
	}
	l.mantEnd = i
	l.scanExponent(b, i, 'p')
}

// scanExponent adds the exponent at index i to l.exp, if there is a complete one.
func (l *literal) scanExponent(b []byte, i int, mark byte) {
	l.end = i
	if i == len(b) || ascii.LowerByte(b[i]) != mark {
		return
	}
	i++
	negative := false
	if i < len(b) && (b[i] == '-' || b[i] == '+') {
		negative = b[i] == '-'
		i++
	}
	e, start := 0, i
	for ; i < len(b) && b[i]-'0' <= 9; i++ {
		if e < exponentCap {
			e = e*10 + int(b[i]-'0')
		}
	}
	if i == start {
		return
	}
	if negative {
		e = -e
	}
	l.exp += e
	l.end = i
}

// startsDecimal reports whether b starts with a digit, or with a decimal point and a digit.
func startsDecimal(b []byte) bool {
	if len(b) > 1 && b[0] == '.' {
		b = b[1:]
	}
	return len(b) > 0 && b[0]-'0' <= 9
}

// startsHex reports whether b starts with a hexadecimal digit, or with a point and a hexadecimal
// digit.
func startsHex(b []byte) bool {
	if len(b) > 1 && b[0] == '.' {
		b = b[1:]
	}
	if len(b) == 0 {
		return false
	}
	_, ok := hexDigit(b[0])
	return ok
}

// hexDigit returns the value of a hexadecimal digit.
func hexDigit(c byte) (byte, bool) {
	if d := c - '0'; d <= 9 {
		return d, true
	}
	d := ascii.LowerByte(c) - 'a'
	return d + 10, d <= 5
}

// hasWord reports whether b starts with word, which is in lower case; the case of b is ignored.
func hasWord(b []byte, word string) bool {
	if len(b) < len(word) {
		return false
	}
	for i := 0; i < len(word); i++ {
		if ascii.LowerByte(b[i]) != word[i] {
			return false
		}
	}
	return true
}
