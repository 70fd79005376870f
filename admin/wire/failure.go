package wire

import "fmt"

// Failure is an operation's own verdict that it cannot go on, in sentences for the operator, as opposed to an error of a connection or
// a file. How it is marked is up to the front end.
type Failure struct{ error }

// Failf is fmt.Errorf for a Failure.
func Failf(format string, args ...any) error { return &Failure{fmt.Errorf(format, args...)} }

// Unwrap returns the error that has the causes.
func (f *Failure) Unwrap() error { return f.error }
