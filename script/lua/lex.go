package lua

import (
	"strconv"
	"strings"

	"kvorum/base/ascii"
	"kvorum/script/lua/number"
)

// token is a kind of word of the language: a byte that stands for itself, or one of the constants.
type token int

const (
	tokEOF token = iota + 256
	tokName
	tokNumber
	tokString
	tokConcat   // ..
	tokDots     // ...
	tokEq       // ==
	tokGE       // >=
	tokLE       // <=
	tokNE       // ~=
	tokKeywords // the first keyword; the others follow in the order of keywords
)

var keywords = [...]string{
	"and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in",
	"local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while",
}

const (
	tokAnd = tokKeywords + iota
	tokBreak
	tokDo
	tokElse
	tokElseif
	tokEnd
	tokFalse
	tokFor
	tokFunction
	tokIf
	tokIn
	tokLocal
	tokNil
	tokNot
	tokOr
	tokRepeat
	tokReturn
	tokThen
	tokTrue
	tokUntil
	tokWhile
)

var keywordTokens = func() map[string]token {
	m := make(map[string]token, len(keywords))
	for i, word := range keywords {
		m[word] = tokKeywords + token(i)
	}
	return m
}()

// String returns the token as error messages show it.
func (t token) String() string {
	switch t {
	case tokEOF:
		return "<eof>"
	case tokName:
		return "<name>"
	case tokNumber:
		return "<number>"
	case tokString:
		return "<string>"
	case tokConcat:
		return ".."
	case tokDots:
		return "..."
	case tokEq:
		return "=="
	case tokGE:
		return ">="
	case tokLE:
		return "<="
	case tokNE:
		return "~="
	}
	if t >= tokKeywords {
		return keywords[t-tokKeywords]
	}
	if t < ' ' || t == 127 {
		return "char(" + strconv.Itoa(int(t)) + ")"
	}
	return string([]byte{byte(t)})
}

// lexeme is a token with its value.
type lexeme struct {
	tok  token
	text string  // name, or content of a string
	num  float64 // value of a number
	from int     // position in the source
	to   int
}

// lexer cuts a source into tokens.
type lexer struct {
	name string // what messages call the chunk
	src  string
	at   int
	line int // line of the token that was read last
	last int // line of the token before cur
	cur  lexeme
	next lexeme // read ahead
	has  bool   // next is valid
}

// SyntaxError is an error of the source text. Its message begins with "NAME:LINE: ".
type SyntaxError struct{ Message string }

// Error implements error.
func (e *SyntaxError) Error() string { return e.Message }

// fail ends the compilation: the parser recovers in Compile. near is the text at which the error was
// noticed; "" for none.
func (l *lexer) fail(message, near string) {
	message = l.name + ":" + strconv.Itoa(l.line) + ": " + message
	if near != "" {
		message += " near '" + ascii.CString(near) + "'"
	}
	panic(&SyntaxError{message})
}

// failHere reports an error at the current token.
func (l *lexer) failHere(message string) { l.fail(message, l.show(l.cur)) }

// show returns a token as messages show it: names and numbers as they stand in the source, a string
// between its delimiters, but without escapes.
func (l *lexer) show(x lexeme) string {
	switch x.tok {
	case tokName, tokNumber:
		return l.src[x.from:x.to]
	case tokString:
		n := 1
		if l.src[x.from] == '[' {
			n = 2 + strings.IndexByte(l.src[x.from+1:], '[')
		}
		return l.src[x.from:x.from+n] + x.text + l.src[x.to-n:x.to]
	}
	return x.tok.String()
}

// advance reads the next token into cur.
func (l *lexer) advance() {
	l.last = l.line
	if l.has {
		l.cur, l.has = l.next, false
		return
	}
	l.cur = l.scan()
}

// peek returns the token behind cur.
func (l *lexer) peek() token {
	if !l.has {
		l.next, l.has = l.scan(), true
	}
	return l.next.tok
}

func (l *lexer) byteAt(i int) byte {
	if i < len(l.src) {
		return l.src[i]
	}
	return 0
}

// newline skips a line end, which may have two characters, and counts it.
func (l *lexer) newline() {
	first := l.src[l.at]
	l.at++
	if second := l.byteAt(l.at); (second == '\n' || second == '\r') && second != first && l.at < len(l.src) {
		l.at++
	}
	l.line++
}

func (l *lexer) scan() lexeme {
	for l.at < len(l.src) {
		c := l.src[l.at]
		switch {
		case c == '\n' || c == '\r':
			l.newline()
		case c == ' ' || c == '\t' || c == '\v' || c == '\f':
			l.at++
		case c == '-' && l.byteAt(l.at+1) == '-':
			l.comment()
		default:
			return l.word(c)
		}
	}
	return lexeme{tok: tokEOF}
}

func (l *lexer) comment() {
	l.at += 2
	if l.byteAt(l.at) == '[' {
		if level := l.bracket(); level >= 0 {
			l.long(level, "unfinished long comment")
			return
		}
	}
	for l.at < len(l.src) && l.src[l.at] != '\n' && l.src[l.at] != '\r' {
		l.at++
	}
}

// bracket returns the number of equal signs of a long bracket that opens here, or -1.
func (l *lexer) bracket() int {
	i := l.at + 1
	for l.byteAt(i) == '=' {
		i++
	}
	if l.byteAt(i) != '[' {
		return -1
	}
	return i - l.at - 1
}

