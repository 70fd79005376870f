package command

import (
	"kvorum/base/ascii"
	"kvorum/base/num"
)

// ErrClusterSelect is the reply to SELECT of a node of a cluster that has only database 0.
const ErrClusterSelect = "-ERR SELECT is not allowed in cluster mode"

// DBArgs returns the HighestDB of a command whose arguments from first to last are numbers of databases.
func DBArgs(first, last int) func(args [][]byte) int64 {
	return func(args [][]byte) int64 {
		highest := int64(-1)
		for i := first; i <= last && i < len(args); i++ {
			if n, ok := num.ParseInt64(args[i]); ok {
				highest = max(highest, n)
			}
		}
		return highest
	}
}

// DBOption is the HighestDB of a command with the option DB behind two keys.
func DBOption(args [][]byte) int64 {
	highest, _ := dbOptions(args)
	return highest
}

// LastDBOption is the TargetDB of a command with the option DB behind two keys: the last option counts.
func LastDBOption(args [][]byte) int64 {
	_, last := dbOptions(args)
	return last
}

// dbOptions returns the highest and the last number of the options DB behind two keys, -1 if there are none.
func dbOptions(args [][]byte) (highest, last int64) {
	const firstOption = 3
	highest, last = -1, -1
	for i := firstOption; i+1 < len(args); i++ {
		if !ascii.EqualFold(args[i], "db") {
			continue
		}
		i++
		if n, ok := num.ParseInt64(args[i]); ok {
			highest, last = max(highest, n), n
		}
	}
	return highest, last
}

// Selects reports whether the row is that of SELECT. Its HighestDB is the database that the command selects.
func (s *Spec) Selects() bool { return s.HighestDB != nil && s.Name == "select" }
