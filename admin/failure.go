package admin

import (
	"errors"
	"strings"
)

// Failure is the error of Run.
type Failure struct {
	// Reason is one line without the marks of the console.
	Reason string
	// Repairable says that the dry run of Fix has failed only because it has found something to repair.
	Repairable bool

	cause error
}

// Error returns the text of the cause.
func (f *Failure) Error() string { return f.cause.Error() }

// Unwrap returns the cause.
func (f *Failure) Unwrap() error { return f.cause }

// failure describes the error with which an operation has ended.
func (s *session) failure(err error) *Failure {
	foundProblems := errors.Is(err, errFailed) && len(s.problems) > 0
	text := err.Error()
	if foundProblems {
		text = strings.Join(s.problems, "\n")
	}

	var words []string
	for line := range strings.Lines(text) {
		for _, mark := range []string{"*** ", errorMark, "[WARNING] "} {
			line = strings.TrimPrefix(line, mark)
		}
		words = append(words, strings.Fields(line)...)
	}
	return &Failure{Reason: strings.Join(words, " "), Repairable: foundProblems && s.repair && s.DryRun, cause: err}
}
