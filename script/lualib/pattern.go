package lualib

import (
	"strings"

	"kvorum/script/lua"
)

const (
	capturesMax  = 32
	matchDepth   = 200000 // nested calls of match
	openCapture  = -1     // length of a capture that has not ended
	placeCapture = -2     // "()": the capture is a position
)

// matcher matches one pattern against one string. Positions are offsets.
type matcher struct {
	t        *lua.Thread
	s, p     string
	depth    int
	level    int
	captures [capturesMax]struct{ from, len int }
	err      error
}

func (m *matcher) fail(text string) int {
	if m.err == nil {
		m.err = m.t.Errorf(text)
	}
	return -1
}

// match tries the pattern from p on at position s, and returns the end of the match, or -1.
func (m *matcher) match(s, p int) int {
	m.depth++
	if m.depth > matchDepth {
		m.depth--
		return m.fail("pattern too complex")
	}
	end := m.matchOne(s, p)
	m.depth--
	return end
}

func (m *matcher) matchOne(s, p int) int {
	for {
		if m.err != nil {
			return -1
		}
		if err := m.t.Step(1); err != nil {
			m.err = err
			return -1
		}
		if p == len(m.p) {
			return s
		}
		switch m.p[p] {
		case '(':
			if p+1 < len(m.p) && m.p[p+1] == ')' {
				return m.begin(s, p+2, placeCapture)
			}
			return m.begin(s, p+1, openCapture)
		case ')':
			return m.end(s, p+1)
		case '%':
			if p+1 < len(m.p) {
				if next, rest, special := m.special(s, p+1); special {
					s, p = next, rest
					if s < 0 {
						return -1
					}
					continue
				}
			}
		case '$':
			if p+1 == len(m.p) {
				if s == len(m.s) {
					return s
				}
				return -1
			}
		}
		end := m.classEnd(p)
		if end < 0 {
			return -1
		}
		suffix := byte(0)
		if end < len(m.p) {
			suffix = m.p[end]
		}
		switch suffix {
		case '?':
			if s < len(m.s) && m.single(m.s[s], p, end) {
				if r := m.match(s+1, end+1); r >= 0 {
					return r
				}
			}
			p = end + 1
		case '*':
			return m.maxExpand(s, p, end)
		case '+':
			if s < len(m.s) && m.single(m.s[s], p, end) {
				return m.maxExpand(s+1, p, end)
			}
			return -1
		case '-':
			return m.fewest(s, p, end)
		default:
			if s >= len(m.s) || !m.single(m.s[s], p, end) {
				return -1
			}
			s, p = s+1, end
		}
	}
}

// special matches %b, %f and %1 to %9, whose letter is at p. It returns the ends of the match and of
// the item in the pattern; special is false for all other letters.
func (m *matcher) special(s, p int) (end, rest int, special bool) {
	switch c := m.p[p]; {
	case c == 'b':
		return m.balanced(s, p+1), p + 3, true
	case c == 'f':
		p++
		if p >= len(m.p) || m.p[p] != '[' {
			return m.fail("missing '[' after '%f' in pattern"), p, true
		}
		rest = m.classEnd(p)
		if rest < 0 {
			return -1, p, true
		}
		before, after := byte(0), byte(0)
		if s > 0 {
			before = m.s[s-1]
		}
		if s < len(m.s) {
			after = m.s[s]
		}
		if m.inSet(before, p, rest-1) || !m.inSet(after, p, rest-1) {
			return -1, p, true
		}
		return s, rest, true
	case isDigit(c):
		return m.again(s, c), p + 1, true
	}
	return 0, 0, false
}

// maxExpand matches a class as often as possible, then the rest of the pattern.
func (m *matcher) maxExpand(s, p, end int) int {
	n := 0
	for s+n < len(m.s) && m.single(m.s[s+n], p, end) {
		n++
	}
	if err := m.t.Step(n); err != nil {
		m.err = err
		return -1
	}
	for ; n >= 0; n-- {
		if r := m.match(s+n, end+1); r >= 0 || m.err != nil {
			return r
		}
	}
	return -1
}

// fewest matches a class as seldom as possible, then the rest of the pattern.
func (m *matcher) fewest(s, p, end int) int {
	for {
		if r := m.match(s, end+1); r >= 0 || m.err != nil {
			return r
		}
		if s >= len(m.s) || !m.single(m.s[s], p, end) {
			return -1
		}
		s++
	}
}

func (m *matcher) begin(s, p, kind int) int {
	if m.level >= capturesMax {
		return m.fail("too many captures")
	}
	m.captures[m.level].from, m.captures[m.level].len = s, kind
	m.level++
	r := m.match(s, p)
	if r < 0 {
		m.level--
	}
	return r
}

func (m *matcher) end(s, p int) int {
	l := m.level - 1
	for l >= 0 && m.captures[l].len != openCapture {
		l--
	}
	if l < 0 {
		return m.fail("invalid pattern capture")
	}
	m.captures[l].len = s - m.captures[l].from
	r := m.match(s, p)
	if r < 0 {
		m.captures[l].len = openCapture
	}
	return r
}

