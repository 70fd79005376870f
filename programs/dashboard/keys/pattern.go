package keys

import (
	"strings"

	"kvorum/admin/text"
)

// What a person searches for is a pattern of SCAN if it has * or ?, and otherwise the beginning of a name: brackets and backslashes are
// common in names. \xHH is any byte. Another backslash escapes a character that is special in patterns, or else stands for itself.

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// startingWith returns the pattern of all names that begin with some bytes.
func startingWith(prefix string) string { return globEscaper.Replace(prefix) + "*" }

// pattern is what a person has typed into a search field.
type pattern struct {
	glob     string // for SCAN
	isPrefix bool   // glob matches exactly the names that begin with prefix
	prefix   string
}

func patternOf(typed string) pattern {
	var glob, literal strings.Builder
	wildcards, brackets, endsInStar := 0, false, false
	for i := 0; i < len(typed); i++ {
		c, escaped := typed[i], typed[i] == '\\'
		if b, ok := text.HexByte(typed[i+1:]); escaped && ok {
			c = b
			i += len("xHH")
		} else if escaped && i+1 < len(typed) && strings.IndexByte(`\*?[]^-`, typed[i+1]) >= 0 {
			i++
			c = typed[i]
		}
		switch {
		case escaped:
			glob.WriteByte('\\')
		case c == '*', c == '?':
			wildcards++
		case c == '[':
			brackets = true
		}
		glob.WriteByte(c)
		literal.WriteByte(c)
		endsInStar = !escaped && c == '*'
	}
	switch {
	case wildcards == 0:
		return pattern{glob: startingWith(literal.String()), isPrefix: true, prefix: literal.String()}
	case wildcards == 1 && endsInStar && !brackets:
		return pattern{glob: glob.String(), isPrefix: true, prefix: strings.TrimSuffix(literal.String(), "*")}
	}
	return pattern{glob: glob.String()}
}

// within returns the prefix that selects the same names as the pattern does among those that begin with parent; "" if there is none.
func (p pattern) within(parent string) string {
	switch {
	case p.isPrefix && strings.HasPrefix(p.prefix, parent):
		return p.prefix
	case p.isPrefix && strings.HasPrefix(parent, p.prefix):
		return parent
	}
	return ""
}
