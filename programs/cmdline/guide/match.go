package guide

import (
	"strings"

	"kvorum/command"
)

// node is an argument of a command and how much of it has been typed.
//
// Hints are what is left of the syntax after the typed words have been matched with it. Arguments
// that are optional may come in any order within their run. Where several readings are possible, the
// first one counts: hints help, they do not judge.
type node struct {
	arg   *command.Arg
	subs  []node
	words int  // matched words
	token bool // the token has been typed
	value bool // the value has been typed
	whole bool // nothing is left, so there is no hint
}

func nodes(args []command.Arg) []node {
	list := make([]node, len(args))
	for i := range args {
		list[i] = node{arg: &args[i], subs: nodes(args[i].Args)}
	}
	return list
}

func (n *node) reset() {
	*n = node{arg: n.arg, subs: n.subs}
	for i := range n.subs {
		n.subs[i].reset()
	}
}

func (n *node) hasToken() bool { return n.arg.Token != "" || n.arg.Type == "pure-token" }

// matchAll matches words with arguments and returns how many words fit. 0 means that a word does not
// fit at all.
func matchAll(list []node, words []string) int {
	done := 0
	for i := 0; i < len(list) && done < len(words); i++ {
		if !list[i].arg.Optional {
			n := list[i].match(words[done:])
			if n == 0 {
				return 0
			}
			done += n
			continue
		}
		end := i
		for end < len(list) && list[end].arg.Optional {
			end++
		}
		done += matchRun(list[i:end], words[done:])
		i = end - 1
	}
	return done
}

// matchRun matches words with a run of optional arguments, in any order.
func matchRun(run []node, words []string) int {
	done, last := 0, -1
	for done < len(words) {
		i, n := matchOne(run, words[done:])
		if n == 0 {
			break
		}
		if last >= 0 {
			run[last].whole = true // the next argument has begun
		}
		last = i
		done += n
	}
	return done
}

func matchOne(run []node, words []string) (i, n int) {
	for i := range run {
		if run[i].words > 0 {
			continue
		}
		if n := run[i].match(words); n > 0 {
			return i, n
		}
	}
	return 0, 0
}

// match matches words with one argument, as often as the argument may be repeated.
func (n *node) match(words []string) int {
	done := n.matchOnce(words)
	if !n.arg.Multiple {
		return done
	}
	for n.whole && done < len(words) {
		n.reset()
		if n.hasToken() && !n.arg.MultiTok {
			done += n.matchValue(words[done:])
			n.token = n.words > 0 // the token stands before the first repetition only
		} else {
			done += n.matchOnce(words[done:])
		}
	}
	n.whole = false // there may be more
	return done
}

func (n *node) matchOnce(words []string) int {
	if n.hasToken() {
		if !strings.EqualFold(n.arg.Token, words[0]) {
			return 0
		}
		n.token, n.words = true, 1
		if n.arg.Type == "pure-token" {
			n.whole = true
			return 1
		}
		if len(words) == 1 {
			return 1
		}
		words = words[1:]
	}
	return n.matchValue(words)
}

func (n *node) matchValue(words []string) int {
	switch n.arg.Type {
	case "block":
		n.words += matchAll(n.subs, words)
		n.whole = true
		for i := range n.subs {
			n.whole = n.whole && n.subs[i].whole
		}
		return n.words
	case "oneof":
		for i := range n.subs {
			if n.subs[i].match(words) > 0 {
				n.words += n.subs[i].words
				n.whole = n.subs[i].whole
				break
			}
		}
		return n.words
	}
	if !fits(n.arg.Type, words[0]) {
		n.words, n.value = 0, false
		return 0
	}
	n.words, n.value, n.whole = n.words+1, true, true
	return n.words
}

// fits reports whether a word can be a value of the type: numbers must begin with a digit.
func fits(kind, word string) bool {
	if kind != "integer" && kind != "unix-time" && kind != "double" {
		return true
	}
	word = strings.TrimLeft(word, " \t")
	if word != "" && (word[0] == '-' || word[0] == '+') {
		word = word[1:]
	}
	if kind == "double" {
		if hasPrefix(word, "inf") || hasPrefix(word, "nan") {
			return true
		}
		word = strings.TrimPrefix(word, ".")
	}
	return word != "" && word[0] >= '0' && word[0] <= '9'
}
