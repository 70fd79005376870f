package config

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Configuration files are written with many editors. Decode removes what the
// editor added to the file as a whole: the encoding and the line ends. plainLine
// then looks at single characters of a line that a person cannot tell from
// ordinary ones.
//
// COMPAT: config-encoding: Redis reads bytes, so such a file stops its start with
// a message about the first directive, or is taken for one long comment.

// Characters that no editor shows.
const (
	byteOrderMark  = '\uFEFF'
	zeroWidthSpace = '\u200B'
)

// Decode returns the text of a configuration file as Load reads it: with a line
// feed between lines, without a byte-order mark, UTF-16 as UTF-8. Other bytes
// stay as they are, since values such as file names may be in any encoding.
// The result may share memory with file.
func Decode(file []byte) []byte {
	if order := utf16Order(file); order != nil {
		file = decodeUTF16(file, order)
	}
	file = bytes.TrimPrefix(file, []byte(string(byteOrderMark)))
	if bytes.IndexByte(file, '\r') < 0 {
		return file
	}
	// Some programs write CR CR LF; others write CR alone.
	text := make([]byte, 0, len(file)+1)
	for line := range bytes.SplitSeq(file, []byte("\n")) {
		text = append(append(text, bytes.TrimRight(line, "\r")...), '\n')
	}
	return bytes.ReplaceAll(text[:len(text)-1], []byte("\r"), []byte("\n"))
}

// utf16Order returns the byte order of a file in UTF-16, nil for any other file.
// Without a byte-order mark the first character tells: it is ASCII, and no text
// in another encoding has a zero byte.
func utf16Order(file []byte) binary.ByteOrder {
	if len(file) < 2 {
		return nil
	}
	switch first, second := file[0], file[1]; {
	case first == 0xFF && second == 0xFE, first != 0 && second == 0:
		return binary.LittleEndian
	case first == 0xFE && second == 0xFF, first == 0 && second != 0:
		return binary.BigEndian
	}
	return nil
}

// decodeUTF16 returns file as UTF-8. An invalid unit, such as half a character at the end of a
// truncated file, becomes U+FFFD, which plainLine refuses.
func decodeUTF16(file []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, 0, len(file)/2+1)
	for ; len(file) >= 2; file = file[2:] {
		units = append(units, order.Uint16(file))
	}
	if len(file) == 1 {
		units = append(units, utf8.RuneError)
	}
	return []byte(string(utf16.Decode(units)))
}

// plainLine returns a line as its writer sees it: white space that is not ASCII,
// such as the no-break spaces of web pages, becomes a space where it separates
// words. Text in quotes stays as it is. problem names a character that cannot
// belong to a directive, or is ""; the line is then plain up to that character.
func plainLine(line string) (plain, problem string) {
	var b strings.Builder
	quote := byte(0) // the quote that is open
	for i := 0; i < len(line); {
		c, size := utf8.DecodeRuneInString(line[i:])
		if problem = badCharacter(c, size, quote != 0); problem != "" {
			return b.String() + line[i:], problem
		}
		switch {
		case quote != 0:
			if escapesNext(line[i:], quote) {
				size = 2
			} else if c == rune(quote) {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = byte(c)
		case isForeignSpace(line, i, c):
			b.WriteByte(' ')
			i += size
			continue
		}
		b.WriteString(line[i : i+size])
		i += size
	}
	return b.String(), ""
}

// badCharacter says why a directive cannot have the character c, which takes size
// bytes, or returns "".
func badCharacter(c rune, size int, quoted bool) (problem string) {
	switch {
	case c == 0:
		return "The line has a zero byte: the file is damaged, or is not text in UTF-8 or UTF-16"
	case quoted:
		return ""
	case c == utf8.RuneError && size > 1:
		return "The line has the character U+FFFD, which stands for one that was lost when the file was converted. If it is meant, put the value in quotes"
	case c < ' ' && !isSpace(byte(c)) || c == 0x7F:
		return fmt.Sprintf(`The line has the control character \x%02x, which editors do not show. If it is meant, write it as "\x%02x" in double quotes`, c, c)
	}
	return ""
}

// escapesNext reports whether text, which stands in quotes, begins with a
// backslash that takes its meaning from the byte behind it.
func escapesNext(text string, quote byte) bool {
	return len(text) > 1 && text[0] == '\\' && text[1] != 0 && (quote == '"' || text[1] == quote)
}

// isForeignSpace reports whether the character c at line[i] is white space beyond
// ASCII, or one that takes no room at all. A single byte 0xA0 between ASCII
// characters is the no-break space of Latin-1 and Windows-1252.
func isForeignSpace(line string, i int, c rune) bool {
	const noBreakLatin1 = 0xA0
	if c == utf8.RuneError {
		return line[i] == noBreakLatin1 && (i == 0 || line[i-1] < utf8.RuneSelf) && (i+1 == len(line) || line[i+1] < utf8.RuneSelf)
	}
	return c >= utf8.RuneSelf && (unicode.IsSpace(c) || c == byteOrderMark || c == zeroWidthSpace)
}

// doubtfulText returns a warning about a line that loads, but may mean something else than its
// writer thinks; "" if there is nothing to warn of.
func doubtfulText(line string) (doubt string) {
	if !utf8.ValidString(line) {
		return "is not in UTF-8: its bytes are taken as they are, and may not be those that clients send"
	}
	if strings.ContainsAny(line, "\u201C\u201D\u201E\u2018\u2019\u201A") {
		return "has typographic quotes, which are a part of the value: words with spaces stand in \" or '"
	}
	return ""
}

// oddCharacter names the first character of a directive's name that no directive
// has, such as a dash that is no hyphen; "" if there is none.
func oddCharacter(name string) string {
	for _, c := range name {
		if c > '~' {
			return fmt.Sprintf(": its name has the character U+%04X (%c), which no directive has", c, c)
		}
	}
	return ""
}
