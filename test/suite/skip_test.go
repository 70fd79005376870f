package main

import (
	"slices"
	"strings"
	"testing"
)

// Each kind of line is read as skip.go describes it. A line that is taken for another kind would
// skip nothing or everything.
func TestSkipFileSyntax(t *testing.T) {
	l, err := parseSkips(`
# comment
[unit/a]
Plain name # why
Name (issue #12), with # in it  # the last mark counts
/^A.*b$/   # an expression
tag:needs:x # a tag
[unit/b]
[*]
Everywhere # for all
`)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"unit/a", "unit/b"}; !slices.Equal(l.units, want) {
		t.Errorf("units %q, want %q", l.units, want)
	}
	var got []string
	for _, s := range l.of("unit/a") {
		got = append(got, string('0'+rune(s.kind))+"|"+s.text+"|"+s.reason)
	}
	want := []string{
		"0|Plain name|why",
		"0|Name (issue #12), with # in it|the last mark counts",
		"1|^A.*b$|an expression",
		"2|needs:x|a tag",
		"0|Everywhere|for all",
	}
	if !slices.Equal(got, want) {
		t.Errorf("lines of unit/a:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if n := len(l.of("unit/b")); n != 1 {
		t.Errorf("unit/b has %d lines, want the one of [*]", n)
	}
}

// A line without a reason or with an unclear target is an error and not ignored.
func TestSkipFileRefusesUnclearLines(t *testing.T) {
	for _, text := range []string{
		"Name # no section",
		"[u]\nName without reason",
		"[u]\nName # ",
		"[u]\n/open # no closing slash",
		"[u]\n/(/ # no expression",
		"[u]\ntag:a b # two words",
		"[u]\n[u]",
		"[u]\ntext:a # no replacement",
		"[integration/u]\ncode: # nothing",
	} {
		if _, err := parseSkips(text); err == nil {
			t.Errorf("accepted: %q", text)
		}
	}
}

// The options and the skip file of the suite say what the lines say.
func TestSuiteArgs(t *testing.T) {
	l, err := parseSkips("[u]\nA name # x\n/^re$/ # x\ntag:t1 # x\ntag:t2 # x\n")
	if err != nil {
		t.Fatal(err)
	}
	args, file := suiteArgs(l.lines, "F")
	if want := []string{"--skipfile", "F", "--tags", "-t1 -t2"}; !slices.Equal(args, want) {
		t.Errorf("args %q, want %q", args, want)
	}
	if want := "A name\n/^re$\n"; file != want {
		t.Errorf("file %q, want %q", file, want)
	}
	if args, file := suiteArgs(nil, "F"); len(args) != 0 || file != "" {
		t.Errorf("no lines gave %q and %q", args, file)
	}
}

// The skip file of this repository can be read.
func TestOwnSkipFileIsValid(t *testing.T) {
	l, err := readSkipFile("skip.txt")
	if err != nil {
		t.Fatal(err)
	}
	if len(l.units) == 0 {
		t.Error("no units")
	}
}

// Commands are removed up to their closing brace, or replaced. A line that removes nothing is an
// error.
func TestWithoutCode(t *testing.T) {
	l, err := parseSkips("[integration/u]\ncode:r function load # x\ncode:r eval {x} => r x # x\n")
	if err != nil {
		t.Fatal(err)
	}
	const text = "start {\n  r function load {#!lua\n    f({1}, {\n    })\n  }\n  r eval {x} 0\n  r y\n}"
	got, err := withoutCode(text, l.lines)
	if want := "start {\nr x\n  r y\n}"; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
	for _, text := range []string{"r eval {x}", "r function load {\nr eval {x}"} {
		if got, err := withoutCode(text, l.lines); err == nil {
			t.Errorf("%q became %q", text, got)
		}
	}
}

// A text is replaced wherever it stands. A line that replaces nothing is an error.
func TestTextIsReplaced(t *testing.T) {
	l, err := parseSkips("[u]\ntext:info stats => info # x\n")
	if err != nil {
		t.Fatal(err)
	}
	got, err := withoutCode("a [r info stats]\nr info stats", l.lines)
	if want := "a [r info]\nr info"; err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
	if got, err := withoutCode("r info", l.lines); err == nil {
		t.Errorf("no error, and %q", got)
	}
}
