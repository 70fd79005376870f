// Package library keeps the libraries of functions that FUNCTION LOAD has loaded: their names and
// their unchanged code. Package script compiles the code and runs it.
//
// A List is a value. Its methods never change it but return another list, so a snapshot of the data
// keeps the list of its moment without a copy, and any goroutine may read a list. The list of a
// server is extended or replaced only while no other command runs.
//
// I1: the names in a list are distinct. I2: every library has a valid name, taken from the first
// line of its code, so that a Redis server accepts the code when it receives it.
//
// The package knows nothing of files, replication or clients, and starts no goroutine.
package library

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"kvorum/base/ascii"
	"kvorum/base/quote"
)

// Library is a named piece of code that defines one or more functions.
type Library struct {
	Name string
	Code []byte // exactly as FUNCTION LOAD received it; never changed
}

// List holds the libraries of a server in the order in which they were first loaded.
type List []Library

// Error says why FUNCTION refuses a library, in the words of Redis.
type Error string

// Error implements error.
func (e Error) Error() string { return string(e) }

// Errors whose text does not contain the name of a library.
const (
	ErrNotFound   Error = "Library not found"
	errNoMetadata Error = "Missing library metadata"
	errMetadata   Error = "Invalid library metadata"
	errTwoNames   Error = "Invalid metadata value, name argument was given multiple times"
	errNoName     Error = "Library name was not given"
	errName       Error = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
)

const (
	firstLine = "#!"    // start of a library's first line; the name of the engine follows
	nameOf    = "name=" // stands before the library's name in the first line; upper or lower case
)

// Parse reads the name of a library from the first line of its code, "#!lua name=NAME". It copies
// the code. CheckEngine checks the name of the engine.
func Parse(code []byte) (Library, error) {
	if !bytes.HasPrefix(code, []byte(firstLine)) {
		return Library{}, errNoMetadata
	}
	line, _, ok := bytes.Cut(code, []byte{'\n'})
	words, balanced := quote.Words(string(line))
	if !ok || !balanced || bytes.IndexByte(line, 0) >= 0 {
		return Library{}, errMetadata
	}
	name, named := "", false
	for _, word := range words[1:] {
		if len(word) < len(nameOf) || !ascii.EqualFold(word[:len(nameOf)], nameOf) {
			return Library{}, Error("Invalid metadata value given: " + word)
		}
		if named {
			return Library{}, errTwoNames
		}
		name, named = word[len(nameOf):], true
	}
	switch {
	case !named:
		return Library{}, errNoName
	case !ValidName(name):
		return Library{}, errName
	}
	return Library{Name: name, Code: bytes.Clone(code)}, nil
}

// CheckEngine returns an error unless the first line of the library names the engine of this server.
func (l Library) CheckEngine() error {
	line, _, _ := bytes.Cut(l.Code, []byte{'\n'})
	engine, _, _ := strings.Cut(strings.TrimSuffix(string(line), "\r"), " ")
	if !ascii.EqualFold(engine, "#!lua") {
		return Error("Engine '" + strings.TrimPrefix(engine, firstLine) + "' not found")
	}
	return nil
}

// ValidName reports whether a library or a function can have a name.
func ValidName(name string) bool {
	for _, c := range []byte(name) {
		if c != '_' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			return false
		}
	}
	return name != ""
}

// index returns the position of a library in the list, or -1 if the list does not contain it.
func (l List) index(name string) int {
	return slices.IndexFunc(l, func(have Library) bool { return have.Name == name })
}

// Add returns the list with one more library. If the list has a library of that name, Add replaces
// it if replace is set, else returns an error.
func (l List) Add(lib Library, replace bool) (List, error) {
	at := l.index(lib.Name)
	if at < 0 {
		return l.extended(lib), nil
	}
	if !replace {
		return l, Error(fmt.Sprintf("Library '%s' already exists", lib.Name))
	}
	l = slices.Clone(l)
	l[at] = lib
	return l, nil
}

// extended returns the list with one more library at its end, in amortized constant time. It takes the free place behind
// the list, at which no reader of l looks, unless another list has taken it.
func (l List) extended(lib Library) List {
	if len(l) < cap(l) && l[:len(l)+1][len(l)].Name != "" {
		l = slices.Clip(l)
	}
	return append(l, lib)
}

// Begins reports in constant time whether l is head, or was made of head by adding libraries. It may be false for such a
// list, but is never true for another one.
func (l List) Begins(head List) bool {
	return len(head) == 0 || len(head) <= len(l) && &head[0] == &l[0]
}

// Join returns the list with all libraries of the list more added. If both lists have a library of
// one name, the library of more replaces the other one if replace is set; else Join returns an
// error.
func (l List) Join(more List, replace bool) (List, error) {
	joined := slices.Clone(l)
	for _, lib := range more {
		switch at := l.index(lib.Name); {
		case at < 0:
			joined = append(joined, lib)
		case replace:
			joined[at] = lib
		default:
			return l, Error(fmt.Sprintf("Library %s already exists", lib.Name))
		}
	}
	return joined, nil
}

// Delete returns the list without the named library. Error: ErrNotFound.
func (l List) Delete(name string) (List, error) {
	at := l.index(name)
	if at < 0 {
		return l, ErrNotFound
	}
	return slices.Delete(slices.Clone(l), at, at+1), nil
}
