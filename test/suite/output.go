package main

import (
	"regexp"
	"strings"
)

// The lines of runtest's output that are read here. A result is a line
//
//	[ok]: NAME (MS ms)
//	[err]: NAME in FILE, with details on the lines that follow
//	[err]: text                 a failure outside any test
//	[skip]: NAME                excluded by name
//	[ignore]: NAME: CAUSE       excluded by tag
//	[ignore]: CAUSE             a whole block excluded by tag
//	[exception]: text           the test client died; the run ends
//	[TIMEOUT]: text             no progress; the run ends
//
// The line "The End" ends the run; a summary that repeats the failures follows. All other lines
// are output of the tests and are ignored.

// verdict is the result of a test.
type verdict uint8

const (
	passed verdict = iota
	failed
	skipped
)

// outcome is one verdict of a unit.
type outcome struct {
	verdict verdict
	name    string // test name; "" for a whole block, or for something outside of a test
	detail  string // for failures the suite's text; for skipped tests the suite's reason
	byTag   string // tag because of which the test was skipped, "" if there is none
}

// result is everything that is known of a unit after its run.
type result struct {
	unit     string
	outcomes []outcome
	ended    bool    // the suite reached its end
	exitErr  error   // runtest's exit status, nil for 0
	seconds  float64 // wall time of the run
	skips    []skipLine
	notes    []string // information for the reader: missing tools, output of a crashed server
}

// passed reports whether the unit passed (invariant 2 of the package).
func (r *result) passed() bool {
	return r.ended && r.exitErr == nil && r.count(failed) == 0
}

// count returns the number of outcomes with the verdict.
func (r *result) count(v verdict) int {
	n := 0
	for i := range r.outcomes {
		if r.outcomes[i].verdict == v {
			n++
		}
	}
	return n
}

var (
	verdictLine = regexp.MustCompile(`^\[([A-Za-z]+|\d+/\d+ done)\]: (.*)$`)
	elapsedTail = regexp.MustCompile(` \(\d+ ms\)$`)
	// The file name that ends the first line of a failure.
	fileTail = regexp.MustCompile(`^(.*) in tests/[^ ]+\.tcl$`)
	tagCause = regexp.MustCompile(`^(?:(.*): )?Tag: (.*) denied$`)
	// Reasons for which the suite itself skips a test.
	ownCause = regexp.MustCompile(`^(?:(.*): )?(large memory flag not provided|Not supported .*|TCL version .*|.* not available on this system|Other server path not provided|Tag: none .*)$`)
)

// outputParser collects the verdicts from runtest's output, line by line.
type outputParser struct {
	res  *result
	open bool // detail lines still belong to the last outcome
}

// line reads one line, without its line end. It returns true if the line shows that the run makes
// progress.
func (p *outputParser) line(s string) bool {
	if p.res.ended {
		return false
	}
	if strings.TrimSpace(s) == "The End" {
		p.res.ended, p.open = true, false
		return true
	}
	m := verdictLine.FindStringSubmatch(s)
	if m == nil {
		if p.open {
			o := &p.res.outcomes[len(p.res.outcomes)-1]
			o.detail += "\n" + s
		}
		return false
	}
	p.open = false
	status, text := m[1], m[2]
	switch status {
	case "ok":
		p.add(outcome{verdict: passed, name: elapsedTail.ReplaceAllString(text, "")})
	case "skip":
		p.add(outcome{verdict: skipped, name: text, detail: "by name"})
	case "ignore":
		p.add(ignored(text))
	case "err":
		o := outcome{verdict: failed, detail: text}
		if m := fileTail.FindStringSubmatch(text); m != nil {
			o.name, o.detail = m[1], ""
		}
		p.add(o)
		p.open = true
	case "exception", "TIMEOUT":
		p.add(outcome{verdict: failed, detail: status + ": " + text})
		p.open = true
	}
	return true
}

func (p *outputParser) add(o outcome) { p.res.outcomes = append(p.res.outcomes, o) }

// ignored reads the text of an [ignore] line.
func ignored(text string) outcome {
	if m := tagCause.FindStringSubmatch(text); m != nil {
		return outcome{verdict: skipped, name: m[1], detail: "tag " + m[2], byTag: m[2]}
	}
	if m := ownCause.FindStringSubmatch(text); m != nil {
		return outcome{verdict: skipped, name: m[1], detail: m[2]}
	}
	return outcome{verdict: skipped, name: text, detail: "by the suite"}
}

// reasonOf returns the reason for a skipped test: the one in the skip file, or the suite's own.
func (r *result) reasonOf(o *outcome) string {
	for i := range r.skips {
		s := &r.skips[i]
		if s.kind == skipTag && s.text == o.byTag || o.byTag == "" && o.name != "" && s.matchesName(o.name) {
			return s.reason
		}
	}
	return o.detail
}

// unused returns the skip lines that excluded nothing in this run.
func (r *result) unused() []skipLine {
	var out []skipLine
	for _, s := range r.skips {
		used := s.kind == skipCode || s.kind == skipText // missing code is an error before the unit runs
		for i := range r.outcomes {
			o := &r.outcomes[i]
			if o.verdict != skipped {
				continue
			}
			if s.kind == skipTag && s.text == o.byTag || s.kind != skipTag && s.matchesName(o.name) {
				used = true
				break
			}
		}
		if !used {
			out = append(out, s)
		}
	}
	return out
}

// needless returns the entries for test names that are not needed any more: all their tests have
// passed in a run without any skipping.
func (r *result) needless() []skipLine {
	var out []skipLine
	for _, s := range r.skips {
		seen, good := false, true
		for i := range r.outcomes {
			o := &r.outcomes[i]
			if s.kind != skipTag && s.matchesName(o.name) {
				seen, good = true, good && o.verdict == passed
			}
		}
		if seen && good {
			out = append(out, s)
		}
	}
	return out
}
