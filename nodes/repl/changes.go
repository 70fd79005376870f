package repl

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"kvorum/resp"
)

// alignWork limits the search for the first whole command in a piece of the stream: it may read at
// most so many times the size of the piece.
const alignWork = 8

// changes holds those commands of a stream that change data, in a form that a client can send.
type changes struct {
	text  []byte // commands, with SELECT where the database changes
	count int    // number of commands without SELECT
	first int    // index in the piece at which the first of them begins
	// skipped is the size in bytes of commands that were left out because their database is unknown.
	skipped int64
}

// changesOf returns the changes in the last piece of a stream that lost accepts: it is called with
// the database and the words of a command. If from is more than 0, a command begins at this index, and
// only commands from there on count. last is the database that is selected at the end of the stream.
func changesOf(piece []byte, from, last int, lost func(db int, args [][]byte) bool) (c changes) {
	begin := firstCommand(piece)
	if begin < 0 || begin > from && from > 0 {
		begin = from
	}
	db, written := last, -1
	eachCommand(piece[begin:], func(_ int, _ []byte, args [][]byte) {
		if isSelect(args) {
			db = -1 // the commands in front of this SELECT belong to an unknown database
		}
	})
	eachCommand(piece[begin:], func(end int, raw []byte, args [][]byte) {
		switch {
		case isSelect(args):
			db, _ = strconv.Atoi(string(args[1])) // the master has executed the command, so the number is valid
		case begin+end <= from, slices.Contains(noChanges, strings.ToLower(string(args[0]))):
			// The command is in front of from, or changes no data.
		case db < 0:
			c.skipped += int64(len(raw))
		case lost(db, args):
			if c.count == 0 {
				c.first = begin + end - len(raw)
			}
			if written != db {
				c.text, written = appendSelect(c.text, db), db
			}
			c.text = append(c.text, raw...)
			c.count++
		}
	})
	return c
}

// eachCommand calls fn with each whole command at the start of b: with its end in b, its bytes, and its
// words, which are borrowed.
func eachCommand(b []byte, fn func(end int, raw []byte, args [][]byte)) {
	var parser resp.Parser
	var req resp.Request
	limits := resp.DefaultLimits()
	for at := 0; at < len(b); {
		n, ok, _, err := parser.Next(b[at:], &req, &limits)
		if err != nil || !ok || req.Inline {
			return
		}
		// The stream can have empty lines in the place of commands that the AOF did not have.
		raw := bytes.TrimLeft(b[at:at+n], "\n")
		at += n
		fn(at, raw, req.Args)
	}
}

func isSelect(args [][]byte) bool {
	return len(args) == 2 && strings.EqualFold(string(args[0]), "select")
}

// noChanges are the commands in a stream that change no data. The commands of a transaction are
// written one by one.
var noChanges = []string{"ping", "replconf", "publish", "spublish", "multi", "exec"}

func appendSelect(b []byte, db int) []byte {
	return resp.AppendCommandStrings(b, "SELECT", strconv.Itoa(db))
}

// firstCommand returns where the first whole command in the last piece of a stream begins, -1 if
// that cannot be found out. From there to the end there must be whole commands only. A value that
// looks like commands cannot be mistaken for them, because behind its end no command begins.
func firstCommand(piece []byte) int {
	work := 0
	for at := 0; at < len(piece) && work <= alignWork*len(piece); {
		if piece[at] == '*' {
			read := commandsFrom(piece[at:])
			if at+read == len(piece) {
				return at
			}
			work += read
		}
		next := bytes.Index(piece[at:], []byte("\n*"))
		if next < 0 {
			break
		}
		at += next + 1
	}
	return -1
}

// commandsFrom returns how many bytes at the start of b are whole commands, with only newlines
// between them.
func commandsFrom(b []byte) (size int) {
	var parser resp.Parser
	var req resp.Request
	limits := resp.DefaultLimits()
	for size < len(b) {
		n, ok, _, err := parser.Next(b[size:], &req, &limits)
		if !ok && err == nil && len(bytes.Trim(b[size:], "\n")) == 0 {
			return len(b)
		}
		if err != nil || !ok || req.Inline || bytes.TrimLeft(b[size:size+n], "\n")[0] != '*' {
			break
		}
		size += n
	}
	return size
}
