package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/data/keyspace"
)

// Errors of words of rules, with Redis's texts.
var (
	errUnknown          = errors.New("Unknown command or category name in ACL")
	errSyntax           = errors.New("Syntax error")
	errAfterAllKeys     = errors.New("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns")
	errAfterAllChannels = errors.New("Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels")
	errNoSuchPassword   = errors.New("The password you are trying to remove from the user does not exist")
	errHash             = errors.New("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	errFirstArgOfSub    = errors.New("Allowing first-arg of a subcommand is not supported")
)

// passwordHash is the SHA-256 of a password.
type passwordHash = [sha256.Size]byte

// Rules are what a user may do. They never change once they are published: a change publishes others.
type Rules struct {
	on           bool // the user may log in
	noPassword   bool // any password is right
	skipSanitize bool // values that the user restores are not checked
	gone         bool // the user was deleted
	passwords    []passwordHash
	selectors    []*selector // the first one has the rules outside of parentheses
}

func newRules(cs *Commands, allChannels bool) *Rules {
	return &Rules{selectors: []*selector{newSelector(cs, allChannels)}}
}

// defaultRules returns the rules of the user default of a server without any configuration.
func defaultRules(cs *Commands) *Rules {
	r := newRules(cs, true)
	r.on, r.noPassword = true, true
	r.selectors[0].allCommands(true)
	r.selectors[0].allKeys = true
	return r.ready()
}

func (r *Rules) clone() *Rules {
	n := *r
	n.passwords, n.selectors = slices.Clone(r.passwords), make([]*selector, len(r.selectors))
	for i, s := range r.selectors {
		n.selectors[i] = s.clone()
	}
	return &n
}

// ready prepares the rules for being published, and returns them.
func (r *Rules) ready() *Rules {
	for _, s := range r.selectors {
		s.index()
	}
	return r
}

// everything reports whether the rules allow any request.
func (r *Rules) everything() bool { return !r.gone && r.selectors[0].everything() }

// apply changes the rules as one word demands; allChannels is what a new selector begins with.
func (r *Rules) apply(cs *Commands, word string, allChannels bool) error {
	if word == "" {
		return nil
	}
	switch ascii.Lower(word) {
	case "on":
		r.on = true
	case "off":
		r.on = false
	case "skip-sanitize-payload":
		r.skipSanitize = true
	case "sanitize-payload":
		r.skipSanitize = false
	case "nopass":
		r.noPassword, r.passwords = true, nil
	case "resetpass":
		r.noPassword, r.passwords = false, nil
	case "clearselectors":
		r.selectors = r.selectors[:1]
	case "reset":
		*r = *newRules(cs, allChannels)
	default:
		return r.applyOther(cs, word, allChannels)
	}
	return nil
}

func (r *Rules) applyOther(cs *Commands, word string, allChannels bool) error {
	switch word[0] {
	case '>', '#', '<', '!':
		return r.applyPassword(word)
	case '(':
		if !strings.HasSuffix(word, ")") {
			return errSyntax
		}
		s, err := readSelector(cs, word, allChannels)
		if err == nil {
			r.selectors = append(r.selectors, s)
		}
		return err
	}
	return r.selectors[0].apply(cs, word)
}

// applyPassword adds or removes a password, which is given itself or as SHA-256.
func (r *Rules) applyPassword(word string) error {
	hash, ok := sha256.Sum256([]byte(word[1:])), true
	if word[0] == '#' || word[0] == '!' {
		hash, ok = readHash(word[1:])
	}
	if !ok {
		return errHash
	}
	i := slices.Index(r.passwords, hash)
	switch {
	case word[0] == '>' || word[0] == '#':
		r.noPassword = false
		if i < 0 {
			r.passwords = append(r.passwords, hash)
		}
	case i < 0:
		return errNoSuchPassword
	default:
		r.passwords = slices.Delete(r.passwords, i, i+1)
	}
	return nil
}

// readHash reads 64 digits of lower case.
func readHash(digits string) (hash passwordHash, ok bool) {
	if len(digits) != 2*len(hash) || digits != ascii.Lower(digits) {
		return hash, false
	}
	_, err := hex.Decode(hash[:], []byte(digits))
	return hash, err == nil
}

// applyAll changes the rules as words demand, all or none: after an error the rules are of no use.
func (r *Rules) applyAll(cs *Commands, words []string, allChannels bool) error {
	words, open := joinSelectors(words)
	if open != "" {
		return fmt.Errorf("Unmatched parenthesis in acl selector starting at '%s'.", ascii.CString(open))
	}
	for _, word := range words {
		if err := r.apply(cs, word, allChannels); err != nil {
			return fmt.Errorf("Error in ACL SETUSER modifier '%s': %w", ascii.CString(word), err)
		}
	}
	return nil
}

// joinSelectors joins the words of each selector into one. If the last one has no end, open is the
// word that it begins with.
func joinSelectors(words []string) (joined []string, open string) {
	for i := 0; i < len(words); i++ {
		word := words[i]
		if strings.HasPrefix(word, "(") && !strings.HasSuffix(word, ")") {
			start := i
			for i++; i < len(words) && !strings.HasSuffix(words[i], ")"); i++ {
			}
			if i == len(words) {
				return nil, word
			}
			word = strings.Join(words[start:i+1], " ")
		}
		joined = append(joined, word)
	}
	return joined, ""
}

// isPassword reports whether a password is one of the user's. The time that this takes does not
// depend on how much of a hash is right.
func (r *Rules) isPassword(password []byte) bool {
	have, found := sha256.Sum256(password), 0
	for i := range r.passwords {
		found |= subtle.ConstantTimeCompare(have[:], r.passwords[i][:])
	}
	return found == 1
}

// Reason says why a request is not allowed.
type Reason uint8

// The reasons. If no selector allows a request, the largest one is told.
const (
	Allowed Reason = iota
	DeniedDatabase
	DeniedCommand
	DeniedKey
	DeniedChannel
	DeniedLogin       // wrong name or password
	DeniedCertificate // the client's certificate names no user that is enabled
	reasonCount
)

// Key is an argument that names a key.
type Key struct {
	Index  int
	Access Access
}

// Channel is an argument that names a channel or, if Literal is set, a pattern of channels that the
// client subscribes to.
type Channel struct {
	Index   int
	Literal bool
}

// Database is a database that a request uses. Index is the argument that names it, 0 for the selected database.
type Database struct{ Index, Number int }

// Request is a command with its arguments.
type Request struct {
	Command  int  // number of the row
	Free     bool // every user may use the command: AUTH
	Args     [][]byte
	Keys     []Key
	Channels []Channel

	Databases    []Database
	AllDatabases int // for a command that uses every database, how many there are; else 0
}

// Passes reports whether the rules outside of parentheses allow a command and every access to its
// keys, in any database. If they do not, or if the command uses channels, Check decides. This is the way of most
// requests: it allocates nothing.
func (r *Rules) Passes(command int, keys []keyspace.Key) bool {
	return r.selectors[0].passes(command, keys)
}

// Check returns why no selector allows a request, and the number of the argument that names the database, key or
// channel.
func (r *Rules) Check(q *Request) (why Reason, arg int) {
	why = DeniedDatabase
	for _, s := range r.selectors {
		reason, at := s.check(q)
		if reason == Allowed {
			return Allowed, 0
		}
		if reason > why || reason == why && at > arg {
			why, arg = reason, at
		}
	}
	return why, arg
}

// ReadsAll reports whether one selector allows a request and reading every key.
func (r *Rules) ReadsAll(q *Request) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool {
		reason, _ := s.check(q)
		return reason == Allowed && s.allowsAll(Read)
	})
}

