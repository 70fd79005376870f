package jsondoc

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// This file scans canonical text. A list is the text of items with commas between them: the inside of a container,
// or a run.

// skipString returns the offset after the string whose opening quote is at p.
func skipString(t []byte, p int) int {
	for {
		p += 1 + bytes.IndexByte(t[p+1:], '"')
		before := p - 1
		for t[before] == '\\' {
			before--
		}
		if backslashes := p - 1 - before; backslashes%2 == 0 {
			return p + 1
		}
	}
}

// skipValue returns the offset after the value at p, or -1 if it is a container of more than limit bytes.
func skipValue(t []byte, p, limit int) int {
	switch t[p] {
	case '"':
		return skipString(t, p)
	case '[', '{':
		return skipContainer(t[:min(len(t), p+limit)], p)
	}
	for p < len(t) && t[p] != ',' && t[p] != ']' && t[p] != '}' {
		p++
	}
	return p
}

// skipContainer returns the offset after the container at from, or -1 if t ends first. An unsigned offset needs no bounds checks.
func skipContainer(t []byte, from int) int {
	depth, end := 0, uint(len(t))
	for p := uint(from); p < end; p++ {
		switch t[p] {
		case '"':
			for p++; p < end && t[p] != '"'; p++ {
				if t[p] == '\\' {
					p++
				}
			}
		case '[', '{':
			depth++
		case ']', '}':
			depth--
			if depth == 0 {
				return int(p) + 1
			}
		}
	}
	return -1
}

// nextItem splits a list that is not empty after its first item. name is nil for an element.
func nextItem(list []byte, object bool) (name, value, rest []byte) {
	at := 0
	if object {
		name = list[:skipString(list, 0)]
		at = len(name) + 1
	}
	end := skipValue(list, at, len(list))
	return name, list[at:end], list[min(end+1, len(list)):]
}

// skipItems returns a list without its first n items.
func skipItems(list []byte, object bool, n int) []byte {
	for ; n > 0 && len(list) > 0; n-- {
		_, _, list = nextItem(list, object)
	}
	return list
}

// inside returns the list between the brackets of a container.
func inside(container []byte) []byte { return container[1 : len(container)-1] }

// offsetIn returns the offset in t of part, which is a slice of t.
func offsetIn(t, part []byte) int { return cap(t) - cap(part) }

// The bytes that canonical text writes as a backslash and a letter, and their letters.
const (
	escapedBytes  = "\"\\\b\f\n\r\t"
	escapeLetters = `"\bfnrt`
	hexDigits     = "0123456789abcdef"
)

// AppendQuoted appends the canonical text of the string s.
func AppendQuoted(dst, s []byte) []byte {
	dst = append(dst, '"')
	for _, c := range s {
		dst = appendEscaped(dst, c)
	}
	return append(dst, '"')
}

// appendEscaped appends one byte of a string.
func appendEscaped(dst []byte, c byte) []byte {
	if c >= ' ' && c != '"' && c != '\\' {
		return append(dst, c)
	}
	if i := strings.IndexByte(escapedBytes, c); i >= 0 {
		return append(dst, '\\', escapeLetters[i])
	}
	return append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
}

// appendRune appends one character of a string.
func appendRune(dst []byte, r rune) []byte {
	if r < utf8.RuneSelf {
		return appendEscaped(dst, byte(r))
	}
	return utf8.AppendRune(dst, r)
}

// Unquote returns the bytes of the string whose canonical text is quoted: a slice of quoted if it has no escapes,
// else a new slice.
func Unquote(quoted []byte) []byte {
	s := inside(quoted)
	if bytes.IndexByte(s, '\\') < 0 {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] != '\\':
			out = append(out, s[i])
		case s[i+1] == 'u':
			out = append(out, byte(hexValue(s[i+4])<<4|hexValue(s[i+5])))
			i += len(`u0000`)
		default:
			i++
			out = append(out, escapedBytes[strings.IndexByte(escapeLetters, s[i])])
		}
	}
	return out
}

// hexValue returns the value of a hexadecimal digit, or -1.
func hexValue(c byte) int {
	if 'A' <= c && c <= 'F' {
		c += 'a' - 'A'
	}
	return strings.IndexByte(hexDigits, c)
}
