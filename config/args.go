package config

import (
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/quote"
)

// A CommandLine is what the words behind the program's name say about the
// configuration.
type CommandLine struct {
	File    string // path of the configuration file, or ""
	Stdin   bool   // "-": read more from standard input
	Options string // the options as lines of a configuration file
}

// ParseArgs reads the words behind the program's name. The first one is the
// file unless it begins with "-"; "-" as the first or last word stands for
// standard input; "--name value..." are options. Words such as --version that
// do not configure are the caller's: it looks for them before. Nothing is
// refused here: a mistake shows when the lines are loaded.
// Source: redis-server 7.0 and 7.2, including "--save" without a value, which
// means --save "".
func ParseArgs(args []string) CommandLine {
	var cl CommandLine
	if len(args) == 0 {
		return cl
	}
	first := 0
	if !strings.HasPrefix(args[0], "-") {
		cl.File = args[0]
		first = 1
	}
	var b []byte
	hasValue := true // the option before has at least one value
	for i := first; i < len(args); i++ {
		arg, last := args[i], i == len(args)-1
		if arg == "-" && (i == 0 || last) {
			cl.Stdin = true
			continue
		}
		if !hasValue || !strings.HasPrefix(arg, "--") {
			b = append(quote.Append(b, arg), ' ')
			hasValue = true
			continue
		}
		if len(b) > 0 {
			b = append(b, '\n')
		}
		b = append(append(b, arg[2:]...), ' ')
		if words, ok := quote.Words(arg); !ok || len(words) != 1 {
			continue // name and value in one word: "--port 6380"
		}
		// A name alone takes the next word, even one that begins with "--".
		// The exceptions are names that scripts have always written without
		// a value.
		alone := last || strings.HasPrefix(args[i+1], "--")
		switch {
		case alone && ascii.EqualFold(arg, "--save"):
			b = append(b, '"', '"')
		case alone && ascii.EqualFold(arg, "--sentinel"):
		default:
			hasValue = false
		}
	}
	cl.Options = string(b)
	return cl
}

// Text puts a configuration together: the file, then standard input, then the
// options, so that later ones win. file and stdin are as they were read, in any
// form that Decode knows, and may be nil.
func (cl CommandLine) Text(file, stdin []byte) []byte {
	text := appendLines(nil, Decode(file))
	text = appendLines(text, Decode(stdin))
	return append(append(text, '\n'), cl.Options...)
}

// appendLines appends text to dst; it begins a line of its own.
func appendLines(dst, text []byte) []byte {
	if len(dst) > 0 && len(text) > 0 && dst[len(dst)-1] != '\n' {
		dst = append(dst, '\n')
	}
	return append(dst, text...)
}

// SplitAssignments turns each --name=value into two words, unless it is itself the value of the word before it.
//
// COMPAT: config-equals: Redis takes such a word for an unknown directive.
func SplitAssignments(args []string) (words []string) {
	isValue := false
	for _, arg := range args {
		name, value, assigned := strings.Cut(arg, "=")
		isName := !isValue && strings.HasPrefix(name, "--") && !strings.ContainsAny(name, " \t\n")
		if isName && assigned {
			words = append(words, name, value)
		} else {
			words = append(words, arg)
		}
		mayStandAlone := ascii.EqualFold(name, "--save") || ascii.EqualFold(name, "--sentinel")
		isValue = isName && !assigned && !mayStandAlone
	}
	return words
}
