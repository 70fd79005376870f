// Package acked checks the promise that an acknowledged write takes effect exactly once, and in order.
//
// A test records what its writer was told, reads the data back, and has both compared:
//
//	the writer sends                      it is recorded in   and checked by
//	RPUSH of a new element                a History           CheckList
//	SADD of a new member, SET of a key    a History           CheckSet
//	INCR                                  a Counter           Acknowledge, Check
//
// The rules:
//
//	A1  An acknowledged write is present.                         Lost
//	A2  No write is present more than once.                       Doubled
//	A3  A list has its elements in the order of their writes.     OutOfOrder
//	A4  A refused write is absent.                                PresentButRefused
//	A5  Nothing else is present.                                  NeverSent
//
// A write whose outcome is unknown may be present or absent.
//
// The package knows nothing of servers and faults, and reports every violation. A test that permits some, such as the losses of
// asynchronous replication, removes them with Findings.Except or recognizes them with errors.Is.
//
// Only tests may import this package.
package acked

// Kind is the rule that was violated. It is an error, so that errors.Is finds it in the errors of this package.
type Kind string

// The violations of A1 to A5.
const (
	Lost              Kind = "lost"
	Doubled           Kind = "doubled"
	OutOfOrder        Kind = "out of order"
	PresentButRefused Kind = "present but refused"
	NeverSent         Kind = "present but never sent"
)

// Error returns the name of the violation.
func (k Kind) Error() string { return string(k) }
