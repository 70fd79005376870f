package backup

import (
	"bytes"
	"errors"
	"math"
	"sync"

	"kvorum/command"
	"kvorum/command/all"
	"kvorum/resp"
)

// splitter finds the commands in the pieces of a replication stream.
type splitter struct {
	parser  resp.Parser
	request resp.Request
}

var streamLimits = resp.Limits{MaxBulk: math.MaxInt32, MaxMultibulk: math.MaxInt32, MaxInline: 64 << 10}

// next returns the size of the next command, with the empty lines in front of it, and its words. There are none if in ends before the
// command does; the next call gets in[size:] with more bytes.
func (s *splitter) next(in []byte) (size int, args [][]byte, err error) {
	size, ok, _, bad := s.parser.Next(in, &s.request, &streamLimits)
	switch {
	case bad != nil:
		return 0, nil, bad
	case !ok:
		return size, nil, nil
	case s.request.Inline:
		return 0, nil, errors.New("the replication stream has bytes that are no command")
	}
	return size, s.request.Args, nil
}

func is(word []byte, name string) bool {
	return len(word) == len(name) && bytes.EqualFold(word, []byte(name))
}

// changesNoData reports whether a command of a stream is a message, or one between servers. An AOF has no such commands.
func changesNoData(args [][]byte) bool {
	name := args[0]
	return is(name, "ping") || is(name, "replconf") || is(name, "publish") || is(name, "spublish") ||
		is(name, "cluster") && !(len(args) > 1 && is(args[1], "flushslot"))
}

var commandTable = sync.OnceValue(func() *command.Table {
	t, _ := command.NewTable(all.Families()...) // the server has the same rows
	return t
})

// isKnown reports whether a restore can execute a command.
func isKnown(args [][]byte) bool {
	t := commandTable()
	return t.Lookup(args[0]) != nil || t.FromServers(args) != nil
}
