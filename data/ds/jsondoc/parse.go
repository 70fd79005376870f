package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Errors of Parser.Append other than SyntaxError.
var (
	ErrEncoding = errors.New("the text is not UTF-8")
	ErrSize     = errors.New("the document would exceed 512 MB")
)

// SyntaxError tells why and where a text is not JSON, in the words of Redis.
type SyntaxError struct {
	Reason       string
	Line, Column int
}

// Error returns the reason and the place.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("%s at line %d column %d", e.Reason, e.Line, e.Column)
}

// Reasons that occur in several places.
const (
	endInValue  = "EOF while parsing a value"
	endInString = "EOF while parsing a string"
	endInObject = "EOF while parsing an object"
	badNumber   = "invalid number"
	badEscape   = "invalid escape"
)

// pauseBytes is how much text is worked on between two calls of a Pause function.
const pauseBytes = 256

// Parser turns JSON text into canonical text. Input that is canonical already is only checked, and copied in long
// stretches. The zero value is ready for use, and keeps its scratch memory from call to call.
type Parser struct {
	Pause func() // if not nil, it is called every few hundred bytes
	Depth int    // set by Append: how deep the containers of the value are nested; 0 for a scalar

	in, out []byte
	copied  int // in[:copied] is accounted for in out
	pauseAt int
	err     error
	members []member // of all objects that are open
	slots   []int32  // scratch of findDuplicates
}

// member is the place of an object's member in the output.
type member struct {
	at, colon, end int
	dropped        bool // an earlier member has the same name
}

// Append appends the canonical text of the JSON value in to dst. Of members with the same name, the first gives
// the position and the last the value. Errors: *SyntaxError, ErrEncoding, ErrSize; dst is then returned as it was.
func (ps *Parser) Append(dst, in []byte) ([]byte, error) {
	if !utf8.Valid(in) {
		return dst, ErrEncoding
	}
	ps.in, ps.out, ps.members = in, slices.Grow(dst, len(in)), ps.members[:0]
	ps.copied, ps.pauseAt, ps.Depth, ps.err = 0, pauseBytes, 0, nil

	p := ps.space(ps.value(0, 0))
	if p < len(in) {
		ps.fail(p, "trailing characters")
	}
	ps.flush(len(in))
	out := ps.out
	ps.in, ps.out = nil, nil
	switch {
	case ps.err != nil:
		return dst, ps.err
	case len(out)-len(dst) > SizeMax:
		return dst, ErrSize
	}
	return out, nil
}

// fail records the first error, at the byte p. It returns the end of the input, where all loops stop.
func (ps *Parser) fail(p int, reason string) int {
	if ps.err == nil {
		read := ps.in[:min(p+1, len(ps.in))]
		lineAt := bytes.LastIndexByte(read, '\n') + 1
		ps.err = &SyntaxError{reason, 1 + bytes.Count(read, []byte{'\n'}), len(read) - lineAt}
	}
	return len(ps.in)
}

// flush copies the input up to p to the output.
func (ps *Parser) flush(p int) {
	ps.out = append(ps.out, ps.in[ps.copied:p]...)
	ps.copied = p
}

// drop leaves in[from:to] out. The caller may append another spelling.
func (ps *Parser) drop(from, to int) {
	ps.flush(from)
	ps.copied = to
}

// outAt returns the offset in the output of the input's byte p, which is not copied yet.
func (ps *Parser) outAt(p int) int { return len(ps.out) + p - ps.copied }

// space drops the white space at p. Like the functions below, it returns the offset after what it has read.
func (ps *Parser) space(p int) int {
	if p < len(ps.in) && ps.in[p] > ' ' {
		return p
	}
	return ps.dropSpace(p)
}

func (ps *Parser) dropSpace(from int) int {
	p, in := from, ps.in
	for p < len(in) && (in[p] == ' ' || in[p] == '\n' || in[p] == '\t' || in[p] == '\r') {
		p++
	}
	ps.drop(from, p)
	return p
}

