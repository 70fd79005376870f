package backup

// The syntax of systemd's environment files, as systemd.exec(5) describes it under EnvironmentFile=. Two things differ: a name may
// follow "export", as cloud consoles print it, and a line that systemd would drop is reported.

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Assignment is a NAME=VALUE of an environment file.
type Assignment struct {
	Line        int // on which it begins
	Name, Value string
	Exported    bool // the line begins with export, so systemd drops it
}

// BadLine is a line of an environment file that cannot be understood. Its message never has the Text, which may be a secret.
type BadLine struct {
	Line          int
	Text, Problem string
}

// Error names the line and its problem.
func (b BadLine) Error() string { return fmt.Sprintf("line %d: %s", b.Line, b.Problem) }

const blanks = " \t"

var assignmentStart = regexp.MustCompile(`^[ \t]*(export[ \t]+)?([A-Za-z_][A-Za-z0-9_]*)[ \t]*=`)

// ParseAssignments reads an environment file. After a bad line it continues with the next one.
func ParseAssignments(text string) (list []Assignment, bad []BadLine) {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	for number := 1; text != ""; {
		line, rest, _ := strings.Cut(text, "\n")
		trimmed, start := strings.Trim(line, blanks), assignmentStart.FindStringSubmatch(line)
		switch {
		case trimmed == "" || trimmed[0] == '#' || trimmed[0] == ';':
		case start == nil:
			bad = append(bad, BadLine{number, line, "expected NAME=VALUE, with a name of letters, digits and underscores"})
		default:
			value, after, closed := cutValue(text[len(start[0]):])
			switch {
			case !closed:
				bad = append(bad, BadLine{number, line, "a quote is not closed"})
			case !utf8.ValidString(value) || strings.Contains(value, "\x00"):
				bad = append(bad, BadLine{number, line, "the value is no UTF-8 text"})
			default:
				list, rest = append(list, Assignment{number, start[2], value, start[1] != ""}), after
			}
		}
		number += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
	}
	return list, bad
}

// cutValue reads the value with which text begins: any number of quoted parts, and then plain text up to the end of the line.
func cutValue(text string) (value, rest string, closed bool) {
	for {
		text = strings.TrimLeft(text, blanks)
		var part string
		switch {
		case strings.HasPrefix(text, `'`):
			part, text, closed = strings.Cut(text[1:], `'`)
		case strings.HasPrefix(text, `"`):
			part, text, closed = cutDoubleQuoted(text[1:])
		default:
			part, rest = cutPlain(text)
			return value + part, rest, true
		}
		if !closed {
			return "", "", false
		}
		value += part
	}
}

// cutDoubleQuoted reads up to the closing quote. As in a shell, a backslash escapes only a line break and the special characters.
func cutDoubleQuoted(text string) (part, rest string, closed bool) {
	var b []byte
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '"':
			return string(b), text[i+1:], true
		case strings.HasPrefix(text[i:], "\\\n"):
			i++
		case text[i] == '\\' && i+1 < len(text) && strings.Contains("\"\\`$", text[i+1:i+2]):
			i++
			b = append(b, text[i])
		default:
			b = append(b, text[i])
		}
	}
	return "", "", false
}

// cutPlain reads up to the end of the line, and drops the blanks there. A backslash escapes any character, or continues the line.
func cutPlain(text string) (part, rest string) {
	var b []byte
	end := 0 // of b without trailing blanks
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\n':
			return string(b[:end]), text[i+1:]
		case text[i] == '\\':
			i++
			if i < len(text) && text[i] != '\n' {
				b = append(b, text[i])
			}
			end = len(b)
		default:
			b = append(b, text[i])
			if text[i] != ' ' && text[i] != '\t' {
				end = len(b)
			}
		}
	}
	return string(b[:end]), ""
}

// QuoteValue returns a value as an environment file must have it. Most need no quotes.
func QuoteValue(value string) string {
	if read, _, closed := cutValue(value); closed && read == value {
		return value
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"`
}

// splitWords divides a value as systemd does for $NAME in a command line: at blanks, unless they are quoted or escaped.
func splitWords(value string) (words []string) {
	var word []rune
	var quote rune
	inWord, escaped := false, false
	for _, c := range value {
		switch {
		case escaped:
			word, escaped = append(word, c), false
		case c == '\\':
			inWord, escaped = true, true
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			inWord, quote = true, c
		case quote != 0 || !strings.ContainsRune(blanks+"\n", c):
			word, inWord = append(word, c), true
		case inWord:
			words = append(words, string(word))
			word, inWord = nil, false
		}
	}
	if inWord {
		words = append(words, string(word))
	}
	return words
}
