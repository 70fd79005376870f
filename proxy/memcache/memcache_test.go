package memcache

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// readAll gives a parser the input in pieces of a size, and returns what becomes of each request.
func readAll(t *testing.T, in []byte, piece int) (events []string) {
	var p Parser
	var r Request
	for have := 0; ; {
		size, need, refusal := p.Next(in[:have], &r)
		switch {
		case refusal != nil && refusal.Ends:
			return append(events, refusal.Reply+"(ends)")
		case refusal != nil:
			events = append(events, refusal.Reply)
		case size > 0:
			events = append(events, fmt.Sprintf("%s%s%s", r.Bytes, r.Rest, r.Keys))
			checkForServer(t, r)
		case have == len(in) || need > len(in):
			return events
		default:
			have = min(max(have+piece, need), len(in))
		}
		in, have = in[size:], have-size
	}
}

// checkForServer fails the test unless a server gets exactly one request with the same keys, which asks for a reply.
func checkForServer(t *testing.T, r Request) {
	sent := append(bytes.Clone(r.Bytes), r.Rest...)
	var again Request
	size, _, refusal := new(Parser).Next(sent, &again)
	if refusal != nil || size != len(sent) || again.NoReply || again.Kind != r.Kind || fmt.Sprint(again.Keys) != fmt.Sprint(r.Keys) {
		t.Errorf("a server gets %q, which is read as %+v with the refusal %v", sent, again, refusal)
	}
}

var requests = map[string]string{
	"get a  b \r\n":                              "get a  b \r\n[a b]",
	"  gets noreply\n":                           "gets noreply\n[noreply]",
	"gat -1 a b\r\n":                             "gat -1 a b\r\n[a b]",
	"set a 1 -1 4\r\n\r\nxy\r\nquit\r\n":         "set a 1 -1 4\r\n\r\nxy\r\n[a]|quit\r\n[]",
	"cas a 0 0 0 7  noreply \r\n\r\n":            "cas a 0 0 0 7 \r\n\r\n[a]",
	"delete noreply\r\ndelete noreply noreply\n": "delete noreply\r\n[noreply]|delete noreply\n[noreply]",
	"incr a 1 noreply\r\ndelete a 0\r\n":         "incr a 1\r\n[a]|delete a 0\r\n[a]",
	"stats\r\n\r\nGET a\r\nget\r\nversion\r\n":   "ERROR\r\n|ERROR\r\n|ERROR\r\n|ERROR\r\n|version\r\n[]",
	"incr a x\r\ngat x a\r\nget a\x00\r\n":       errDelta + "|" + errExpiry + "|" + errFormat,
	"flush_all noreply\r\nget a\r\n":             "(ends)",
	"set a 4294967296 0 5\r\nget a\r\n":          errFormat + "(ends)",
	"set a\x00 0 0 5\r\nget a\r\n":               errFormat + "(ends)",
	"set a 0 0\r\nget a\r\n":                     "ERROR\r\n(ends)",
	"ms a 5\r\nget a\r\n":                        "ERROR\r\n(ends)",
	"set a 0 0 1\r\nxy\r\n":                      errChunk + "(ends)",
	"set a 0 0 2000000000\r\n":                   errTooLarge + "(ends)",
	"POST / HTTP/1.1\r\n\r\ndelete a\r\n":        "ERROR\r\n(ends)",
	"\x80\x00":                                   errBinary + "(ends)",
	"get " + strings.Repeat("k", 251) + "\r\n":   errFormat,
	"delete a" + strings.Repeat(" ", LineMax):    errLongLine + "(ends)",
}

// A server gets only requests that it answers once, and data are never taken for requests.
func TestWhatBecomesOfRequests(t *testing.T) {
	for in, want := range requests {
		if have := strings.Join(readAll(t, []byte(in), 1), "|"); have != want {
			t.Errorf("%q:\nhave %q\nwant %q", in, have, want)
		}
	}
}

// Requests mean the same in whatever pieces they come.
func FuzzRequests(f *testing.F) {
	for in := range requests {
		f.Add([]byte(in), uint8(2))
	}
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		have, want := fmt.Sprintf("%q", readAll(t, in, 1+int(piece))), fmt.Sprintf("%q", readAll(t, in, len(in)))
		if have != want {
			t.Errorf("in pieces %s\nat once %s", have, want)
		}
	})
}

// cut gives a cutter the input in pieces of a size, and returns the size of the first reply; 0 if it is not whole, -1 if it is wrong.
func cut(in []byte, kind Kind, piece int) int {
	var c Cutter
	for at, have := 0, 0; have < len(in); {
		have = min(have+piece, len(in))
		n, ended, err := c.Next(in[at:have], uint16(kind))
		at += n
		if err != nil {
			return -1
		} else if ended {
			return at
		}
	}
	return 0
}

var replies = []struct {
	kind  Kind
	text  string
	right bool
}{
	{Get, "END\r\n", true},
	{Get, "VALUE a 0 5\r\nEND\r\n\r\nVALUE b 1 0 77\r\n\r\nEND\r\n", true},
	{GetAndTouch, "VALUE a 0 1\r\nx\r\nSERVER_ERROR out of memory\r\n", true},
	{Store, "SERVER_ERROR object too large for cache\r\n", true},
	{Change, "18446744073709551615\r\n", true},
	{Change, "CLIENT_ERROR cannot increment or decrement non-numeric value\r\n", true},
	{Version, "VERSION 1.6.18\r\n", true},
	{Get, "STORED\r\n", false},
	{Get, "VALUE a 0 1\r\nxy\r\nEND\r\n", false},
	{Get, "VALUE a 0 -1\r\nEND\r\n", false},
	{Get, "-ERR unknown command\r\n", false},
	{Get, strings.Repeat("x", LineMax), false},
	{Store, "CLIENT_ERROR unauthenticated\r\n", false},
	{Change, "VALUE a 0 1\r\nx\r\nEND\r\n", false},
}

// The cutter finds the end of each reply, and accepts none that its command cannot have.
func TestEndsOfReplies(t *testing.T) {
	for _, r := range replies {
		want := -1
		if r.right {
			want = len(r.text)
		}
		if have := cut([]byte(r.text+"END\r\n"), r.kind, 1); have != want {
			t.Errorf("%q: have %d, want %d", r.text, have, want)
		}
	}
}

// A reply ends at the same byte in whatever pieces it comes, and merging replies gives one reply.
func FuzzReplies(f *testing.F) {
	for _, r := range replies {
		f.Add([]byte(r.text), uint8(r.kind), uint8(2))
	}
	f.Fuzz(func(t *testing.T, in []byte, number, piece uint8) {
		kind := Kind(number) % Quit
		size := cut(in, kind, len(in))
		if have := cut(in, kind, 1+int(piece)); have != size {
			t.Fatalf("in pieces %d, at once %d", have, size)
		}
		if size > 0 && kind == Get {
			merged := Merge(nil, [][]byte{in[:size], in[:size]}, []uint16{0, 1, 1, 0})
			if cut(merged, Get, len(merged)) != len(merged) {
				t.Errorf("%q is not one reply", merged)
			}
		}
	})
}
