package upgrade

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kvorum/test/peer"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readText(t testing.TB, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

// samples returns the path of a file or directory in each release that has it.
func samples(t *testing.T, name string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", "*", name))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no release in testdata has %s: %v", name, err)
	}
	return paths
}

// eachSample runs a subtest, named after the release, for each path of samples.
func eachSample(t *testing.T, name string, test func(t *testing.T, path string)) {
	t.Helper()
	for _, path := range samples(t, name) {
		t.Run(strings.Split(filepath.ToSlash(path), "/")[1], func(t *testing.T) { test(t, path) })
	}
}

// reservePorts reserves a port for each port of a sample, and returns them with a replacer for the text of the sample.
func reservePorts(t *testing.T, recorded ...string) (reserved []string, replacer *strings.Replacer) {
	var pairs []string
	for _, old := range recorded {
		port := strconv.Itoa(peer.ReservePort(t))
		reserved = append(reserved, port)
		for _, before := range []string{":", "@", " ", "-"} { // the digits may also be part of an ID or a time
			pairs = append(pairs, before+old, before+port)
		}
	}
	return reserved, strings.NewReplacer(pairs...)
}
