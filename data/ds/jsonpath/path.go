// Package jsonpath compiles and evaluates the paths of the JSON commands, in the dialect of Redis 8.8.
//
//	$.store.book[0]   $['a','b']   $[0,-1]   $[1:9:2]   $.*   $..price   $.book[?(@.price<10 && @.isbn)]
//
// A path that does not begin with "$." or "$[", and is not "$", is a legacy path: ".a.b", "a[0]", ".". It selects what
// it would select after a "$"; only the replies of the commands differ.
//
// The dialect is older than RFC 9535. It has no functions, no negation, no negative steps, and no lists that mix names
// and indexes. A negative index before the first element selects the first element. A comparison holds if it holds for
// any of the values that its sides select.
//
// I1: the work and the memory of an evaluation are bounded by the size of the document: see Finder.Find.
// I2: whether an evaluation exceeds these bounds depends only on the path and on the text of the document, so a
// replica decides as its master did.
package jsonpath

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"kvorum/data/ds/jsondoc"
)

const (
	// LengthMax is the length of the longest path, in bytes.
	LengthMax = 64 << 10
	// NestingMax is how deep filters and parentheses may be nested.
	NestingMax = 64
)

// SyntaxError tells where a path is malformed.
type SyntaxError struct {
	Position int // counted from 0, after a legacy path has got its "$"
	Expected string
}

// Error returns a text that begins as the one of Redis does.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("Error occurred at position %d, expected one of the following: %s", e.Position, e.Expected)
}

type segmentKind uint8

const (
	byNames segmentKind = iota
	byIndexes
	bySlice
	byFilter
	allItems
	descendants // the value itself, and all values in it; another segment follows
)

// segment selects values in a value.
type segment struct {
	kind             segmentKind
	steps            []jsondoc.Step // byNames, byIndexes; an index may be negative
	from, to, stride int            // bySlice
	filter           *filter
	operator         bool // byNames: Redis 8.10 reads an operator here
}

// Path is a compiled path. The zero value is ready for Compile, which reuses its memory.
type Path struct {
	// AsValkey makes Compile accept the names that Valkey accepts without quotes, such as @type.
	AsValkey bool

	segments []segment
	steps    []jsondoc.Step // memory of the segments
	names    []byte         // memory of the steps
	source   []byte
	unusual  bool   // it has a form that Valkey may read in another way
	escapes  bool   // it has an escaped quote, or a backslash in a name
	operator string // see Operator
}

// IsLegacy reports whether text is in the legacy dialect.
func IsLegacy(text []byte) bool {
	return len(text) == 0 || text[0] != '$' || len(text) > 1 && text[1] != '.' && text[1] != '['
}

// IsRoot reports whether text is "$" or ".".
func IsRoot(text []byte) bool { return len(text) == 1 && (text[0] == '$' || text[0] == '.') }

// Compile makes p the path of text, of which it keeps nothing. Errors: *SyntaxError.
func (p *Path) Compile(text []byte) error {
	p.segments, p.steps, p.names, p.source = p.segments[:0], p.steps[:0], p.names[:0], p.source[:0]
	p.escapes, p.operator = false, ""
	p.unusual = bytes.IndexByte(text, '\\') >= 0 || IsLegacy(text) && len(text) > 0 && text[0] == '$' // Valkey reads $a as $.a
	switch {
	case IsRoot(text):
		return nil
	case len(text) > LengthMax:
		return &SyntaxError{LengthMax, "a path of at most 64 KB"}
	case !utf8.Valid(text):
		return &SyntaxError{0, "UTF-8"}
	case !IsLegacy(text):
	case len(text) > 0 && text[0] == '.':
		p.source = append(p.source, '$')
	default:
		p.source = append(p.source, "$."...)
	}
	p.source = append(p.source, text...)

	c := compiler{path: p, text: p.source, at: 1}
	p.segments = c.segments(p.segments)
	c.peek()
	if c.at < len(c.text) {
		c.fail("'.', '..' or '['")
	}
	return c.err
}

// Static reports whether p consists of single names and indexes.
func (p *Path) Static() bool {
	for i := range p.segments {
		if len(p.segments[i].steps) != 1 {
			return false
		}
	}
	return true
}

// Pop removes the last step of a static path that is not the root, and returns it. Its name is borrowed from p.
func (p *Path) Pop() jsondoc.Step {
	last := p.segments[len(p.segments)-1].steps[0]
	p.segments = p.segments[:len(p.segments)-1]
	return last
}

// compiler is a recursive-descent parser. Spaces may stand between any two tokens. After an error it is at the
// end of the text, where all loops stop.
type compiler struct {
	path    *Path
	text    []byte
	at      int
	nesting int
	err     error
}

func (c *compiler) fail(expected string) {
	if c.err == nil {
		c.err = &SyntaxError{c.at, expected}
	}
	c.at = len(c.text)
}

// peek skips spaces and returns the next byte, or 0 at the end.
func (c *compiler) peek() byte {
	for ; c.at < len(c.text); c.at++ {
		if c.text[c.at] != ' ' {
			return c.text[c.at]
		}
		c.path.unusual = c.path.unusual || c.nesting == 0 && (c.at == 0 || c.text[c.at-1] != ',')
	}
	return 0
}