// value reads a value that lies in depth containers.
func (ps *Parser) value(p, depth int) int {
	if p >= ps.pauseAt && ps.Pause != nil {
		ps.pauseAt = p + pauseBytes
		ps.Pause()
	}
	p = ps.space(p)
	if p == len(ps.in) {
		return ps.fail(p, endInValue)
	}
	switch c := ps.in[p]; {
	case c == '"':
		return ps.string(p)
	case isDigit(c) || c == '-':
		return ps.number(p)
	case c == '{' || c == '[':
		if depth == DepthMax {
			return ps.fail(p, "recursion limit exceeded")
		}
		ps.Depth = max(ps.Depth, depth+1)
		if c == '{' {
			return ps.object(p, depth+1)
		}
		return ps.array(p, depth+1)
	case c == 't':
		return ps.word(p, "true")
	case c == 'f':
		return ps.word(p, "false")
	case c == 'n':
		return ps.word(p, "null")
	}
	return ps.fail(p, "expected value")
}

func (ps *Parser) word(p int, word string) int {
	for i := range len(word) {
		switch {
		case p+i == len(ps.in):
			return ps.fail(p+i, endInValue)
		case ps.in[p+i] != word[i]:
			return ps.fail(p+i, "expected ident")
		}
	}
	return p + len(word)
}

func (ps *Parser) array(p, depth int) int {
	p = ps.space(p + 1)
	for first := true; ; first = false {
		switch {
		case p == len(ps.in):
			return ps.fail(p, "EOF while parsing a list")
		case ps.in[p] == ']':
			return p + 1
		case !first:
			p = ps.comma(p, ']')
		}
		p = ps.space(ps.value(p, depth))
	}
}

// comma reads the comma between two items of a container that ends with closer.
func (ps *Parser) comma(p int, closer byte) int {
	if ps.in[p] != ',' {
		return ps.fail(p, "expected `,` or `"+string(rune(closer))+"`")
	}
	p = ps.space(p + 1)
	switch {
	case p == len(ps.in):
		return ps.fail(p, endInValue)
	case ps.in[p] == closer:
		return ps.fail(p, "trailing comma")
	}
	return p
}

func (ps *Parser) object(p, depth int) int {
	base := len(ps.members)
	p = ps.space(p + 1)
	for {
		switch {
		case p == len(ps.in):
			return ps.fail(p, endInObject)
		case ps.in[p] == '}':
			if members := ps.members[base:]; len(members) > 1 {
				ps.flush(p)
				ps.removeDuplicates(members)
			}
			ps.members = ps.members[:base]
			return p + 1
		case len(ps.members) > base:
			p = ps.comma(p, '}')
		}
		p = ps.space(ps.member(p, depth))
	}
}

func (ps *Parser) member(p, depth int) int {
	if p == len(ps.in) || ps.in[p] != '"' {
		return ps.fail(p, "key must be a string")
	}
	m := member{at: ps.outAt(p)}
	p = ps.space(ps.string(p))
	switch {
	case p == len(ps.in):
		return ps.fail(p, endInObject)
	case ps.in[p] != ':':
		return ps.fail(p, "expected `:`")
	}
	m.colon = ps.outAt(p)
	p = ps.value(p+1, depth)
	m.end = ps.outAt(p)
	ps.members = append(ps.members, m)
	return p
}

// removeDuplicates rewrites the members, which end the output, if several have the same name.
func (ps *Parser) removeDuplicates(members []member) {
	start := members[0].at
	if !ps.findDuplicates(members) {
		return
	}
	var list []byte
	for _, m := range members {
		if !m.dropped {
			list = append(append(list, ps.out[m.at:m.end]...), ',')
		}
	}
	ps.out = append(ps.out[:start], list[:len(list)-1]...)
}

// findDuplicates gives the first member of each name the text of the last one, and marks the others as dropped.
func (ps *Parser) findDuplicates(members []member) (found bool) {
	const pairwiseMax = 16 // members that are compared faster than hashed
	out := ps.out
	same := func(a, b *member) bool {
		return a.colon-a.at == b.colon-b.at && out[a.colon-2] == out[b.colon-2] &&
			bytes.Equal(out[a.at:a.colon], out[b.at:b.colon])
	}
	supersede := func(first, later *member) {
		*first = *later
		later.dropped, found = true, true
	}
	if len(members) <= pairwiseMax {
		for i := range members {
			for j := range i {
				if same(&members[j], &members[i]) {
					supersede(&members[j], &members[i])
					break
				}
			}
		}
		return found
	}

	// A hash table of positions + 1, with linear probing.
	size := slotsFor(len(members))
	ps.slots = append(ps.slots[:0], make([]int32, size)...)
	for i := range members {
		m := &members[i]
		at := int(hashName(out[m.at:m.colon])) & (size - 1)
		for ps.slots[at] != 0 && !same(&members[ps.slots[at]-1], m) {
			at = (at + 1) & (size - 1)
		}
		if ps.slots[at] == 0 {
			ps.slots[at] = int32(i + 1)
		} else {
			supersede(&members[ps.slots[at]-1], m)
		}
		if ps.Pause != nil && i%pairwiseMax == 0 {
			ps.Pause()
		}
	}
	return found
}