// again matches the text of an earlier capture.
func (m *matcher) again(s int, digit byte) int {
	l := int(digit) - '1'
	if l < 0 || l >= m.level || m.captures[l].len == openCapture {
		return m.fail("invalid capture index")
	}
	c := m.captures[l]
	text := m.s[c.from : c.from+max(c.len, 0)]
	if !strings.HasPrefix(m.s[s:], text) {
		return -1
	}
	return s + len(text)
}

// balanced matches "%bxy" and returns the end of the match.
func (m *matcher) balanced(s, p int) int {
	if p+1 >= len(m.p) {
		return m.fail("unbalanced pattern")
	}
	if s >= len(m.s) || m.s[s] != m.p[p] {
		return -1
	}
	open, shut, depth := m.p[p], m.p[p+1], 1
	for i := s + 1; i < len(m.s); i++ {
		switch m.s[i] {
		case shut:
			depth--
			if depth == 0 {
				return i + 1
			}
		case open:
			depth++
		}
	}
	return -1
}

// classEnd returns the end of the class of characters that begins at p.
func (m *matcher) classEnd(p int) int {
	c := m.p[p]
	p++
	switch c {
	case '%':
		if p >= len(m.p) {
			return m.fail("malformed pattern (ends with '%')")
		}
		return p + 1
	case '[':
		if p < len(m.p) && m.p[p] == '^' {
			p++
		}
		for first := true; first || p < len(m.p) && m.p[p] != ']'; first = false {
			if p >= len(m.p) {
				break
			}
			if m.p[p] == '%' {
				p++
			}
			p++
		}
		if p >= len(m.p) {
			return m.fail("malformed pattern (missing ']')")
		}
		return p + 1
	}
	return p
}

// single reports whether c belongs to the class between p and end.
func (m *matcher) single(c byte, p, end int) bool {
	switch m.p[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.p[p+1])
	case '[':
		return m.inSet(c, p, end-1)
	}
	return m.p[p] == c
}

// inSet reports whether c belongs to the set from '[' at p to ']' at end.
func (m *matcher) inSet(c byte, p, end int) bool {
	yes := true
	p++
	if m.p[p] == '^' {
		yes = false
		p++
	}
	for ; p < end; p++ {
		switch {
		case m.p[p] == '%':
			p++
			if inClass(c, m.p[p]) {
				return yes
			}
		case p+2 < end && m.p[p+1] == '-':
			if m.p[p] <= c && c <= m.p[p+2] {
				return yes
			}
			p += 2
		case m.p[p] == c:
			return yes
		}
	}
	return !yes
}

// inClass reports whether c belongs to the class of a letter, such as %a. An upper-case letter means
// all other characters; anything else stands for itself.
func inClass(c, class byte) bool {
	var in bool
	letter := c|0x20 >= 'a' && c|0x20 <= 'z'
	switch class | 0x20 {
	case 'a':
		in = letter
	case 'c':
		in = c < ' ' || c == 127
	case 'd':
		in = isDigit(c)
	case 'l':
		in = c >= 'a' && c <= 'z'
	case 'p':
		in = c > ' ' && c < 127 && !letter && !isDigit(c)
	case 's':
		in = c == ' ' || c >= '\t' && c <= '\r'
	case 'u':
		in = c >= 'A' && c <= 'Z'
	case 'w':
		in = letter || isDigit(c)
	case 'x':
		in = isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f'
	case 'z':
		in = c == 0
	default:
		return class == c
	}
	if class&0x20 == 0 {
		return class >= 'A' && class <= 'Z' && !in
	}
	return in
}

// capture returns capture i, or the whole match from s to e if the pattern has no captures.
func (m *matcher) capture(i, s, e int) (lua.Value, error) {
	if i >= m.level {
		if i != 0 {
			return lua.Value{}, m.t.Errorf("invalid capture index")
		}
		return lua.Text(m.s[s:e]), nil
	}
	c := m.captures[i]
	switch c.len {
	case openCapture:
		return lua.Value{}, m.t.Errorf("unfinished capture")
	case placeCapture:
		return lua.Number(float64(c.from + 1)), nil
	}
	return lua.Text(m.s[c.from : c.from+c.len]), nil
}

// Give appends all captures to the results; whole says that the match counts if there are none.
func (m *matcher) Give(s, e int, whole bool) error {
	n := m.level
	if n == 0 && whole {
		n = 1
	}
	for i := range n {
		v, err := m.capture(i, s, e)
		if err != nil {
			return err
		}
		m.t.Ret = append(m.t.Ret, v)
	}
	return nil
}

// textAndPattern reads the first two arguments of all functions that match.
func textAndPattern(args []lua.Value) (s, p string, err error) {
	if s, err = lua.TextArg(args, 1); err == nil {
		p, err = lua.TextArg(args, 2)
	}
	return s, p, err
}

func stringFind(t *lua.Thread, args []lua.Value) error  { return find(t, args, true) }
func stringMatch(t *lua.Thread, args []lua.Value) error { return find(t, args, false) }

