// Package glob matches Redis glob patterns: KEYS, SCAN MATCH, PSUBSCRIBE,
// CONFIG GET, ACL key and channel patterns.
//
//	?        any one byte
//	*        any bytes, also none
//	[abc]    one of these bytes; [a-z] is a range, [^...] negates
//	\x       x itself, also inside of brackets
//
// Patterns are matched byte by byte, not by character. The results are those of Redis 7.2 for all
// inputs, strange ones included:
//
//   - The empty string matches the empty pattern only, not "*".
//   - Without a closing bracket a class ends with the pattern. "[]" is a class that matches
//     nothing. A backslash as the last byte stands for itself.
//   - The ends of a range may come in either order and are compared as signed bytes
//     (as on x86). So [a-\xff] matches \xff to a, and not a to \xff.
//   - Without regard to case, ASCII letters are folded to lower case; in a range this
//     happens after the ends were ordered, and bytes from 0x80 to 0xfe then count as
//     unsigned. An escaped byte in a class keeps its case.
//
// Index finds the matching ones among many patterns.
//
// The functions are pure and borrow their arguments; any goroutine may call them. Cost: at worst
// O(len(p)*len(s)), without recursion and allocation. When the pattern fails after a star, only
// the latest star is tried with more text. An earlier star is never tried again: a longer match
// for it would leave less text for the later one, not more.
package glob

import (
	"bytes"

	"kvorum/base/ascii"
)

// Match reports whether s matches the pattern p.
// Source: Redis stringmatchlen, case-sensitive.
func Match(p, s []byte) bool {
	return match(p, s, false)
}

// MatchFold is Match with the case of ASCII letters ignored.
func MatchFold(p, s []byte) bool {
	return match(p, s, true)
}

// starsMax is how many stars a pattern may have: with more it matches nothing, because Redis
// limits its recursion in this way. Stars in a row count as one, and a star at the end does not
// count.
const starsMax = 1000

// match compares p with s from left to right. After a mismatch it goes back to the latest star
// and lets this star match one more byte.
func match(p, s []byte, fold bool) bool {
	if len(s) == 0 {
		return len(p) == 0
	}
	var afterStar []byte // pattern after the latest star; nil if there was no star yet
	var starText []byte  // text at which the pattern after the star was last tried
	stars := 0
	for {
		if len(s) == 0 {
			// The text has ended, so the rest of the pattern must be stars. Giving an earlier
			// star more text cannot help.
			return len(skipStars(p)) == 0
		}
		if len(p) > 0 && p[0] == '*' {
			p = skipStars(p)
			if len(p) == 0 {
				return true
			}
			stars++
			if stars > starsMax {
				return false
			}
			afterStar, starText = p, s
		} else {
			var ok bool
			if p, ok = matchOne(p, s[0], fold); ok {
				s = s[1:]
				continue
			}
			if afterStar == nil {
				return false
			}
			starText = starText[1:]
		}
		if starText = seek(afterStar[0], starText, fold); starText == nil {
			return false
		}
		p, s = afterStar, starText
	}
}

// seek returns the end of s that begins at the first place where a pattern with the first byte c
// can match, or nil if there is none.
func seek(c byte, s []byte, fold bool) []byte {
	if !fold && c != '?' && c != '[' && c != '\\' {
		i := bytes.IndexByte(s, c)
		if i < 0 {
			return nil
		}
		return s[i:]
	}
	if len(s) == 0 {
		return nil
	}
	return s
}

// matchOne compares one byte with the element at the start of p, which is not a star. If it
// matches, rest is the pattern after the element.
func matchOne(p []byte, c byte, fold bool) (rest []byte, ok bool) {
	if len(p) == 0 {
		return nil, false
	}
	switch p[0] {
	case '?':
		return p[1:], true
	case '[':
		return matchClass(p, c, fold)
	case '\\':
		if len(p) >= 2 {
			p = p[1:]
		}
	}
	return p[1:], equal(p[0], c, fold)
}

// matchClass compares c with the class in brackets at the start of p.
func matchClass(p []byte, c byte, fold bool) (rest []byte, ok bool) {
	i := 1
	negated := i < len(p) && p[i] == '^'
	if negated {
		i++
	}
	found := false
	for ; i < len(p) && p[i] != ']'; i++ {
		switch {
		case p[i] == '\\' && len(p)-i >= 2:
			i++
			found = found || p[i] == c
		case len(p)-i >= 3 && p[i+1] == '-':
			found = found || inRange(p[i], p[i+2], c, fold)
			i += 2
		default:
			found = found || equal(p[i], c, fold)
		}
	}
	// Skip the closing bracket, if there is one.
	return p[min(i+1, len(p)):], found != negated
}

// inRange reports whether c is between from and to, which may come in either order.
func inRange(from, to, c byte, fold bool) bool {
	if int8(from) > int8(to) {
		from, to = to, from
	}
	if fold {
		v := foldedOrder(c)
		return foldedOrder(from) <= v && v <= foldedOrder(to)
	}
	return int8(from) <= int8(c) && int8(c) <= int8(to)
}

// foldedOrder does what glibc's tolower does with a signed char: bytes from 0x80 on become
// unsigned, except 0xff, which is taken for EOF and stays -1.
func foldedOrder(c byte) int {
	if c == 0xff {
		return -1
	}
	return int(ascii.LowerByte(c))
}

// equal compares two bytes.
func equal(a, b byte, fold bool) bool {
	return a == b || fold && ascii.LowerByte(a) == ascii.LowerByte(b)
}

// skipStars drops stars from the start of p.
func skipStars(p []byte) []byte {
	for len(p) > 0 && p[0] == '*' {
		p = p[1:]
	}
	return p
}
