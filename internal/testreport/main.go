// Package main turns the output of `go test -json` into the report of `make test`: a line for each package when it ends, the
// output of what failed, what the skipped tests need, and the counts.
// It exits with status 1 if anything failed, or if no test passed.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"
)

func main() {
	if !summarize(os.Stdin, os.Stdout) {
		os.Exit(1)
	}
}

// silenceMax is the time after which a package that is still running gets a line, too.
const silenceMax = 20 * time.Second

// needPattern matches the message with which internal/need skips a test.
var needPattern = regexp.MustCompile(`\bneeds .*`)

// event is a line of `go test -json`: see `go doc test2json`.
type event struct {
	Action  string
	Package string
	Test    string // "" for an event of the package
	Output  string
	Elapsed float64 // seconds
}

// report is the state of a run. Subtests are not counted.
type report struct {
	out   io.Writer
	start time.Time
	shown time.Time // time of the last line of progress

	// pending has the output of the tests that have not ended, by package and test.
	pending map[string]map[string][]byte

	packages, passed, skipped, failed int
	failures                          []string // packages and tests

	// needs counts the skipped tests by what they say that they need.
	needs map[string]int
}

// summarize writes the report on the events of in, and reports whether the run has passed.
func summarize(in io.Reader, out io.Writer) bool {
	r := &report{out: out, start: time.Now(), shown: time.Now(), pending: map[string]map[string][]byte{}, needs: map[string]int{}}
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil {
			r.add(e)
		} else {
			fmt.Fprintf(out, "%s", line)
		}
		if err != nil {
			break
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.pending)) { // the go command was killed
		r.endPackage(event{Action: "fail", Package: name})
	}

	for _, what := range slices.Sorted(maps.Keys(r.needs)) {
		fmt.Fprintf(out, "Skipped %d times: %s\n", r.needs[what], what)
	}
	for _, name := range r.failures {
		fmt.Fprintln(out, "FAILED:", name)
	}
	fmt.Fprintf(out, "%d tests passed, %d failed, %d skipped, in %d packages.\n", r.passed, r.failed, r.skipped, r.packages)
	return len(r.failures) == 0 && r.passed > 0
}

func (r *report) add(e event) {
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "start", "output":
		if r.pending[e.Package] == nil {
			r.pending[e.Package] = map[string][]byte{}
		}
		r.pending[e.Package][e.Test] = append(r.pending[e.Package][e.Test], e.Output...)
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.endPackage(e)
		} else {
			r.endTest(e)
		}
	}
}

func (r *report) endTest(e event) {
	if e.Action == "fail" {
		fmt.Fprintf(r.out, "%s", r.pending[e.Package][e.Test])
	}
	if e.Action == "skip" {
		if what := needPattern.Find(r.pending[e.Package][e.Test]); what != nil {
			r.needs[string(what)]++
		}
	}
	delete(r.pending[e.Package], e.Test)

	switch {
	case strings.Contains(e.Test, "/"):
	case e.Action == "pass":
		r.passed++
	case e.Action == "skip":
		r.skipped++
	default:
		r.failed++
		r.failures = append(r.failures, e.Package+" "+e.Test)
	}
	if time.Since(r.shown) > silenceMax {
		r.progress("...", e.Package, fmt.Sprintf("running; %d tests have passed so far", r.passed))
	}
}

func (r *report) endPackage(e event) {
	output := r.pending[e.Package]
	delete(r.pending, e.Package)
	if e.Action == "skip" { // no test files
		return
	}

	result := "ok"
	if e.Action == "fail" {
		result = "FAIL"
		r.failures = append(r.failures, e.Package)
		// The report of a panic or a timeout is in the output of a test that never ends.
		for _, test := range slices.Sorted(maps.Keys(output)) {
			fmt.Fprintf(r.out, "%s", output[test])
		}
	}
	took := fmt.Sprintf("%.1fs", e.Elapsed)
	if strings.Contains(string(output[""]), "\t(cached)") {
		took = "(cached)"
	}
	r.packages++
	r.progress(result, e.Package, took)
}

func (r *report) progress(result, name, detail string) {
	r.shown = time.Now()
	fmt.Fprintf(r.out, "%6s  %-4s  %-40s %s\n", r.shown.Sub(r.start).Round(time.Second), result, name, detail)
}
