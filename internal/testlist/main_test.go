package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

const imports = `import ("kvorum/internal/need"; "kvorum/test/peer")` + "\n"

func parseFiles(files map[string]string) (*module, error) {
	root := fstest.MapFS{}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return parse(root)
}

func TestStepsFollowFromWhatTestsDeclare(t *testing.T) {
	m, err := parseFiles(map[string]string{
		"small/a_test.go": "//kvorum:also race\n\npackage small\nfunc TestQuick() {}",
		"large/a_test.go": "package large\n" + imports + `
			var seeds = need.CountFlag()
			func (w *world) simulate() { seeds() }
			func TestQuickToo() { need.Program() }
			func TestLong() { need.Long() }
			func TestSeeds() { newWorld().simulate() }`,
		"up/a_test.go":         "package up\n" + imports + "func TestMain() { need.LongPackage() }; func TestUp() {}",
		"test/peer/peer.go":    "package peer\n" + imports + "func Main() { need.LongPackage() }; func UseValkey() { need.Valkey() }",
		"test/smoke/a_test.go": "package smoke\nfunc TestSmoke() {}",
		"test/sentineltest/a_test.go": "package ring\n" + imports + `
			func TestMain() { peer.Main() }
			func TestWithValkey() { start(peer.UseValkey) }
			//kvorum:also peers
			func TestFailover() { need.Long() }`,
		"test/kube/go.mod":         "module other",
		"test/kube/a_test.go":      "package kube",
		"small/testdata/a_test.go": "no Go",
	})
	if err != nil {
		t.Fatal(err)
	}

	for step, want := range map[string]string{
		"default":   "./large ./small ./test/smoke ./test/pgo",
		"unit":      "./large ./up ./small ./test/pgo",
		"system":    "./test/sentineltest ./test/smoke ./test/pgo",
		"unit-long": "-run=^(TestLong|TestSeeds|TestUp)$ ./large ./up ./test/pgo",
		"newer":     "-run=^(TestWithValkey)$ ./test/sentineltest ./test/pgo",
		"peers":     "-run=^(TestFailover)$ ./test/sentineltest ./test/pgo",
		"race":      "./small",
	} {
		if args, err := m.arguments(step); err != nil || strings.Join(args, " ") != want {
			t.Errorf("%s: %q, %v; want %q", step, args, err, want)
		}
	}
}

// Each of these would let tests drop out of a step without a word.
func TestMistakesAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"//kvorum:also rice\n\npackage a":                                      "the steps are",
		"package a\n//kvorum:also race\nfunc helper() {}":                      "neither above",
		"package a\nfunc TestA() {}":                                           "has no tests",
		"//kvorum:also race\n\npackage a\n//kvorum:also race\nfunc TestA() {}": "cannot choose single tests",
	} {
		m, err := parseFiles(map[string]string{"a/a_test.go": text})
		if err == nil {
			_, err = m.arguments("race")
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestEachStepOfThisModuleHasTests(t *testing.T) {
	m, err := parse(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range append([]string{"default", "unit", "system", "unit-long", "newer"}, alsoSteps...) {
		if _, err := m.arguments(step); err != nil {
			t.Error(err)
		}
	}
}
