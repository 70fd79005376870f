package acl

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/glob"
	"kvorum/base/quote"
	"kvorum/data/keyspace"
)

// Access says what a command does with a key, or what a pattern allows.
type Access uint8

// The kinds of access. A command that only looks whether a key exists needs neither.
const (
	Read Access = 1 << iota
	Write
	ReadWrite = Read | Write
)

// pattern is a pattern of keys or channels. Nearly all are a text that may end with a star: comparing such a
// pattern with a key takes no call of glob.Match.
type pattern struct {
	text   string
	bytes  []byte // the text once more
	access Access // what the pattern allows with the keys that match; unused for channels
	prefix []byte // text in front of a star at the end, or the whole text
	open   bool   // the text ends with a star
	plain  bool   // prefix and open say all
}

func newPattern(text string, access Access) pattern {
	p := pattern{text: text, bytes: []byte(text), access: access}
	p.prefix = p.bytes
	if n := len(text); n > 0 && text[n-1] == '*' {
		p.prefix, p.open = p.prefix[:n-1], true
	}
	p.plain = !bytes.ContainsAny(p.prefix, `*?[\`)
	return p
}

func (p *pattern) matches(key []byte) bool {
	if !p.plain || len(key) == 0 {
		return glob.Match(p.bytes, key)
	}
	if p.open {
		return bytes.HasPrefix(key, p.prefix)
	}
	return bytes.Equal(key, p.prefix)
}

// selector is a set of rules for commands, databases, keys and channels. A request is allowed if one selector
// of the user allows all of it. Published selectors never change.
type selector struct {
	commands    bitset
	future      bool             // commands that later versions add are allowed: the rules begin with +@all
	firstArgs   map[int][]string // by command: first arguments with which the command is allowed
	rules       []string         // rules for commands behind +@all or -@all, with their signs
	keys        []pattern        // empty if allKeys is set
	channels    []pattern        // empty if allChannels is set
	databases   databases
	allKeys     bool
	allChannels bool
	first       [256]uint8 // by first byte of a key: number of the first pattern that could match

	keyAt, channelAt patternIndex // only while the selector is being changed
}

// patternIndex has the position of each pattern of a list, by its text.
type patternIndex map[string]int

// indexFrom is the length from which on a list of patterns is searched with an index.
const indexFrom = 16

// find returns the position of a pattern in list, or -1. Since the last call, list may only have grown at its end.
func (x *patternIndex) find(list []pattern, text string) int {
	if *x == nil {
		if len(list) >= indexFrom {
			*x = patternIndex{} // filled by the next call: a change that adds one pattern needs no index
		}
		return slices.IndexFunc(list, func(p pattern) bool { return p.text == text })
	}
	for i := len(*x); i < len(list); i++ {
		(*x)[list[i].text] = i
	}
	if i, found := (*x)[text]; found {
		return i
	}
	return -1
}

func newSelector(cs *Commands, allChannels bool) *selector {
	return &selector{commands: make(bitset, cs.words), allChannels: allChannels}
}

func (s *selector) clone() *selector {
	n := *s
	n.commands, n.rules = slices.Clone(s.commands), slices.Clone(s.rules)
	n.keys, n.channels = slices.Clone(s.keys), slices.Clone(s.channels)
	n.firstArgs = nil
	for id, args := range s.firstArgs {
		n.allowFirstArg(id, args...)
	}
	return &n
}

// everything reports whether the selector allows any request.
func (s *selector) everything() bool {
	lacks := slices.ContainsFunc(s.commands, func(word uint64) bool { return word != ^uint64(0) })
	return s.future && !lacks && s.allKeys && s.allChannels && !s.databases.restricted
}

// apply changes the selector as one word of a rule demands.
func (s *selector) apply(cs *Commands, word string) error {
	switch ascii.Lower(word) {
	case "allkeys", "~*":
		s.resetKeys(true)
	case "resetkeys":
		s.resetKeys(false)
	case "allchannels", "&*":
		s.resetChannels(true)
	case "resetchannels":
		s.resetChannels(false)
	case "allcommands", "+@all":
		s.allCommands(true)
	case "nocommands", "-@all":
		s.allCommands(false)
	case "alldbs":
		s.databases = databases{}
	case "resetdbs":
		s.databases = databases{restricted: true}
	default:
		return s.applyOther(cs, word)
	}
	return nil
}

func (s *selector) resetKeys(all bool) { s.allKeys, s.keys, s.keyAt = all, nil, nil }

func (s *selector) resetChannels(all bool) { s.allChannels, s.channels, s.channelAt = all, nil, nil }

func (s *selector) allCommands(on bool) {
	s.commands.fill(on)
	s.future, s.rules, s.firstArgs = on, nil, nil
}

func (s *selector) applyOther(cs *Commands, word string) error {
	switch word[0] {
	case '~':
		return s.addKeys(word[1:], ReadWrite)
	case '%':
		access, text, ok := readAccess(word[1:])
		if !ok && !s.allKeys {
			return errSyntax
		}
		return s.addKeys(text, access)
	case '&':
		return s.addChannels(word[1:])
	case '+', '-':
		return s.applyCommand(cs, word[1:], word[0] == '+')
	}
	list, found := strings.CutPrefix(ascii.Lower(word), "db=")
	if !found {
		return errSyntax
	}
	var err error
	s.databases, err = readDatabases(list)
	return err
}

// readAccess reads the letters in front of the pattern in a word such as %R~pattern.
func readAccess(word string) (access Access, text string, ok bool) {
	letters, text, found := strings.Cut(word, "~")
	for _, c := range ascii.Lower(letters) {
		switch {
		case c == 'r' && access&Read == 0:
			access |= Read
		case c == 'w' && access&Write == 0:
			access |= Write
		default:
			return 0, "", false
		}
	}
	return access, text, found && access != 0
}

// addKeys adds a pattern of keys. A pattern that is there gets more permissions.
func (s *selector) addKeys(text string, access Access) error {
	if s.allKeys {
		return errAfterAllKeys
	}
	if hasBlank(text) {
		return errSyntax
	}
	i := s.keyAt.find(s.keys, text)
	if i < 0 {
		i = len(s.keys)
		s.keys = append(s.keys, newPattern(text, 0))
	}
	s.keys[i].access |= access
	if text == "*" && s.keys[i].access == ReadWrite {
		// COMPAT: acl-words: Redis keeps the other patterns and prints rules that it cannot load.
		s.resetKeys(true)
	}
	return nil
}

func (s *selector) addChannels(text string) error {
	switch {
	case s.allChannels:
		return errAfterAllChannels
	case hasBlank(text):
		return errSyntax
	case s.channelAt.find(s.channels, text) < 0:
		s.channels = append(s.channels, newPattern(text, 0))
	}
	return nil
}

// applyCommand allows or forbids a command, a subcommand, a category, or a command with one first
// argument. name has no sign.
func (s *selector) applyCommand(cs *Commands, name string, on bool) error {
	if cs.absent != nil && cs.find(name) == nil && cs.absent(name) {
		s.remember(ascii.Lower(name), on)
		return nil
	}
	if strings.HasPrefix(name, "@") {
		bit := cs.category(name[1:])
		if bit == 0 {
			return errUnknown
		}
		s.applyCategory(cs.all, bit, on)
		s.remember(ascii.Lower(name), on)
		return nil
	}
	c := cs.find(name)
	if bar := strings.LastIndexByte(name, '|'); bar >= 0 && on {
		container := cs.find(name[:bar])
		switch {
		case container == nil:
			return errUnknown
		case container.sub:
			return errFirstArgOfSub
		case bar == len(name)-1:
			return errSyntax
		case len(container.Subs) == 0:
			arg := name[bar+1:]
			if hasBlank(arg) || strings.ContainsAny(arg, `"'`) {
				return errSyntax // COMPAT: acl-words: Redis crashes when it prints such a rule
			}
			s.allowFirstArg(container.ID, arg)
			s.remember(ascii.Lower(name), true)
			return nil
		}
	}
	if c == nil {
		return errUnknown
	}
	s.change(c.Command, on)
	s.remember(c.full, on)
	return nil
}

