package jsonpath

import (
	"bytes"
	"io"
	"regexp"
	"regexp/syntax"
	"unicode/utf8"

	"kvorum/data/ds/jsondoc"
)

// A match takes up to one step for each instruction of the pattern's program and each byte of the string.
const (
	instructionsMax = 1 << 16
	stepsPerVisit   = 4
	stepsAtOnceMax  = 1 << 16 // a longer match reports its progress
)

// pattern is the right side of =~.
type pattern struct {
	text         []byte
	regexp       *regexp.Regexp // nil if it is invalid
	instructions int
}

// match reports whether the string s has a match of a pattern. Both are canonical text. An invalid pattern matches nothing.
// p is the last pattern of the test.
//
// COMPAT: json-paths: patterns have the syntax of Go's regexp.
func (f *Finder) match(p *pattern, s, text []byte) bool {
	if !bytes.Equal(p.text, text) {
		f.compilePattern(p, text)
	}
	if p.regexp == nil {
		return false
	}
	s = jsondoc.Unquote(s)
	if steps := p.instructions * len(s); steps <= stepsAtOnceMax {
		return f.visit(steps/stepsPerVisit) && p.regexp.Match(s)
	}
	return p.regexp.MatchReader(&countedRunes{f, s, 1 + p.instructions/stepsPerVisit})
}

func (f *Finder) compilePattern(p *pattern, text []byte) {
	p.text, p.regexp = append(p.text[:0], text...), nil
	if len(text) > LengthMax || !f.visit(len(text)*visitsPerPatternByte) {
		return
	}
	source := string(jsondoc.Unquote(text))
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return
	}
	p.instructions = instructions(tree)
	if p.instructions > instructionsMax {
		f.err = ErrWork
	} else if f.visit(p.instructions) {
		p.regexp, _ = regexp.Compile(source) // nil stands for the error
	}
}

// instructions estimates the size of a pattern's program, in which repetitions are written out.
func instructions(tree *syntax.Regexp) int {
	n := 1
	if tree.Op == syntax.OpLiteral {
		n = len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += instructions(sub) * max(tree.Min, tree.Max, 1)
	}
	return n
}

// countedRunes reads a string, and counts visits for each character. It ends early if the evaluation does.
type countedRunes struct {
	f      *Finder
	rest   []byte
	visits int
}

func (c *countedRunes) ReadRune() (r rune, size int, err error) {
	if len(c.rest) == 0 || !c.f.visit(c.visits) {
		return 0, 0, io.EOF
	}
	r, size = utf8.DecodeRune(c.rest)
	c.rest = c.rest[size:]
	return r, size, nil
}