// take reads token if it comes next.
func (c *compiler) take(token string) bool {
	if c.peek() != token[0] || !bytes.HasPrefix(c.text[c.at:], []byte(token)) {
		return false
	}
	c.at += len(token)
	return true
}

func (c *compiler) expect(token string) {
	if !c.take(token) {
		c.fail("'" + token + "'")
	}
}

// segments appends the segments that come next.
func (c *compiler) segments(dst []segment) []segment {
	for {
		switch {
		case c.take(".."):
			dst = append(dst, segment{kind: descendants}, c.afterDot())
		case c.take("."), c.peek() == '[':
			dst = append(dst, c.afterDot())
			if n := len(dst); n > 1 && dst[n-2].kind == allItems && dst[n-1].kind == byFilter {
				c.path.unusual = true // Valkey ignores a wildcard in front of a filter
			}
		default:
			return dst
		}
	}
}

func isDigit(b byte) bool { return b-'0' <= 9 }
func isQuote(b byte) bool { return b == '"' || b == '\'' }

// isNameByte reports whether b may be part of a name without quotes.
func isNameByte(b byte) bool {
	return (b|0x20)-'a' <= 'z'-'a' || isDigit(b) || strings.IndexByte("-_`~+#%$^/:", b) >= 0
}

func endsNameInValkey(b byte) bool { return strings.IndexByte(`.[]()<>=!'" |&`, b) >= 0 }

func (c *compiler) afterDot() segment {
	switch {
	case c.take("*"):
		return segment{kind: allItems}
	case c.take("["):
		s := c.inBrackets()
		c.expect("]")
		return s
	}
	from := c.at
	for c.at < len(c.text) && (isNameByte(c.text[c.at]) || c.path.AsValkey && !endsNameInValkey(c.text[c.at])) {
		c.at++
	}
	if c.at == from {
		c.fail("a name, '*' or '['")
	}
	c.addName(c.text[from:c.at])
	operator := c.noteOperator(c.text[:from], c.text[from:c.at])
	return segment{kind: byNames, steps: c.path.steps[len(c.path.steps)-1:], operator: operator}
}

func (c *compiler) addName(name []byte) {
	p := c.path
	from := len(p.names)
	p.names = jsondoc.AppendQuoted(p.names, name)
	p.steps = append(p.steps, jsondoc.Step{Name: p.names[from:]})
}

func (c *compiler) inBrackets() segment {
	p, first := c.path, len(c.path.steps)
	switch {
	case c.take("*"):
		return segment{kind: allItems}
	case c.take("?"):
		return segment{kind: byFilter, filter: c.filter()}
	case c.take(":"):
		return c.slice(0)
	case isQuote(c.peek()):
		for more := true; more; more = c.take(",") {
			c.addName(c.quoted())
		}
		return segment{kind: byNames, steps: p.steps[first:]}
	}
	index := c.integer()
	if c.take(":") {
		return c.slice(index)
	}
	p.steps = append(p.steps, jsondoc.Step{Index: index})
	for c.take(",") {
		p.steps = append(p.steps, jsondoc.Step{Index: c.integer()})
	}
	return segment{kind: byIndexes, steps: p.steps[first:]}
}

// slice reads what follows the first colon of a slice.
func (c *compiler) slice(from int) segment {
	s := segment{kind: bySlice, from: from, to: math.MaxInt, stride: 1}
	if b := c.peek(); isDigit(b) || b == '-' {
		s.to = c.integer()
	}
	if c.take(":") && c.peek() != ']' {
		s.stride = c.integer()
		if s.stride <= 0 {
			c.fail("a positive step")
		}
	}
	return s
}

// integer reads an integer without leading zeros. One that is out of range becomes the nearest in range.
func (c *compiler) integer() int {
	c.peek()
	from := c.at
	c.take("-")
	first := c.at
	c.digits()
	if c.at == first || c.text[first] == '0' && c.at > first+1 {
		c.at = first
		c.fail("a number, a string, '*', ':' or '?'")
	}
	n, _ := strconv.Atoi(string(c.text[from:c.at])) // it returns the limit for a number out of range
	return n
}

func (c *compiler) digits() {
	for c.at < len(c.text) && isDigit(c.text[c.at]) {
		c.at++
	}
}

// quoted reads a string in single or double quotes. A backslash escapes only that quote and itself.
func (c *compiler) quoted() []byte {
	quote := c.peek()
	if !isQuote(quote) {
		c.fail("a string")
		return nil
	}
	c.at++
	from := c.at
	s := c.text[from:from] // the string is unescaped in place, in the path's own copy of the text
	for ; c.at < len(c.text) && c.text[c.at] != quote; c.at++ {
		if c.text[c.at] == '\\' {
			c.at++
			if c.at == len(c.text) || c.text[c.at] != quote && c.text[c.at] != '\\' {
				c.fail("a quote or a backslash")
				return nil
			}
			c.path.escapes = c.path.escapes || c.text[c.at] == quote || c.nesting == 0
		}
		s = append(s, c.text[c.at])
	}
	if c.at == len(c.text) {
		c.fail("a closing quote")
		return nil
	}
	c.at++
	return s
}
