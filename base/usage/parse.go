package usage

import (
	"slices"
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

// Flag returns the effect of an option without a value.
func Flag[T any](set func(settings *T)) func(*T, string) error {
	return func(settings *T, _ string) error {
		set(settings)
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
		s := byName[name]
		switch {
		case s == nil:
			return args, BadOption(args[0])
		case assigned == (s.Value != ""): // a flag, or --name=value
			args = args[1:]
		case assigned || len(args) < 2:
			return args, BadOption(args[0])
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

// TakeAll is Take for options that may stand anywhere. It returns the other words.
func TakeAll[T any](settings *T, groups []Group[T], args []string) (words []string, err error) {
	for {
		args, err = Take(settings, groups, args)
		if err != nil || len(args) == 0 {
			return words, err
		}
		words, args = append(words, args[0]), args[1:]
	}
}
