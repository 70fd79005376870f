package usage

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Setting is an option together with its effect on the settings T of a program.
type Setting[T any] struct {
	Option
	Set func(settings *T, value string) error
}

// Group is a part of the options of a program.
type Group[T any] struct {
	Title string // "" hides the options from Describe
	Rows  []Setting[T]
}

// Describe returns a page that has the options of all groups, too.
func Describe[T any](p Page, groups []Group[T]) *Page {
	p.Sections = slices.Clone(p.Sections)
	for _, g := range groups {
		if g.Title == "" {
			continue
		}
		s := Section{Title: g.Title}
		for i := range g.Rows {
			s.Options = append(s.Options, g.Rows[i].Option)
		}
		p.Sections = append(p.Sections, s)
	}
	return &p
}

// Row returns a common option with one name.
func Row[T any](name, value, help string, set func(settings *T, value string) error) Setting[T] {
	return Setting[T]{Option{Names: []string{name}, Value: value, Help: help, Common: true, File: value == "FILE" || value == "DIR"}, set}
}

// Flag returns the effect of an option without a value.
func Flag[T any](set func(settings *T)) func(*T, string) error {
	return func(settings *T, _ string) error {
		set(settings)
		return nil
	}
}

// NotEmpty returns an effect that refuses an empty value, so that an unset shell variable does not select all keys, say.
func NotEmpty[T any](set func(settings *T, value string) error) func(*T, string) error {
	return func(settings *T, value string) error {
		if value == "" {
			return &BadValue{Problem: "the value is empty"}
		}
		return set(settings, value)
	}
}

// Switch returns the effect of an option of TakeFlags that is on or off.
func Switch[T any](field func(settings *T) *bool) func(*T, string) error {
	return func(settings *T, value string) (err error) {
		if *field(settings), err = strconv.ParseBool(value); err != nil {
			return &BadValue{Problem: "'" + value + "' is neither true nor false"}
		}
		return nil
	}
}

// Shown is the error of an option by which a program prints something about itself, and does nothing else:
// --help or --version.
type Shown string

// Error implements error.
func (s Shown) Error() string { return string(s) }

// About returns the options whose error is Shown.
func About[T any]() []Setting[T] {
	show := func(what Shown) func(*T, string) error { return func(*T, string) error { return what } }
	return []Setting[T]{
		{Option: Option{Names: []string{"--version", "-v"}, Help: "print the version"}, Set: show("--version")},
		{Option: Option{Names: []string{"--help"}, Help: "print a short help"}, Set: show("--help")},
	}
}

// Help returns a group that Describe hides, with --help and -h. Their error is Shown.
func Help[T any]() Group[T] {
	return Group[T]{Rows: []Setting[T]{{Option: Option{Names: []string{"--help", "-h"}}, Set: func(*T, string) error { return Shown("--help") }}}}
}

// BadOption is an option that does not exist, or whose value is missing.
type BadOption string

// Error names the option in the words of redis-cli.
func (b BadOption) Error() string {
	return "Unrecognized option or bad number of args for: '" + string(b) + "'"
}

// BadValue says that the value of an option is not what it should be.
type BadValue struct{ Option, Problem string }

// Error names the option and the problem.
func (b *BadValue) Error() string { return b.Option + ": " + b.Problem }

// CutAssignment divides a word of the form --name=value. Any other word is returned as the name.
func CutAssignment(word string) (name, value string, found bool) {
	if !strings.HasPrefix(word, "--") {
		return word, "", false
	}
	return strings.Cut(word, "=")
}

// Take applies the options that args begin with and returns the rest, which begins with the first
// word that is no option. Errors: BadOption, *BadValue, and those of Set.
func Take[T any](settings *T, groups []Group[T], args []string) (rest []string, err error) {
	return take(settings, groups, args, false)
}

// TakeAll is Take for options that may stand anywhere. It returns the other words.
func TakeAll[T any](settings *T, groups []Group[T], args []string) (words []string, err error) {
	return takeAll(settings, groups, args, false)
}

// TakeFlags is TakeAll with the spellings of Go's package flag: one dash or two before any name, -name=value, and --switch=false.
// Neither - nor the word after -- is an option. A switch without a value gets "true".
func TakeFlags[T any](settings *T, groups []Group[T], args []string) (words []string, err error) {
	return takeAll(settings, groups, args, true)
}

func take[T any](settings *T, groups []Group[T], args []string, likeGo bool) (rest []string, err error) {
	byName := map[string]*Setting[T]{}
	for _, g := range groups {
		for i := range g.Rows {
			for _, name := range g.Rows[i].Names {
				byName[name] = &g.Rows[i]
			}
		}
	}
	for len(args) > 0 && strings.HasPrefix(args[0], "-") {
		name, value, assigned := CutAssignment(args[0])
		s, bad := byName[name], BadOption(args[0])
		if likeGo {
			name, value, assigned = strings.Cut(args[0], "=")
			s, bad = cmp.Or(byName[name], byName["-"+name], byName[name[1:]]), BadOption(name)
		}
		switch {
		case likeGo && (args[0] == "-" || args[0] == "--"):
			return args, nil
		case s == nil:
			return args, bad
		case likeGo && s.Value == "" && !assigned:
			value, args = "true", args[1:]
		case assigned == (s.Value != "") || likeGo && assigned: // a flag, or --name=value
			args = args[1:]
		case assigned || len(args) < 2:
			return args, bad
		default:
			value, args = args[1], args[2:]
		}
		err := s.Set(settings, value)
		if bad, ok := err.(*BadValue); ok {
			bad.Option = name
		}
		if err != nil {
			return args, err
		}
	}
	return args, nil
}

func takeAll[T any](settings *T, groups []Group[T], args []string, likeGo bool) (words []string, err error) {
	for {
		args, err = take(settings, groups, args, likeGo)
		if len(args) > 0 && args[0] == "--" {
			args = args[1:]
		}
		if err != nil || len(args) == 0 {
			return words, err
		}
		words, args = append(words, args[0]), args[1:]
	}
}
