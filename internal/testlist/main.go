// Package main prints the arguments of `go test` for one step of the Makefile, from what the tests themselves declare. It runs in the
// module's root:
//
//	go test $(go run ./internal/testlist STEP)
//
// These steps follow from the functions of internal/need that a test reaches, directly or through helpers:
//
//	default    the packages of `make test`: all but those of need.LongPackage
//	unit       all packages outside test/ and bench/
//	system     all packages in test/ and bench/
//	unit-long  the tests of unit that are skipped or smaller without KVORUM_LONG=1
//	newer      the tests that need Valkey 9 or Redis 8.8
//
// The others repeat tests with another build or another reference server. A test asks for that with a line in its doc comment, and a
// package with such a line above the package clause of one of its test files:
//
//	//kvorum:also race memdebug
//
// The word is race, memdebug or portable for these builds; peers to run with each newer server in `make newer`, and peers-long to do so
// in `make newer-all`.
//
// The packages with the most test code come first: they tend to take longest, and the others run beside them.
package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
)

const needDir = "internal/need"

// alsoSteps are the words of a line //kvorum:also.
var alsoSteps = []string{"race", "memdebug", "portable", "peers", "peers-long"}

// sharedBuild is added to each list with a profile, so that all steps share their compiled packages.
const sharedBuild = "./test/pgo"

func main() {
	if len(os.Args) != 2 {
		fail(fmt.Errorf("usage: go run ./internal/testlist STEP"))
	}
	m, err := parse(os.DirFS("."))
	if err != nil {
		fail(err)
	}
	args, err := m.arguments(os.Args[1])
	if err != nil {
		fail(err)
	}
	fmt.Println(strings.Join(args, " "))
}

// fail prints no package, so the go test that gets the output fails, too.
func fail(err error) {
	fmt.Fprintln(os.Stderr, "testlist:", err)
	os.Exit(1)
}

func (p *testPackage) isSystem() bool {
	top, _, _ := strings.Cut(p.dir, "/")
	return top == "test" || top == "bench"
}

// choose returns what a step runs of a package: all of it, or some tests.
func (m *module) choose(step string, p *testPackage) (whole bool, tests []string) {
	isLong := m.reaches(symbol{p.dir, "TestMain"}, "LongPackage")
	reaching := func(needs ...string) []string {
		return slices.DeleteFunc(slices.Clone(p.tests), func(test string) bool { return !m.reaches(symbol{p.dir, test}, needs...) })
	}

	switch step {
	case "default":
		return !isLong, nil
	case "unit":
		return !p.isSystem(), nil
	case "system":
		return p.isSystem(), nil
	case "unit-long":
		if p.isSystem() {
			return false, nil
		}
		if isLong {
			return false, p.tests
		}
		return false, reaching("Long", "CountFlag")
	case "newer":
		return false, reaching("Valkey", "Redis8")
	}
	return p.alsoWhole[step], p.alsoTests[step]
}

// arguments returns the packages of a step, after -run if the step consists of single tests.
func (m *module) arguments(step string) ([]string, error) {
	packages := slices.Clone(m.packages)
	slices.SortStableFunc(packages, func(a, b *testPackage) int { return cmp.Compare(b.testBytes, a.testBytes) })

	var args, names []string
	hasWhole := false
	for _, p := range packages {
		whole, tests := m.choose(step, p)
		if whole || len(tests) > 0 {
			args = append(args, "./"+p.dir)
		}
		hasWhole = hasWhole || whole
		names = append(names, tests...)
	}

	switch {
	case len(args) == 0:
		return nil, fmt.Errorf("the step %s has no tests: see go doc ./internal/testlist", step)
	case hasWhole && len(names) > 0:
		return nil, fmt.Errorf("the step %s has whole packages, and cannot choose single tests such as %s", step, names[0])
	case len(names) > 0:
		args = slices.Insert(args, 0, "-run=^("+strings.Join(names, "|")+")$")
	}
	if step == "race" || step == "memdebug" { // their packages differ from all others anyway
		return args, nil
	}
	return append(args, sharedBuild), nil
}
