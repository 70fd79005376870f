package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// The skip file names the tests that are not run, and why.
//
//	# a comment
//	[unit/expire]                          the following lines are for this unit
//	Name of a test  # reason               skips the test with exactly this name
//	/^GETEX .* loadaof$/  # reason         skips tests whose names match the expression
//	tag:needs:repl  # reason               skips blocks and tests with this tag
//	code:$m FUNCTION load # reason         removes from the copy of the unit each command whose
//	                                       first line begins so, up to the closing brace
//	code:r eval X => r flushdb # reason    replaces such commands
//	text:info stats => info # reason       replaces this text wherever the unit has it
//	[*]                                    the following lines are for every unit
//
// The reason follows the last " # " of the line, because a test's name may contain a '#'. There
// must be a reason. The sections, except [*], are also the list of the units that run by default,
// so a section may be empty.

// everyUnit is the name of the section for all units.
const everyUnit = "*"

// Beginnings of lines that skip a tag, that remove code from a unit, and that replace text in it.
const (
	tagPrefix  = "tag:"
	codePrefix = "code:"
	textPrefix = "text:"
)

// skipKind says what a line of the skip file is compared with.
type skipKind uint8

const (
	skipName   skipKind = iota // a test's whole name
	skipRegexp                 // a test's name, by expression
	skipTag                    // a tag of a test or of a block
	skipCode                   // the beginning of a line of the unit
	skipText                   // any text of the unit
)

// skipLine is one line of the skip file.
type skipLine struct {
	unit   string // section, or everyUnit
	kind   skipKind
	text   string         // name, expression without slashes, tag or code
	with   string         // for skipCode and skipText: the replacement, or ""
	re     *regexp.Regexp // for skipRegexp
	reason string
	line   int // line number from 1, for messages
}

// skipList is a parsed skip file.
type skipList struct {
	units []string // sections in the order of the file, without everyUnit
	lines []skipLine
}

// of returns the lines that apply to a unit, in the order of the file.
func (l *skipList) of(unit string) []skipLine {
	var out []skipLine
	for _, s := range l.lines {
		if s.unit == unit || s.unit == everyUnit {
			out = append(out, s)
		}
	}
	return out
}

// readSkipFile reads and checks the skip file at path.
func readSkipFile(path string) (*skipList, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("skip file: %w", err)
	}
	l, err := parseSkips(string(b))
	if err != nil {
		return nil, fmt.Errorf("skip file %s: %w", path, err)
	}
	return l, nil
}

// parseSkips reads the text of a skip file.
func parseSkips(text string) (*skipList, error) {
	l := &skipList{}
	unit := ""
	sc := bufio.NewScanner(strings.NewReader(text))
	for n := 1; sc.Scan(); n++ {
		s := strings.TrimSpace(sc.Text())
		if s == "" || strings.HasPrefix(s, "#") {
			continue
		}
		if strings.HasPrefix(s, "[") && strings.HasSuffix(s, "]") {
			unit = s[1 : len(s)-1]
			if unit != everyUnit {
				if slices.Contains(l.units, unit) {
					return nil, fmt.Errorf("line %d: section %s appears twice", n, unit)
				}
				l.units = append(l.units, unit)
			}
			continue
		}
		if unit == "" {
			return nil, fmt.Errorf("line %d: no section before %q", n, s)
		}
		line, err := parseSkipLine(s)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		line.unit, line.line = unit, n
		l.lines = append(l.lines, line)
	}
	return l, sc.Err()
}

// parseSkipLine reads one entry; the caller adds unit and line number.
func parseSkipLine(s string) (skipLine, error) {
	i := strings.LastIndex(s, " # ")
	if i < 0 {
		return skipLine{}, fmt.Errorf("%q has no \" # reason\"", s)
	}
	l := skipLine{text: strings.TrimSpace(s[:i]), reason: strings.TrimSpace(s[i+3:])}
	switch {
	case l.text == "" || l.reason == "":
		return l, fmt.Errorf("%q lacks a name or a reason", s)
	case strings.HasPrefix(l.text, tagPrefix):
		l.kind, l.text = skipTag, strings.TrimPrefix(l.text, tagPrefix)
		if strings.ContainsAny(l.text, " \t") {
			return l, fmt.Errorf("%q is not a tag", l.text)
		}
	case strings.HasPrefix(l.text, codePrefix):
		l.kind, l.text = skipCode, strings.TrimSpace(strings.TrimPrefix(l.text, codePrefix))
		l.text, l.with, _ = strings.Cut(l.text, " => ")
		if l.text == "" {
			return l, errors.New("no code to take out")
		}
	case strings.HasPrefix(l.text, textPrefix):
		l.kind = skipText
		l.text, l.with, _ = strings.Cut(strings.TrimPrefix(l.text, textPrefix), " => ")
		if l.text == "" || l.with == "" {
			return l, errors.New("no text to replace, or none to replace it with")
		}
	case len(l.text) > 2 && l.text[0] == '/' && strings.HasSuffix(l.text, "/"):
		l.kind, l.text = skipRegexp, l.text[1:len(l.text)-1]
		re, err := regexp.Compile(l.text)
		if err != nil {
			return l, err
		}
		l.re = re
	case l.text[0] == '/':
		return l, errors.New("an expression ends with a slash")
	}
	return l, nil
}

// matchesName reports whether the line skips the test called name.
func (s *skipLine) matchesName(name string) bool {
	switch s.kind {
	case skipName:
		return s.text == name
	case skipRegexp:
		return s.re.MatchString(name)
	default:
		return false
	}
}

// suiteArgs returns the options of runtest for the lines of one unit, and the text of the file
// for the option --skipfile ("" if there is none). In this file an expression begins with a slash
// and has none at its end.
func suiteArgs(lines []skipLine, skipFilePath string) (args []string, file string) {
	var names, tags []string
	for _, s := range lines {
		switch s.kind {
		case skipName:
			names = append(names, s.text)
		case skipRegexp:
			names = append(names, "/"+s.text)
		case skipTag:
			tags = append(tags, "-"+s.text)
		}
	}
	if len(names) > 0 {
		args = append(args, "--skipfile", skipFilePath)
		file = strings.Join(names, "\n") + "\n"
	}
	if len(tags) > 0 {
		args = append(args, "--tags", strings.Join(tags, " "))
	}
	return args, file
}
