package guide

import (
	"strings"

	"kvorum/base/quote"
)

// Syntax returns the arguments of the command: "key value [NX|XX]".
func (c *Command) Syntax() string { return syntaxOf(nodes(c.Args), " ") }

// Hint returns the arguments that may follow a line, "" if the line is no command or does not fit.
// A last word without a blank behind it is still being typed and does not count.
func (g *Guide) Hint(line string) string {
	words, _, list := g.match(line)
	if list == nil {
		return ""
	}
	if matchAll(list, words) != len(words) {
		return ""
	}
	return strings.TrimRight(syntaxOf(list, " "), " ")
}

// HintTyping returns the hint for somebody who types the line: its last word counts already if it fits. So "SET key" is followed
// by "value", and "SET key value E" by all options.
func (g *Guide) HintTyping(line string) string {
	if words, _, list := g.match(line + " "); list != nil && matchAll(list, words) == len(words) {
		return strings.TrimRight(syntaxOf(list, " "), " ")
	}
	return g.Hint(line)
}

// match splits a line into the complete words behind the name of its command, the word that is being
// typed, and the arguments of the command; list is nil if there is no such command.
func (g *Guide) match(line string) (words []string, typing string, list []node) {
	words, ok := quote.Words(line)
	if !ok || len(words) == 0 {
		return nil, "", nil
	}
	if last := line[len(line)-1]; last != ' ' && last != '\t' {
		words, typing = words[:len(words)-1], words[len(words)-1]
	}
	c := g.Find(words)
	if c == nil {
		return nil, typing, nil
	}
	return words[len(c.Words):], typing, nodes(c.Args)
}

// writer collects the parts of a syntax and separates those that are not empty.
type writer struct {
	strings.Builder
	last int // size when the last separator was written
}

func (w *writer) separate(sep string, final bool) {
	if w.Len() > w.last && !final {
		w.WriteString(sep)
		w.last = w.Len()
	}
}

func syntaxOf(list []node, sep string) string {
	var w writer
	for i := 0; i < len(list); i++ {
		final := i == len(list)-1
		if !list[i].arg.Optional {
			w.WriteString(list[i].syntax())
			w.separate(sep, final)
			continue
		}
		// The optional argument that has been begun comes first. The others of the run are possible
		// until the required argument behind them has been begun.
		begun, end := -1, i
		for ; end < len(list) && list[end].arg.Optional; end++ {
			if list[end].words > 0 && !list[end].whole {
				w.WriteString(list[end].syntax())
				w.separate(sep, final)
				begun = end
			}
		}
		if end == len(list) || list[end].words == 0 {
			for ; i < end; i++ {
				if i != begun {
					w.WriteString(list[i].syntax())
					w.separate(sep, i == len(list)-1)
				}
			}
		}
		i = end - 1
	}
	return w.String()
}

// syntax returns what is left to type of an argument. An optional argument that has not been begun
// stands in brackets.
func (n *node) syntax() string {
	if n.whole {
		return ""
	}
	bracket := n.arg.Optional && n.words == 0
	var b strings.Builder
	if bracket {
		b.WriteByte('[')
	}
	if n.hasToken() && !n.token {
		b.WriteString(n.tokenText())
	}
	switch n.arg.Type {
	case "oneof":
		if n.words == 0 {
			b.WriteString(syntaxOf(n.subs, "|"))
			break
		}
		for i := range n.subs {
			if n.subs[i].words > 0 {
				b.WriteString(n.subs[i].syntax())
			}
		}
	case "block":
		b.WriteString(syntaxOf(n.subs, " "))
	case "pure-token":
	default:
		if !n.value {
			b.WriteString(n.display())
		}
	}
	n.writeRepetition(&b)
	// Hints equal those of redis-cli, and it closes the bracket of a repeated option that has been
	// begun as well: "BITFIELD_RO k GET" is followed by "encoding offset [GET encoding offset ...]]".
	if bracket || n.arg.Optional && n.arg.Multiple {
		b.WriteByte(']')
	}
	return b.String()
}

// tokenText returns the token with a blank behind it if a value follows.
func (n *node) tokenText() string {
	text := n.arg.Token
	if text == "" {
		text = `""`
	}
	if n.arg.Type != "pure-token" {
		text += " "
	}
	return text
}

func (n *node) display() string {
	if n.arg.Display != "" {
		return n.arg.Display
	}
	return n.arg.Name
}

// writeRepetition adds "[ARG ...]" for an argument that may be repeated.
func (n *node) writeRepetition(b *strings.Builder) {
	if !n.arg.Multiple {
		return
	}
	fresh := node{arg: n.arg, subs: nodes(n.arg.Args)}
	if b.Len() > 0 {
		b.WriteByte(' ')
	}
	b.WriteByte('[')
	if n.arg.MultiTok {
		b.WriteString(fresh.tokenText())
	}
	switch n.arg.Type {
	case "oneof":
		b.WriteString(syntaxOf(fresh.subs, "|"))
	case "block":
		b.WriteString(syntaxOf(fresh.subs, " "))
	case "pure-token":
	default:
		b.WriteString(fresh.display())
	}
	b.WriteString(" ...]")
}
