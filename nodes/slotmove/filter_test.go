package slotmove

import (
	"testing"

	"kvorum/base/slot"
	"kvorum/command"
	"kvorum/command/all"
	"kvorum/resp"
)

// Exactly the commands about keys of the wanted slots pass the filter, however the stream of all changes is cut into
// parts.
func TestFilterPassesChangesOfSlots(t *testing.T) {
	table, err := command.NewTable(all.Families()...)
	if err != nil {
		t.Fatal(err)
	}
	var stream, want []byte
	add := func(wanted bool, words ...string) {
		b := resp.AppendCommandStrings(nil, words...)
		stream = append(stream, b...)
		if wanted {
			want = append(want, b...)
		}
	}
	add(false, "SELECT", "0")
	add(true, "SET", "{a}1", "v")
	add(false, "SET", "{b}1", "v")
	add(false, "MULTI")
	add(true, "HSET", "{a}2", "f", "v")
	add(true, "XGROUP", "CREATE", "{a}3", "g", "$")
	add(false, "EXEC")
	add(false, "PUBLISH", "{a}", "text")
	add(false, "DEL", "{b}1", "{b}2")
	add(true, "DEL", "{a}1", "{a}2")
	add(false, "SELECT", "2") // the target hears of a database only before a command for it
	add(false, "SET", "{b}1", "v")
	add(true, "SELECT", "3")
	add(true, "MOVE", "{a}1", "2")
	add(false, "SELECT", "3")
	add(true, "SET", "{a}1", "v")
	add(true, "SELECT", "0")
	add(true, "SET", "{a}1", "v")
	var slots slot.Set
	slots.Add(slot.Of([]byte("a")))
	for size := 1; size <= len(stream); size++ {
		f := filter{table: table}
		var got []byte
		for rest := stream; len(rest) > 0; rest = rest[min(size, len(rest)):] {
			if got, err = f.append(got, rest[:min(size, len(rest))], &slots); err != nil {
				t.Fatal(err)
			}
		}
		if string(got) != string(want) {
			t.Fatalf("in parts of %d bytes: have %q, want %q", size, got, want)
		}
	}
	for _, c := range []struct {
		want  error
		words []string
	}{{errFlushed, []string{"FLUSHALL"}}, {errMixed, []string{"DEL", "{a}1", "{b}1"}}} {
		f := filter{table: table}
		if _, err := f.append(nil, resp.AppendCommandStrings(nil, c.words...), &slots); err != c.want {
			t.Errorf("%q: %v, want %v", c.words, err, c.want)
		}
	}
}
