package proxy

import (
	"bytes"
	"slices"

	"kvorum/command"
)

// The proxy finds the commands that a script calls by the tokens of its Lua source; it neither parses nor runs it. The name is certain in
// redis.call('NAME', ...), in pcall(redis.call, 'NAME', ...), and in f('NAME', ...) after "local f = redis.call". After any other use of
// call or pcall, as with a computed name, the script may call anything. So may one with escapes in a name, or with loadstring.

// reach is which data the commands of a script use.
type reach struct {
	keyspace *command.Spec // a command that uses all keys of a database; nil if there is none
	keyed    *command.Spec // a command that names keys; nil if there is none
	unsure   bool          // the script may call other commands, too
	shared   bool          // the source is a library with several functions
	hidden   bool          // the servers do not show the source
}

// reachOf returns the reach of a Lua source. Cost: one pass over it.
func (p *Proxy) reachOf(source []byte) *reach {
	var found reach
	var aliases [][]byte   // variables that hold redis.call or redis.pcall
	var before [5]luaToken // the tokens before the current one, the nearest first
	tokens := luaTokens{rest: source}
	for t := tokens.next(); t.kind != luaEnd; t = tokens.next() {
		isCall := string(t.text) == "call" || string(t.text) == "pcall"
		ofRedis := isCall && t.kind == luaWord && before[0].is('.') && (before[1].isWord("redis") || before[1].isWord("server"))
		isAlias := t.kind == luaWord && !before[0].is('.') && !before[0].is(':') && slices.ContainsFunc(aliases, t.hasText)
		switch {
		case ofRedis && before[2].is('=') && before[4].isWord("local") && !tokens.atArguments():
			aliases = append(aliases, before[3].text)
		case ofRedis && before[2].is('(') && before[3].isWord("pcall"):
			p.noteCall(&found, tokens.nameBehind(','))
		case ofRedis, isAlias:
			p.noteCall(&found, tokens.nameBehind('('))
		case isCall && (before[0].is('.') || before[0].is('[')), t.isWord("loadstring"):
			found.unsure = true
		}
		copy(before[1:], before[:])
		before[0] = t
	}
	return &found
}

// noteCall adds a command to a reach. name is nil if the source does not show it.
func (p *Proxy) noteCall(to *reach, name []byte) {
	spec := p.commands.Lookup(name)
	switch {
	case name == nil, bytes.ContainsRune(name, '\\'):
		to.unsure = true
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

func (t luaToken) isWord(word string) bool { return t.kind == luaWord && string(t.text) == word }

func (t luaToken) hasText(text []byte) bool { return bytes.Equal(t.text, text) }

// luaTokens cuts a source into tokens, without its comments. It accepts any bytes: the server says what is wrong with a script.
type luaTokens struct{ rest []byte }

// atArguments reports whether the arguments of a call come next. It consumes nothing.
func (ts luaTokens) atArguments() bool {
	first := ts.next()
	return first.is('(') || first.kind == luaString
}

// nameBehind returns the argument behind the mark that comes next, if it is a string and nothing more; else nil. It consumes nothing.
func (ts luaTokens) nameBehind(mark byte) []byte {
	first := ts.next()
	if first.kind == luaString { // Lua needs no parentheses around a single string
		return first.text
	}
	name, after := ts.next(), ts.next()
	if first.is(mark) && name.kind == luaString && (after.is(',') || after.is(')')) {
		return name.text
	}
	return nil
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