// WritesAll reports whether one selector allows overwriting and deleting every key of every database.
func (r *Rules) WritesAll(cs *Commands) bool {
	set, del := cs.byName["set"], cs.byName["del"]
	if set == nil || del == nil {
		return false
	}
	return slices.ContainsFunc(r.selectors, func(s *selector) bool {
		writes := s.commands.has(set.ID) && s.commands.has(del.ID)
		return writes && s.allowsAll(Write) && !s.databases.restricted
	})
}

// Hears reports whether the user may subscribe to a channel, or if literal is set, to a pattern.
func (r *Rules) Hears(channel []byte, literal bool) bool {
	return slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allowsChannel(channel, literal) })
}

// Flags returns what ACL GETUSER shows as flags.
func (r *Rules) Flags() []string {
	flags := []string{"off"}
	if r.on {
		flags[0] = "on"
	}
	if r.noPassword {
		flags = append(flags, "nopass")
	}
	if r.skipSanitize {
		return append(flags, "skip-sanitize-payload")
	}
	return append(flags, "sanitize-payload")
}

// Passwords returns the hashes of the passwords in hexadecimal digits.
func (r *Rules) Passwords() []string {
	list := make([]string, len(r.passwords))
	for i := range r.passwords {
		list[i] = hex.EncodeToString(r.passwords[i][:])
	}
	return list
}

// SelectorText is a selector as ACL GETUSER shows it.
type SelectorText struct{ Commands, Keys, Channels, Databases string }

// Selectors returns the selectors as ACL GETUSER shows them. The first one has the rules outside of
// parentheses.
func (r *Rules) Selectors() []SelectorText {
	list := make([]SelectorText, len(r.selectors))
	for i, s := range r.selectors {
		list[i] = SelectorText{Commands: s.commandRules(), Keys: s.keyRules(), Channels: s.channelRules(), Databases: s.databases.rule()}
	}
	return list
}

// words returns the rules as they stand behind the name in a line of ACL LIST. The words outside of
// parentheses are elements of their own, and so is each selector.
func (r *Rules) words() []string {
	words := r.Flags()
	for _, digits := range r.Passwords() {
		words = append(words, "#"+digits)
	}
	words = append(words, strings.Split(r.selectors[0].words(), " ")...)
	for _, s := range r.selectors[1:] {
		words = append(words, "("+s.words()+")")
	}
	return words
}
