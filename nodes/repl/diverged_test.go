package repl

import (
	"slices"
	"testing"
	"time"

	"kvorum/resp"
)

func commandText(words ...string) string { return string(resp.AppendCommandStrings(nil, words...)) }

// A piece of a stream can begin anywhere: in the middle of a command, and even in a value that
// looks like commands. Only whole commands are taken, each with its database.
func TestChangesOfPiece(t *testing.T) {
	set := func(key string) string { return commandText("SET", key, "v") }
	sel := func(db string) string { return commandText("SELECT", db) }
	disguised := commandText("SET", "k", set("x")+set("y"))
	for _, c := range []struct {
		name, piece string
		from        int
		want        string
		count       int
		skipped     int
	}{
		{name: "all in the last database", piece: set("a") + set("b"), want: sel("7") + set("a") + set("b"), count: 2},
		{name: "amid a command", piece: "ue\r\n" + set("a"), want: sel("7") + set("a"), count: 1},
		{name: "amid a value like commands", piece: disguised[len(disguised)-len(set("y"))-2:] + set("a"), want: sel("7") + set("a"), count: 1},
		{name: "from an offset", piece: sel("2") + set("a") + set("b"), from: len(sel("2") + set("a")), want: sel("2") + set("b"), count: 1},
		{name: "unknown database", piece: set("a") + sel("2") + set("b"), want: sel("2") + set("b"), count: 1, skipped: len(set("a"))},
		{name: "no changes", piece: commandText("PING") + "\n\n" + commandText("REPLCONF", "GETACK", "*")},
		{name: "empty lines", piece: set("a") + "\n\n\n" + set("b") + "\n", want: sel("7") + set("a") + set("b"), count: 2},
		{name: "nothing whole", piece: "vvvvvvvvv"},
	} {
		have := changesOf([]byte(c.piece), c.from, 7, func(int, [][]byte) bool { return true })
		text, count, skipped := have.text, have.count, have.skipped
		if string(text) != c.want || count != c.count || skipped != int64(c.skipped) {
			t.Errorf("%s: %d changes, %d bytes skipped\n%q instead of\n%q", c.name, count, skipped, text, c.want)
		}
	}
}

func TestRecentFilesAreThoseOfAWeek(t *testing.T) {
	names := []string{
		"diverged-20270101T000000.000-0a-1.rdb", "diverged-20270103T000000.000-0a-1-2.aof", "diverged-20270104T000000.000-0a-slot-1-ff.aof",
		"diverged-20270105T000000.000-0a-1.rdb.seen", "diverged-x.aof", "dump.rdb",
	}
	if have := recentOf(names, time.Date(2027, 1, 9, 0, 0, 0, 0, time.UTC)); !slices.Equal(have, []string{names[2], names[1]}) {
		t.Error(have)
	}
}
