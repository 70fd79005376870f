package guide

import "slices"

// Next returns what the word at the end of a line may be: options that begin with its first letters,
// and whether it may be the name of a key.
func (g *Guide) Next(line string) (options []string, key bool) {
	words, typing, list := g.match(line)
	if list == nil || matchAll(list, words) != len(words) {
		return nil, false
	}
	var n next
	n.all(list)
	for _, o := range n.tokens {
		if hasPrefix(o, typing) {
			options = append(options, o)
		}
	}
	slices.Sort(options)
	return slices.Compact(options), n.key
}

// next collects what may be typed now.
type next struct {
	tokens []string
	key    bool
}

// all adds what a list of arguments allows. It reports whether the list may be complete, so that
// what comes behind it is possible, too.
func (n *next) all(list []node) (passable bool) {
	for i := range list {
		if list[i].words > 0 && !list[i].whole && !list[i].arg.Multiple {
			return n.one(&list[i]) // the argument that has been begun must be finished first
		}
	}
	for i := range list {
		if list[i].whole {
			continue
		}
		if !n.one(&list[i]) && !list[i].arg.Optional {
			return false
		}
	}
	return true
}

// one adds what an argument allows as its next word. It reports whether the argument may be left as
// it is.
func (n *next) one(a *node) (passable bool) {
	if a.hasToken() && !a.token {
		if a.arg.Token != "" {
			n.tokens = append(n.tokens, a.arg.Token)
		}
		return false
	}
	switch a.arg.Type {
	case "oneof":
		for i := range a.subs {
			if a.words == 0 || a.subs[i].words > 0 {
				passable = n.one(&a.subs[i]) || passable
			}
		}
		return passable || a.words > 0 && a.arg.Multiple
	case "block":
		return n.all(a.subs) || a.words > 0 && a.arg.Multiple
	case "key":
		n.key = true
	}
	return a.words > 0
}
