package resp

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
)

// replySeeds are well-formed replies and their form in Value.Text.
var replySeeds = []struct{ wire, text string }{
	{"+OK\r\n", "+OK"},
	{"-ERR x\r\n", "-ERR x"},
	{":-5\r\n", ":-5"},
	{"$4\r\na\r\n\x00\r\n", `"a\r\n\x00"`},
	{"$0\r\n\r\n", `""`},
	{"$-1\r\n", "$-1"},
	{"*-1\r\n", "*-1"},
	{"_\r\n", "_"},
	{"#t\r\n", "#t"},
	{"#f\r\n", "#f"},
	{",1.5e+300\r\n", ",1.5e+300"},
	{",-inf\r\n", ",-inf"},
	{",nan\r\n", ",nan"},
	{"(123456789012345678901234567890\r\n", "(123456789012345678901234567890"},
	{"=6\r\ntxt:hi\r\n", `="txt:hi"`},
	{"!5\r\nERR x\r\n", `!"ERR x"`},
	{"*0\r\n", "*0"},
	{"*2\r\n$1\r\na\r\n*1\r\n:1\r\n", "*2\n  \"a\"\n  *1\n    :1"},
	{"%1\r\n+k\r\n~2\r\n:1\r\n:2\r\n", "%1\n  +k\n  ~2\n    :1\n    :2"},
	{">2\r\n+a\r\n+b\r\n", ">2\n  +a\n  +b"},
	{"|1\r\n+ttl\r\n:5\r\n$1\r\nv\r\n", "|1\n  +ttl\n  :5\n\"v\""},
	{"*1\r\n|1\r\n+a\r\n:1\r\n:2\r\n", "*1\n  |1\n    +a\n    :1\n  :2"},
}

func TestReplies(t *testing.T) {
	for _, s := range replySeeds {
		r := NewReplyReader(iotest.OneByteReader(strings.NewReader(s.wire)))
		v, err := r.Read()
		if err != nil {
			t.Errorf("%q: %v", s.wire, err)
			continue
		}
		if got := v.Text(); got != s.text {
			t.Errorf("%q: text\n%s\nwant\n%s", s.wire, got, s.text)
		}
		if got := v.AppendWire(nil); string(got) != s.wire {
			t.Errorf("%q: wire %q", s.wire, got)
		}
		if _, err := r.Read(); err != io.EOF {
			t.Errorf("%q: then %v, want EOF", s.wire, err)
		}
		for cut := 1; cut < len(s.wire); cut++ {
			if _, err := NewReplyReader(strings.NewReader(s.wire[:cut])).Read(); err != io.ErrUnexpectedEOF {
				t.Errorf("%q cut at %d: %v", s.wire, cut, err)
			}
		}
	}
}

// ReplyParser gets the input again with each part that arrives, and must not ask for more bytes than
// the reply has.
func TestReplyParserWaitsForWholeReplies(t *testing.T) {
	p := NewReplyParser(1 << 20)
	for _, s := range replySeeds {
		for cut := range len(s.wire) {
			if _, n, need, err := p.Next([]byte(s.wire[:cut])); n != 0 || err != nil || need != 0 && (need <= cut || need > len(s.wire)) {
				t.Errorf("%q cut at %d: length %d, need %d, %v", s.wire, cut, n, need, err)
			}
		}
		v, n, _, err := p.Next([]byte(s.wire + "+next"))
		if err != nil || n != len(s.wire) || v.Text() != s.text {
			t.Errorf("%q: length %d, %v, text\n%s\nwant\n%s", s.wire, n, err, v.Text(), s.text)
		}
	}
	if _, _, need, _ := p.Next([]byte("$5000\r\nabc")); need != 5009 {
		t.Errorf("need %d, want 5009", need)
	}
	if _, _, _, err := p.Next([]byte("$1048577\r\n")); !errors.Is(err, ErrReply) {
		t.Errorf("string over the limit: %v", err)
	}
}

func TestBadReplies(t *testing.T) {
	for _, wire := range []string{
		"\r\n", "x\r\n", ":a\r\n", ":\r\n", "$-2\r\n", "*-2\r\n", "%-1\r\n", "#x\r\n", "_x\r\n", "+a\n",
		"$1\r\nabc", "=2\r\nab\r\n", "=4\r\nabcd\r\n", ",x\r\n", "$?\r\n", "*?\r\n",
		"$99999999999999\r\n", "*99999999999999\r\n",
		strings.Repeat("*1\r\n", replyDepthMax+2) + ":1\r\n",
		strings.Repeat("|0\r\n", replyDepthMax+2) + ":1\r\n",
		"+" + strings.Repeat("x", replyLineMax+2*replyBufSize) + "\r\n",
	} {
		if _, err := NewReplyReader(strings.NewReader(wire)).Read(); !errors.Is(err, ErrReply) {
			t.Errorf("%.40q: %v", wire, err)
		}
		if _, _, _, err := NewReplyParser(1 << 32).Next([]byte(wire)); !errors.Is(err, ErrReply) {
			t.Errorf("%.40q, parser: %v", wire, err)
		}
	}
}

// The header of a reply alone must not cost memory.
func TestAnnouncedReplyReservesLittle(t *testing.T) {
	for _, wire := range []string{"$4000000000\r\nabc", "*4000000000\r\n:1\r\n"} {
		const reads = 100
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range reads {
			if _, err := NewReplyReader(strings.NewReader(wire)).Read(); err != io.ErrUnexpectedEOF {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / reads; each > 256<<10 {
			t.Errorf("%q: %d bytes", wire, each)
		}
	}
}

// Any input ends in a value or an error. The wire form of a value reads back as the same value.
func FuzzReply(f *testing.F) {
	for _, s := range replySeeds {
		f.Add([]byte(s.wire))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		v, err := NewReplyReader(bytes.NewReader(in)).Read()
		parsed, n, _, parseErr := NewReplyParser(1 << 32).Next(in)
		if errors.Is(err, ErrReply) != (parseErr != nil) || (err == nil) != (n > 0) || err == nil && parsed.Text() != v.Text() {
			t.Fatalf("%q: reader %v %v, parser %v %v", in, v, err, parsed, parseErr)
		}
		if err != nil {
			return
		}
		v.Text()
		wire := v.AppendWire(nil)
		again, err := NewReplyReader(bytes.NewReader(wire)).Read()
		if err != nil || !bytes.Equal(again.AppendWire(nil), wire) {
			t.Fatalf("%q -> %q -> %v %q", in, wire, err, again.AppendWire(nil))
		}
	})
}

// Parser reads the requests that AppendCommand writes.
func TestCommands(t *testing.T) {
	args := [][]byte{[]byte("SET"), {}, bytes.Repeat([]byte("v"), 1500)}
	b := AppendCommand(nil, args...)
	if s := AppendCommandStrings(nil, "SET", "", string(args[2])); !bytes.Equal(b, s) {
		t.Errorf("strings: %q", s)
	}
	dst := make([]byte, CommandSizeMax(args))
	if n := PutCommand(dst, args); !bytes.Equal(dst[:n], b) {
		t.Errorf("put %q", dst[:n])
	}
	var p Parser
	var req Request
	lim := DefaultLimits()
	if n, ok, _, err := p.Next(b, &req, &lim); n != len(b) || !ok || len(req.Args) != 3 || !bytes.Equal(req.Args[2], args[2]) {
		t.Error(n, ok, err)
	}
}
