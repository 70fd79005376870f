// Package text makes what the dashboard and the tools show: bytes of any kind as harmless text, and sentences in the reader's language.
//
//	bytes ─ Escape ─► text ─ Unescape ─► the same bytes
//	Say(key, arguments) ─► Phrase ─► the browser looks the key up in en.json or zh.json
//
// T1: escaped text has no control character, and none that changes the direction of writing.
// T2: both dictionaries have the same keys, with the same arguments.
//
// Any goroutine may call the package. It must not know servers or HTTP.
package text

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape returns bytes as one line that Unescape turns back. Characters that can be seen stay, a backslash is doubled, and
// every other byte becomes \xHH.
func Escape(raw string) string { return Line(strings.ReplaceAll(raw, `\`, `\\`)) }

// Line returns bytes as one line for reading only: as Escape does, but backslashes stay single.
func Line(raw string) string { return visible(raw, "") }

// Lines does what Line does, and keeps line feeds and tabs, and the joiners of emoji and of scripts such as Persian.
func Lines(raw string) string { return visible(raw, "\n\t") }

func visible(raw, kept string) string {
	var b strings.Builder
	mayJoin := false // after ASCII a joiner has no effect, and would only hide
	for len(raw) > 0 {
		r, size := utf8.DecodeRuneInString(raw)
		graphic := (r != utf8.RuneError || size > 1) && unicode.IsGraphic(r)
		joins := mayJoin && (r == '\u200c' || r == '\u200d')
		mayJoin = kept != "" && graphic && size > 1
		if graphic || joins || strings.ContainsRune(kept, r) {
			b.WriteString(raw[:size])
		} else {
			for i := range size {
				fmt.Fprintf(&b, `\x%02x`, raw[i])
			}
		}
		raw = raw[size:]
	}
	return b.String()
}

// Unescape returns the bytes of a text that Escape has made, or that a person has typed in this form. The error is a Phrase.
func Unescape(escaped string) (string, error) {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(escaped, `\`)
		b.WriteString(before)
		if !found {
			return b.String(), nil
		}
		c, isByte := HexByte(rest)
		switch {
		case isByte:
			b.WriteByte(c)
			escaped = rest[len("xHH"):]
		case strings.HasPrefix(rest, `\`):
			b.WriteByte('\\')
			escaped = rest[1:]
		default:
			return "", Say("error.escape")
		}
	}
}

// HexByte reads xHH at the beginning of a text.
func HexByte(s string) (c byte, ok bool) {
	if len(s) < len("xHH") || s[0] != 'x' {
		return 0, false
	}
	n, err := strconv.ParseUint(s[1:3], 16, 8)
	return byte(n), err == nil
}

// Head returns at most limit bytes from the beginning of raw. It cuts no character of UTF-8 in two.
func Head(raw string, limit int) string {
	if len(raw) <= limit {
		return raw
	}
	for end := limit; end > max(limit-utf8.UTFMax, 0); end-- {
		if utf8.RuneStart(raw[end]) {
			return raw[:end]
		}
	}
	return raw[:limit]
}
