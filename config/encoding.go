package config

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Only a byte-order mark says how a file is encoded. A line that would mean something else than an editor shows is refused.
//
// COMPAT: config-encoding: Redis reads bytes, so it stops at the first directive of such a file, takes the file for one long
// comment, or keeps an invisible character in a value.

const (
	byteOrderMark = "\uFEFF"
	blanks        = " \t\r\n"
)

// NewDecoder returns a reader of the text in r: without a byte-order mark, and in UTF-8 if the mark is that of UTF-16. Other bytes stay
// as they are, since values such as file names may be in any encoding.
func NewDecoder(r io.Reader) io.Reader {
	return transform.NewReader(r, encoding.BOMOverride(transform.Nop))
}

// Decode returns the text of a file as NewDecoder does, with LF for CRLF.
func Decode(file []byte) []byte {
	text, _ := io.ReadAll(NewDecoder(bytes.NewReader(file))) // invalid UTF-16 is no error: it becomes U+FFFD
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// CheckLine returns why a line of a decoded file is not one line of text, or "". A comment, which begins with #, may have zero bytes.
func CheckLine(line string) (problem string) {
	line = strings.Trim(line, blanks)
	switch {
	case strings.Contains(line, "\x00") && line[0] != '#':
		return "The line has a zero byte: the file is damaged, or is UTF-16 without a byte-order mark. Save it as UTF-8"
	case strings.Contains(line, "\r"):
		return "The line has a carriage return (CR) without a line feed. Save the file with the line ends LF or CRLF"
	}
	return ""
}

// CheckDirective is CheckLine for the syntax of kvorum.conf. It also refuses invisible characters outside of quotes and comments.
func CheckDirective(line string) (problem string) {
	if strings.HasPrefix(line, "#") {
		return CheckLine(line)
	}
	directive, _ := cutComment(line)
	words := Unquoted(directive)
	if problem := CheckLine(words + line[len(directive):]); problem != "" {
		return problem
	}
	for i, c := range words {
		switch {
		case strings.HasPrefix(words[i:], "\uFFFD"):
			return "The line has the character U+FFFD, which stands for one that was lost when the file was converted. If it is meant, put the value in quotes"
		case c < ' ' && !isSpace(byte(c)) || c == 0x7F:
			return fmt.Sprintf(`The line has the control character \x%02x, which editors do not show. If it is meant, write it as "\x%02x" in double quotes`, c, c)
		case c >= utf8.RuneSelf && unicode.IsSpace(c), c == '\u200B', c == '\uFEFF':
			return fmt.Sprintf(oddSpace, fmt.Sprintf("U+%04X", c))
		case isLatin1Space(words, i):
			return fmt.Sprintf(oddSpace, `\xa0`)
		}
	}
	return ""
}

const oddSpace = "The line has a no-break space or a similar character (%s). Delete it, or type a space. If it is meant, put the value in quotes"

// isLatin1Space reports whether text[i] is the byte 0xA0 between ASCII characters. Elsewhere it may be half a character, as in GBK.
func isLatin1Space(text string, i int) bool {
	afterASCII := i == 0 || text[i-1] < utf8.RuneSelf
	beforeASCII := i+1 == len(text) || text[i+1] < utf8.RuneSelf
	return text[i] == 0xA0 && afterASCII && beforeASCII
}

// Unquoted returns a line without the text in its quotes.
func Unquoted(line string) string {
	var rest []byte
	open := byte(0) // the quote that is open
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case open == 0:
			rest = append(rest, c)
			if c == '"' || c == '\'' {
				open = c
			}
		case escapesNext(line[i:], open):
			i++
		case c == open:
			open = 0
		}
	}
	return string(rest)
}

// checkFileLine returns a line of a configuration file without what surrounds it, and why it is refused. In a file that was rewritten,
// the values of a sentinel line are taken byte for byte: the Sentinels of Redis, and of kvorum up to 0.5.0, write them without quotes.
func checkFileLine(line string, rewritten bool) (trimmed, problem, doubt string) {
	line = strings.Trim(strings.TrimPrefix(line, byteOrderMark), blanks) // files that were joined have a mark each
	problem = CheckDirective(line)
	if problem != "" && rewritten && strings.HasPrefix(line, "sentinel ") {
		return line, CheckLine(line), "is taken byte for byte. " + problem
	}
	return line, problem, doubtfulText(line)
}

// escapesNext reports whether text, which stands in quotes, begins with a
// backslash that takes its meaning from the byte behind it.
func escapesNext(text string, quote byte) bool {
	return len(text) > 1 && text[0] == '\\' && text[1] != 0 && (quote == '"' || text[1] == quote)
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