func find(t *lua.Thread, args []lua.Value, places bool) error {
	s, p, err := textAndPattern(args)
	if err != nil {
		return err
	}
	from, err := placeArg(args, 3, 1)
	if err != nil {
		return err
	}
	from = min(max(relative(from, len(s))-1, 0), len(s))
	t.Ret = t.Ret[:0]
	if places && (lua.Arg(args, 4).Truth() || !strings.ContainsAny(p, "^$*+?.([%-")) {
		i := strings.Index(s[from:], p)
		if err := t.Step(len(s) >> 4); err != nil {
			return err
		}
		if i < 0 {
			return t.Give1(lua.Value{})
		}
		return t.Give(lua.Number(float64(from+i+1)), lua.Number(float64(from+i+len(p))))
	}
	m := &matcher{t: t, s: s, p: p}
	start := 0
	if strings.HasPrefix(p, "^") {
		start = 1
	}
	for ; from <= len(s); from++ {
		m.level = 0
		if e := m.match(from, start); e >= 0 {
			if places {
				t.Ret = append(t.Ret, lua.Number(float64(from+1)), lua.Number(float64(e)))
			}
			return m.Give(from, e, !places)
		}
		if m.err != nil {
			return m.err
		}
		if start == 1 {
			break
		}
	}
	return t.Give1(lua.Value{})
}

func stringGmatch(t *lua.Thread, args []lua.Value) error {
	s, p, err := textAndPattern(args)
	if err != nil {
		return err
	}
	at := 0
	return t.Give1(lua.Go(func(t *lua.Thread, _ []lua.Value) error {
		m := &matcher{t: t, s: s, p: p}
		for ; at <= len(s); at++ {
			m.level = 0
			e := m.match(at, 0)
			if m.err != nil {
				return m.err
			}
			if e >= 0 {
				from := at
				at = e
				if e == from {
					at++
				}
				return m.Give(from, e, true)
			}
		}
		return t.Give1(lua.Value{})
	}))
}

func stringGsub(t *lua.Thread, args []lua.Value) error {
	s, p, err := textAndPattern(args)
	if err != nil {
		return err
	}
	limit, err := lua.IntArgOr(args, 4, len(s)+1)
	if err != nil {
		return err
	}
	by := lua.Arg(args, 3)
	switch by.Kind() {
	case lua.KindNumber, lua.KindString, lua.KindTable, lua.KindFunction:
	default:
		return lua.BadArgument(3, "string/function/table expected")
	}
	m := &matcher{t: t, s: s, p: p}
	start, n, at := 0, 0, 0
	if strings.HasPrefix(p, "^") {
		start = 1
	}
	var out []byte
	for n < limit {
		m.level = 0
		e := m.match(at, start)
		if m.err != nil {
			return m.err
		}
		if e >= 0 {
			n++
			length := len(out)
			if out, err = m.replace(out, by, at, e); err != nil {
				return err
			}
			if err = t.ReserveString(len(out)); err != nil {
				return err
			}
			if err = t.Step((len(out) - length) >> 6); err != nil {
				return err
			}
		}
		if e > at {
			at = e
		} else if at < len(s) {
			out = append(out, s[at])
			at++
		} else {
			break
		}
		if start == 1 {
			break
		}
	}
	if at < len(s) {
		out = append(out, s[at:]...)
	}
	return t.Give(lua.Bytes(out), lua.Number(float64(n)))
}

// replace appends what stands in the place of the match from s to e.
func (m *matcher) replace(out []byte, by lua.Value, s, e int) ([]byte, error) {
	var v lua.Value
	switch by.Kind() {
	case lua.KindTable, lua.KindFunction:
		first, err := m.capture(0, s, e)
		if err != nil {
			return out, err
		}
		if by.Kind() == lua.KindTable {
			v, err = m.t.Index(by, first)
		} else {
			m.t.Ret = m.t.Ret[:0]
			if err = m.Give(s, e, true); err == nil {
				v, err = m.t.CallOne(by, append([]lua.Value(nil), m.t.Ret...)...)
			}
		}
		if err != nil {
			return out, err
		}
	default:
		text, _ := lua.ToText(by)
		return m.expand(out, text, s, e)
	}
	if !v.Truth() {
		return append(out, m.s[s:e]...), nil
	}
	text, ok := lua.ToText(v)
	if !ok {
		return out, m.t.Errorf("invalid replacement value (a " + v.Kind().String() + ")")
	}
	return append(out, text...), nil
}

// expand appends a text in which %0 to %9 stand for the match and its captures.
func (m *matcher) expand(out []byte, text string, s, e int) ([]byte, error) {
	for i := 0; i < len(text); i++ {
		if text[i] != '%' {
			out = append(out, text[i])
			continue
		}
		c := byte(0) // what Lua 5.1 finds behind the end
		i++
		if i < len(text) {
			c = text[i]
		}
		switch {
		case c == '0':
			out = append(out, m.s[s:e]...)
		case isDigit(c):
			v, err := m.capture(int(c-'1'), s, e)
			if err != nil {
				return out, err
			}
			part, _ := lua.ToText(v)
			out = append(out, part...)
		default:
			out = append(out, c)
		}
	}
	return out, nil
}