// change allows or forbids a command with all its subcommands.
func (s *selector) change(c *Command, on bool) {
	s.commands.set(c.ID, on)
	delete(s.firstArgs, c.ID)
	for i := range c.Subs {
		s.commands.set(c.Subs[i].ID, on)
	}
}

func (s *selector) applyCategory(list []Command, bit uint32, on bool) {
	for i := range list {
		if list[i].Categories&bit != 0 {
			s.change(&list[i], on)
		}
		s.applyCategory(list[i].Subs, bit, on)
	}
}

func (s *selector) allowFirstArg(id int, args ...string) {
	if s.firstArgs == nil {
		s.firstArgs = make(map[int][]string)
	}
	for _, arg := range args {
		if !slices.ContainsFunc(s.firstArgs[id], func(have string) bool { return ascii.EqualFold(have, arg) }) {
			s.firstArgs[id] = append(slices.Clip(s.firstArgs[id]), arg)
		}
	}
}

// remember adds a rule for printing. An older rule of the same name goes, and so do the rules for the
// subcommands and first arguments of the command.
func (s *selector) remember(name string, on bool) {
	s.rules = slices.DeleteFunc(s.rules, func(rule string) bool {
		return rule[1:] == name || strings.HasPrefix(rule[1:], name+"|")
	})
	sign := "-"
	if on {
		sign = "+"
	}
	s.rules = append(s.rules, sign+name)
}

// index prepares the selector for Passes. It is called before the selector is published.
func (s *selector) index() {
	s.keyAt, s.channelAt = nil, nil
	none := uint8(min(len(s.keys), 255)) // the patterns from number 255 on are always looked at
	for c := range s.first {
		s.first[c] = none
		for i := range none {
			if p := &s.keys[i]; !p.plain || len(p.prefix) == 0 || p.prefix[0] == uint8(c) {
				s.first[c] = i
				break
			}
		}
	}
}

