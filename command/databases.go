package command

import (
	"kvorum/base/ascii"
	"kvorum/base/num"
)

// ErrClusterSelect is the reply to SELECT of a node of a cluster that has only database 0.
const ErrClusterSelect = "-ERR SELECT is not allowed in cluster mode"

// DBArgs finds the arguments that name databases. It returns the number of the next one after its previous result, or
// after 0 at first; 0 if there is none.
type DBArgs func(args [][]byte, previous int) int

// DBsAt returns the DBArgs of a command whose arguments from first to last are numbers of databases.
func DBsAt(first, last int) DBArgs {
	return func(args [][]byte, previous int) int {
		if i := max(previous+1, first); i <= last && i < len(args) {
			return i
		}
		return 0
	}
}

// DBOption is the DBArgs of a command with the option DB behind two keys.
func DBOption(args [][]byte, previous int) int {
	const firstOption = 3
	for i := max(previous+1, firstOption); i+1 < len(args); i++ {
		if ascii.EqualFold(args[i], "db") {
			return i + 1
		}
	}
	return 0
}

// Last returns the last number of a database that the arguments name, -1 if they name none.
func (next DBArgs) Last(args [][]byte) int64 {
	last := int64(-1)
	for i := next(args, 0); i != 0; i = next(args, i) {
		if n, ok := num.ParseInt64(args[i]); ok {
			last = n
		}
	}
	return last
}

func (next DBArgs) highest(args [][]byte) int64 {
	highest := int64(-1)
	for i := next(args, 0); i != 0; i = next(args, i) {
		if n, ok := num.ParseInt64(args[i]); ok {
			highest = max(highest, n)
		}
	}
	return highest
}

// Selects reports whether the row is that of SELECT. Its HighestDB is the database that the command selects.
func (s *Spec) Selects() bool { return s.HighestDB != nil && s.Name == "select" }