func (ps *Parser) string(p int) int {
	in := ps.in
	for p++; p < len(in); {
		switch c := in[p]; {
		case c > '"' && c != '\\':
			p++
		case c == '"':
			return p + 1
		case c == '\\':
			p = ps.escape(p)
		case c < ' ':
			return ps.fail(p, `control character (\u0000-\u001F) found while parsing a string`)
		default:
			p++
		}
	}
	return ps.fail(p, endInString)
}

// escape reads the escape sequence whose backslash is at p.
func (ps *Parser) escape(p int) int {
	switch {
	case p+1 == len(ps.in):
		return ps.fail(p+1, endInString)
	case strings.IndexByte(escapeLetters, ps.in[p+1]) >= 0:
		return p + 2
	case ps.in[p+1] == '/':
		ps.drop(p, p+1)
		return p + 2
	case ps.in[p+1] != 'u':
		return ps.fail(p+1, badEscape)
	}
	r, end := ps.hex(p + 2)
	if utf16.IsSurrogate(r) {
		r, end = ps.lowSurrogate(r, end)
	}
	ps.drop(p, end)
	ps.out = appendRune(ps.out, r)
	return end
}

// lowSurrogate reads the escape at p that completes the surrogate high, and returns the character.
func (ps *Parser) lowSurrogate(high rune, p int) (r rune, end int) {
	const lowMin, lone = 0xdc00, "lone leading surrogate in hex escape"
	if high >= lowMin {
		return 0, ps.fail(p-1, lone)
	}
	for i, c := range []byte(`\u`) {
		switch {
		case p+i == len(ps.in):
			return 0, ps.fail(p+i, endInString)
		case ps.in[p+i] != c:
			return 0, ps.fail(p+i, "unexpected end of hex escape")
		}
	}
	low, end := ps.hex(p + 2)
	r = utf16.DecodeRune(high, low)
	if r == utf8.RuneError {
		return 0, ps.fail(end-1, lone)
	}
	return r, end
}

// hex reads four hexadecimal digits.
func (ps *Parser) hex(p int) (r rune, end int) {
	end = p + 4
	if end > len(ps.in) {
		return 0, ps.fail(len(ps.in), endInString)
	}
	for _, c := range ps.in[p:end] {
		digit := hexValue(c)
		if digit < 0 {
			return 0, ps.fail(end-1, badEscape)
		}
		r = r<<4 | rune(digit)
	}
	return r, end
}

func isDigit(c byte) bool { return c-'0' <= 9 }

// digits reads one digit or more.
func (ps *Parser) digits(from int) int {
	p := from
	for p < len(ps.in) && isDigit(ps.in[p]) {
		p++
	}
	switch {
	case p > from:
		return p
	case p == len(ps.in):
		return ps.fail(p, endInValue)
	}
	return ps.fail(p, badNumber)
}

func (ps *Parser) number(from int) int {
	in, first := ps.in, from
	if in[first] == '-' {
		first++
	}
	point := ps.digits(first)
	if point > first+1 && in[first] == '0' {
		return ps.fail(first+1, badNumber)
	}
	p := point
	if p < len(in) && in[p] == '.' {
		p = ps.digits(p + 1)
	}
	exponent := p < len(in) && (in[p] == 'e' || in[p] == 'E')
	if exponent {
		p++
		if p < len(in) && (in[p] == '+' || in[p] == '-') {
			p++
		}
		p = ps.digits(p)
	}
	switch {
	case ps.err != nil:
		return len(in)
	case p == point && isInteger(in[from:p]):
		return p
	case p > point && !exponent && isShortDecimal(in[first:p]):
		return p
	}
	f, err := strconv.ParseFloat(string(in[from:p]), 64)
	if err != nil {
		return ps.fail(p-1, "number out of range")
	}
	ps.drop(from, p)
	ps.out = AppendFloat(ps.out, f)
	return p
}
