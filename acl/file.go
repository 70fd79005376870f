package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/quote"
	"kvorum/config"
)

// Users stand in lines of the configuration, or in a file of their own. Both have the form of ACL
// LIST. The words of a configuration may be quoted; the lines of an ACL file are divided at blanks and tabs,
// whatever quotes they have. A line that begins with # is a comment, which ACL SAVE does not keep.

// ErrDuplicate is the error of a second line for the same user in a configuration.
var ErrDuplicate = errors.New("Duplicate user found. A user can only be defined once in config files")

// COMPAT: user-lines: an ACL file without the user default leaves requirepass in force, an ACL file may have
// comments and tabs, and lines of a configuration are quoted where they need to be.

// CheckWords looks at the rules in a user line of a configuration. Commands and categories that do not
// exist are no error yet: Declare finds them. at is the number of the word, of a selector's first one, that is
// wrong.
func CheckWords(cs *Commands, words []string) (at int, err error) {
	words, open := joinSelectors(words)
	if open != "" {
		return 0, fmt.Errorf("Unmatched parenthesis in acl selector starting at '%s'.", open)
	}
	r := newRules(cs, false)
	for i, word := range words {
		if err := r.apply(cs, word, false); err != nil && !errors.Is(err, errUnknown) {
			return i, err
		}
	}
	return 0, nil
}

// Declare gives a user the rules of a line of the configuration, and no others. The error says which
// word is wrong. Sessions of this user have to be looked at by the caller.
func (us *Users) Declare(name string, words []string) error {
	if !ValidName(name) {
		return errors.New("Spaces not allowed in ACL usernames")
	}
	words, _ = joinSelectors(words)
	r := newRules(us.Commands, us.allChannels.Load())
	for _, word := range words {
		if err := r.apply(us.Commands, word, us.allChannels.Load()); err != nil {
			return fmt.Errorf("Error loading ACL rule '%s' for the user named '%s': %w", word, name, err)
		}
	}
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.byName[name]
	if u == nil {
		u = &User{name: name}
		us.byName[name] = u
	}
	us.publish(u, r)
	return nil
}

// Unlisted returns a user for a session that the server opens itself. Nobody can authenticate as it, list it or change it.
func (us *Users) Unlisted(name string, words []string) (*User, error) {
	own := New(us.Commands)
	err := own.Declare(name, words)
	return own.Find(name), err
}

// mistakesBytesMax is the length from which on the error about an ACL file names no more mistakes.
const mistakesBytesMax = 1 << 20

// Load replaces all users by those of an ACL file, or changes nothing and returns an error that tells
// all mistakes. If the file does not have the user default, other becomes the password of that user; ""
// if clients need none. lost tells that users are gone or have lost channels, so that sessions may have
// to be ended.
func (us *Users) Load(file string, text []byte, other string) (lost bool, err error) {
	all := us.allChannels.Load()
	loaded := make(map[string]*Rules)
	var mistakes strings.Builder
	number := 0
	for line := range strings.SplitSeq(string(config.Decode(text)), "\n") {
		number++
		if problem := config.CheckLine(line); problem != "" {
			fmt.Fprintf(&mistakes, "%s:%d: %s. ", file, number, problem)
			break
		}
		line = strings.Trim(line, " \t\r\n")
		if line == "" || line[0] == '#' {
			continue
		}
		if mistakes.Len() > mistakesBytesMax {
			fmt.Fprintf(&mistakes, "Too many errors: the file was not checked from line %d on. ", number)
			break
		}
		words := fileWords(line)
		switch {
		case words[0] != "user" || len(words) < 2:
			fmt.Fprintf(&mistakes, "%s:%d should start with user keyword followed by the username. ", file, number)
		case hasBlank(words[1]):
			fmt.Fprintf(&mistakes, "'%s:%d: username '%s' contains invalid characters. ", file, number, words[1])
		case loaded[words[1]] != nil:
			fmt.Fprintf(&mistakes, "WARNING: Duplicate user '%s' found on line %d. ", words[1], number)
		default:
			r := newRules(us.Commands, all)
			r.applyLine(us.Commands, words[2:], all, fmt.Sprintf("%s:%d: ", file, number), &mistakes)
			loaded[words[1]] = r
		}
	}
	if mistakes.Len() > 0 {
		return false, errors.New(mistakes.String() + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	}
	if loaded[DefaultName] == nil {
		loaded[DefaultName] = defaultRules(us.Commands).clone()
		if other != "" {
			loaded[DefaultName].noPassword = false
			_ = loaded[DefaultName].applyPassword(">" + other) // a password that is added is always right
		}
	}
	return us.replace(loaded), nil
}

// fileWords divides a line of an ACL file. A tab behind a | belongs to the first argument of a command, in
// which ACL SAVE writes it as it is; other tabs divide words.
func fileWords(line string) (words []string) {
	for word := range strings.SplitSeq(line, " ") {
		if tab := strings.IndexByte(word, '\t'); tab < 0 || strings.Contains(word[:tab], "|") {
			words = append(words, word)
		} else {
			words = append(words, strings.Split(word, "\t")...)
		}
	}
	return words
}

// applyLine applies the words of a line of an ACL file and adds what is wrong to mistakes. place stands in front
// of each one. Unknown commands are all told; of the other mistakes only the first one, because others may
// follow from it.
func (r *Rules) applyLine(cs *Commands, words []string, allChannels bool, place string, mistakes *strings.Builder) {
	words, open := joinSelectors(words)
	if open != "" {
		mistakes.WriteString(place + "Unmatched parenthesis in selector definition. ")
		return
	}
	reported := false
	for _, word := range words {
		if mistakes.Len() > mistakesBytesMax {
			return
		}
		switch err := r.apply(cs, word, allChannels); {
		case errors.Is(err, errUnknown):
			fmt.Fprintf(mistakes, "%sError in applying operation '%s': %s. ", place, word, err)
		case err != nil && !reported:
			mistakes.WriteString(place + err.Error() + ". ")
			reported = true
		}
	}
}

// replace puts other users in force.
func (us *Users) replace(loaded map[string]*Rules) (lost bool) {
	us.mu.Lock()
	defer us.mu.Unlock()
	us.overlayShared(loaded)
	for name, u := range us.byName {
		if loaded[name] == nil {
			delete(us.byName, name)
			us.bury(u)
			lost = true
		}
	}
	for name, r := range loaded {
		u := us.byName[name]
		if u == nil {
			u = &User{name: name}
			us.byName[name] = u
		} else {
			lost = lost || !r.hearsLike(u.Rules())
		}
		us.publish(u, r)
	}
	return lost
}

// FileText returns the text of an ACL file with all users.
func (us *Users) FileText() []byte {
	var text []byte
	for _, u := range us.All() {
		text = append(append(text, u.Line()...), '\n')
	}
	return text
}

// ConfigLines returns the user lines of a configuration. Words with quotes or bytes that a reader of
// configurations would take for something else are quoted.
func (us *Users) ConfigLines() []string {
	var lines []string
	for _, u := range us.All() {
		words := append([]string{"user", u.name}, u.Rules().words()...)
		for i, word := range words {
			if word == "" || slices.ContainsFunc([]byte(word), needsQuotes) {
				words[i] = string(quote.Append(nil, word))
			}
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return lines
}

func needsQuotes(c byte) bool { return c < ' ' || c > '~' || c == '"' || c == '\'' }