// allowsKey reports whether a pattern allows a kind of access to a key.
func (s *selector) allowsKey(key []byte, access Access) bool {
	if s.allKeys {
		return true
	}
	from := 0
	if len(key) > 0 {
		from = int(s.first[key[0]])
	}
	for i := from; i < len(s.keys); i++ {
		if p := &s.keys[i]; p.access&access == access && p.matches(key) {
			return true
		}
	}
	return false
}

// allowsAll reports whether the selector allows a kind of access to every key.
func (s *selector) allowsAll(access Access) bool {
	return s.allKeys || slices.ContainsFunc(s.keys, func(p pattern) bool { return p.text == "*" && p.access&access == access })
}

// allowsChannel reports whether a channel matches a pattern of the selector. For a subscription to a
// pattern the list must have literally this pattern.
func (s *selector) allowsChannel(name []byte, literal bool) bool {
	if s.allChannels {
		return true
	}
	for i := range s.channels {
		if p := &s.channels[i]; literal && p.text == string(name) || !literal && p.matches(name) {
			return true
		}
	}
	return false
}

// passes reports whether the selector allows a command and every access to its keys, in any database.
func (s *selector) passes(command int, keys []keyspace.Key) bool {
	if !s.commands.has(command) || s.databases.restricted {
		return false
	}
	if !s.allKeys {
		for i := range keys {
			if !s.allowsKey(keys[i].Bytes, ReadWrite) {
				return false
			}
		}
	}
	return true
}

// check returns why the selector forbids a request, and the number of the argument.
func (s *selector) check(r *Request) (why Reason, arg int) {
	if ok, at := s.databases.check(r); !ok {
		return DeniedDatabase, at
	}
	if !r.Free && !s.commands.has(r.Command) && !s.allowsFirstArg(r) {
		return DeniedCommand, 0
	}
	if !s.allKeys {
		for _, k := range r.Keys {
			if !s.allowsKey(r.Args[k.Index], k.Access) {
				return DeniedKey, k.Index
			}
		}
	}
	if !s.allChannels {
		for _, c := range r.Channels {
			if !s.allowsChannel(r.Args[c.Index], c.Literal) {
				return DeniedChannel, c.Index
			}
		}
	}
	return Allowed, 0
}

func (s *selector) allowsFirstArg(r *Request) bool {
	return len(r.Args) > 1 && len(s.firstArgs) > 0 && slices.ContainsFunc(s.firstArgs[r.Command], func(arg string) bool {
		return ascii.EqualFold(arg, r.Args[1])
	})
}

// commandRules returns the rules for commands, as ACL LIST shows them.
func (s *selector) commandRules() string {
	all := "-@all"
	if s.future {
		all = "+@all"
	}
	return strings.Join(append([]string{all}, s.rules...), " ")
}

// keyRules returns the patterns of keys, separated by blanks.
func (s *selector) keyRules() string {
	if s.allKeys {
		return "~*"
	}
	words := make([]string, len(s.keys))
	for i, p := range s.keys {
		words[i] = [...]string{Read: "%R~", Write: "%W~", ReadWrite: "~"}[p.access] + p.text
	}
	return strings.Join(words, " ")
}

// channelRules returns the patterns of channels, separated by blanks.
func (s *selector) channelRules() string {
	if s.allChannels {
		return "&*"
	}
	words := make([]string, len(s.channels))
	for i, c := range s.channels {
		words[i] = "&" + c.text
	}
	return strings.Join(words, " ")
}

// words returns all rules of the selector, as ACL LIST shows them.
func (s *selector) words() string {
	var words []string
	if keys := s.keyRules(); keys != "" {
		words = append(words, keys)
	}
	if !s.allChannels {
		words = append(words, "resetchannels")
	}
	if channels := s.channelRules(); channels != "" {
		words = append(words, channels)
	}
	if s.databases.restricted {
		words = append(words, cmp.Or(s.databases.rule(), "resetdbs"))
	}
	return strings.Join(append(words, s.commandRules()), " ")
}

// readSelector reads a selector in parentheses. Its words may be quoted.
func readSelector(cs *Commands, text string, allChannels bool) (*selector, error) {
	words, ok := quote.Words(text[1 : len(text)-1])
	if !ok {
		return nil, errSyntax
	}
	s := newSelector(cs, allChannels)
	for _, word := range words {
		// COMPAT: acl-words: Redis takes such words, and cannot read the selector that it prints.
		if word == "" || strings.HasSuffix(word, ")") || strings.ContainsAny(word, `"'`) {
			return nil, errSyntax
		}
		if err := s.apply(cs, word); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// hasBlank reports whether a name or a pattern could not be read back from a line of rules.
func hasBlank(s string) bool { return strings.ContainsAny(s, " \t\n\v\f\r\x00") }