// long reads a long string or comment up to its closing bracket.
func (l *lexer) long(level int, problem string) string {
	l.at += level + 2
	if c := l.byteAt(l.at); l.at < len(l.src) && (c == '\n' || c == '\r') {
		l.newline()
	}
	end := "]" + strings.Repeat("=", level) + "]"
	var text strings.Builder
	for from := l.at; ; {
		if l.at >= len(l.src) {
			l.fail(problem, "<eof>")
		}
		switch c := l.src[l.at]; {
		case c == '\n' || c == '\r':
			text.WriteString(l.src[from:l.at])
			text.WriteByte('\n')
			l.newline()
			from = l.at
		case level == 0 && c == '[' && l.byteAt(l.at+1) == '[':
			l.fail("nesting of [[...]] is deprecated", "[")
		case c == ']' && strings.HasPrefix(l.src[l.at:], end):
			text.WriteString(l.src[from:l.at])
			l.at += len(end)
			return text.String()
		default:
			l.at++
		}
	}
}

func isLetter(c byte) bool { return c == '_' || c|0x20 >= 'a' && c|0x20 <= 'z' }
func isDigit(c byte) bool  { return c >= '0' && c <= '9' }

// word reads a token that begins with c.
func (l *lexer) word(c byte) lexeme {
	from := l.at
	switch {
	case isLetter(c):
		for l.at < len(l.src) && (isLetter(l.src[l.at]) || isDigit(l.src[l.at])) {
			l.at++
		}
		name := l.src[from:l.at]
		if t, ok := keywordTokens[name]; ok {
			return lexeme{tok: t}
		}
		return lexeme{tok: tokName, text: name, from: from, to: l.at}
	case isDigit(c) || c == '.' && isDigit(l.byteAt(l.at+1)):
		return l.number()
	case c == '"' || c == '\'':
		text := l.quoted(c)
		return lexeme{tok: tokString, text: text, from: from, to: l.at}
	case c == '[':
		if level := l.bracket(); level >= 0 {
			text := l.long(level, "unfinished long string")
			return lexeme{tok: tokString, text: text, from: from, to: l.at}
		} else if signs := len(l.src[from+1:]) - len(strings.TrimLeft(l.src[from+1:], "=")); signs > 0 {
			l.fail("invalid long string delimiter", l.src[from:from+1+signs])
		}
	case c == '.' && l.byteAt(l.at+1) == '.':
		l.at += 2
		if l.byteAt(l.at) == '.' {
			l.at++
			return lexeme{tok: tokDots}
		}
		return lexeme{tok: tokConcat}
	case l.byteAt(l.at+1) == '=':
		two := token(0)
		switch c {
		case '=':
			two = tokEq
		case '<':
			two = tokLE
		case '>':
			two = tokGE
		case '~':
			two = tokNE
		}
		if two != 0 {
			l.at += 2
			return lexeme{tok: two}
		}
	}
	l.at++
	return lexeme{tok: token(c)}
}

func (l *lexer) number() lexeme {
	from := l.at
	for l.at < len(l.src) && (isDigit(l.src[l.at]) || l.src[l.at] == '.') {
		l.at++
	}
	if c := l.byteAt(l.at); c|0x20 == 'e' {
		l.at++
		if l.byteAt(l.at) == '+' || l.byteAt(l.at) == '-' {
			l.at++
		}
	}
	for l.at < len(l.src) && (isLetter(l.src[l.at]) || isDigit(l.src[l.at])) {
		l.at++
	}
	text := l.src[from:l.at]
	n, ok := number.Parse(text)
	if !ok {
		l.fail("malformed number", text)
	}
	return lexeme{tok: tokNumber, num: n, from: from, to: l.at}
}

// quoted reads a string in quotes.
func (l *lexer) quoted(quote byte) string {
	l.at++
	start := l.at
	for l.at < len(l.src) && l.src[l.at] != quote && l.src[l.at] != '\\' && l.src[l.at] != '\n' && l.src[l.at] != '\r' {
		l.at++
	}
	if l.byteAt(l.at) == quote && l.at < len(l.src) {
		l.at++
		return l.src[start : l.at-1]
	}
	text := []byte(l.src[start:l.at])
	for {
		if l.at >= len(l.src) {
			l.fail("unfinished string", "<eof>")
		}
		switch c := l.src[l.at]; c {
		case quote:
			l.at++
			return string(text)
		case '\n', '\r':
			l.fail("unfinished string", string(quote)+string(text))
		case '\\':
			l.at++
			text = l.escape(text, quote)
		default:
			text = append(text, c)
			l.at++
		}
	}
}

// escape reads what follows a backslash in a string, of which text has been read.
func (l *lexer) escape(text []byte, quote byte) []byte {
	if l.at >= len(l.src) {
		return text // the caller reports the end
	}
	c := l.src[l.at]
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		l.at++
		return append(text, "\a\b\f\n\r\t\v"[i])
	}
	if c == '\n' || c == '\r' {
		l.newline()
		return append(text, '\n')
	}
	if !isDigit(c) {
		l.at++
		return append(text, c)
	}
	n := 0
	for i := 0; i < 3 && isDigit(l.byteAt(l.at)); i++ {
		n = n*10 + int(l.src[l.at]-'0')
		l.at++
	}
	if n > 255 {
		l.fail("escape sequence too large", string(quote)+string(text))
	}
	return append(text, byte(n))
}
