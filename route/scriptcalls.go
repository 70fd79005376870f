package route

import (
	"bytes"

	"kvorum/command"
)

// The proxy finds the commands that a script calls by the tokens of its Lua source; it neither parses nor runs it. In
// redis.call('NAME', ...) the name is certain. After any other use of call or pcall, as through a variable or with a computed name, every
// string of the source and every argument of the request may be a name. Only a name that is put together from pieces is missed.

// reach is which data the commands of a script use.
type reach struct {
	keyspace *command.Spec // a command that uses all keys of a database; nil if there is none
	keyed    *command.Spec // a command that names keys; nil if there is none
	indirect bool          // the source does not show the name at each call
}

// reachOf returns the reach of a Lua source. Cost: one pass over it.
func (p *Proxy) reachOf(source []byte) *reach {
	var direct, possible reach
	tokens := luaTokens{rest: source}
	for previous, t := (luaToken{}), tokens.next(); t.kind != luaEnd; previous, t = t, tokens.next() {
		if t.kind == luaString {
			p.noteCall(&possible, t.text)
		}
		isCall := string(t.text) == "call" || string(t.text) == "pcall"
		switch {
		case !isCall:
		case t.kind == luaString && previous.is('['):
			possible.indirect = true
		case t.kind == luaWord && previous.is('.'):
			if name, certain := tokens.firstArgument(); certain {
				p.noteCall(&direct, name)
			} else {
				possible.indirect = true
			}
		}
	}
	if possible.indirect {
		return &possible
	}
	return &direct
}

// noteCall adds a command to a reach. name may be any text.
func (p *Proxy) noteCall(to *reach, name []byte) {
	spec := p.commands.Lookup(name)
	switch {
	case spec == nil:
	case p.rules[spec.ID].txn == oneServer && to.keyspace == nil:
		to.keyspace = spec
	case p.rules[spec.ID].keyed && to.keyed == nil:
		to.keyed = spec
	}
}

// luaToken is a word, the content of a string, or one other character of a Lua source.
type luaToken struct {
	kind luaKind
	text []byte // escapes are left as they are
}

type luaKind uint8

const (
	luaEnd luaKind = iota
	luaWord
	luaString
	luaMark
)

func (t luaToken) is(mark byte) bool { return t.kind == luaMark && t.text[0] == mark }

// luaTokens cuts a source into tokens, without its comments. It accepts any bytes: the server says what is wrong with a script.
type luaTokens struct{ rest []byte }

// firstArgument returns the first argument of the call whose arguments come next, if it is a string and nothing more. It consumes nothing.
func (ts luaTokens) firstArgument() (text []byte, certain bool) {
	first := ts.next()
	if !first.is('(') {
		return first.text, first.kind == luaString // Lua needs no parentheses around a single string
	}
	first = ts.next()
	after := ts.next()
	return first.text, first.kind == luaString && (after.is(',') || after.is(')'))
}

// next consumes a token.
func (ts *luaTokens) next() luaToken {
	for {
		ts.rest = bytes.TrimLeft(ts.rest, " \t\r\n\v\f")
		comment, isComment := bytes.CutPrefix(ts.rest, []byte("--"))
		if !isComment {
			break
		}
		ts.rest = comment
		if _, isLong := ts.longBracket(); !isLong {
			_, ts.rest, _ = bytes.Cut(ts.rest, []byte("\n"))
		}
	}
	if len(ts.rest) == 0 {
		return luaToken{}
	}
	if text, isLong := ts.longBracket(); isLong {
		return luaToken{luaString, text}
	}
	first := ts.rest[0]
	if first == '"' || first == '\'' {
		return luaToken{luaString, ts.quoted()}
	}
	kind, n := luaMark, 1
	if isWordByte(first) {
		kind = luaWord
		for n < len(ts.rest) && isWordByte(ts.rest[n]) {
			n++
		}
	}
	t := luaToken{kind, ts.rest[:n]}
	ts.rest = ts.rest[n:]
	return t
}

func isWordByte(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// quoted consumes a string in quotes and returns its content.
func (ts *luaTokens) quoted() []byte {
	source, end := ts.rest, 1
	for end < len(source) && source[end] != source[0] {
		if source[end] == '\\' {
			end++
		}
		end++
	}
	end = min(end, len(source))
	ts.rest = source[min(end+1, len(source)):]
	return source[1:end]
}

// longBracket consumes [[text]] or [==[text]==], if that comes next.
func (ts *luaTokens) longBracket() (text []byte, found bool) {
	level, opens := bytes.CutPrefix(ts.rest, []byte("["))
	if !opens {
		return nil, false
	}
	body := bytes.TrimLeft(level, "=")
	if len(body) == 0 || body[0] != '[' {
		return nil, false
	}
	closing := "]" + string(level[:len(level)-len(body)]) + "]"
	text, ts.rest, _ = bytes.Cut(body[1:], []byte(closing))
	return text, true
}
