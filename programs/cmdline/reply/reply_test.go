package reply

import (
	"strings"
	"testing"

	"kvorum/resp"
)

// test/tools compares all formats with redis-cli. These are cases that a real server does not send
// on demand.
func TestFormats(t *testing.T) {
	for _, c := range []struct {
		wire   string
		format Format
		want   string
	}{
		{"*2\r\n*-1\r\n%1\r\n+a\r\n*2\r\n:1\r\n:2\r\n", Standard, "1) (nil)\n2) 1# a => \n      1) (integer) 1\n      2) (integer) 2\n"},
		{"(123\r\n", Standard, "(big number) 123\n"},
		{"!5\r\nERR x\r\n", Standard, "(error) ERR x\n"},
		{">0\r\n", Standard, "(empty push)\n"},
		{"%2\r\n:1\r\n_\r\n+a\"\r\n#t\r\n", JSON, "{\"1\":null,\"a\\\"\":true}\n"},
		{"$4\r\n\"\\\xff\n\r\n", QuotedJSON, `"\\\"\\\\\\xff\\n"` + "\n"},
		{"$3\r\n\x01\x7f\xff\r\n", JSON, "\"\\u0001\x7f\xff\"\n"},
		{"%1\r\n+a\r\n:1\r\n", Raw, "a 1\n"},
		{"*0\r\n", CSV, "\n"},
	} {
		v, err := resp.NewReplyReader(strings.NewReader(c.wire)).Read()
		if err != nil {
			t.Fatal(err)
		}
		s := Style{Format: c.format, ElemDelim: "\n", Delim: "\n"}
		if have := string(s.Append(nil, &v)); have != c.want {
			t.Errorf("%q: %q, want %q", c.wire, have, c.want)
		}
	}
}

func TestInvalidationsAreReadable(t *testing.T) {
	v, err := resp.NewReplyReader(strings.NewReader(">2\r\n$10\r\ninvalidate\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n")).Read()
	if err != nil {
		t.Fatal(err)
	}
	s := Style{Format: Standard}
	if have := string(s.AppendPush(nil, &v)); have != "-> invalidate: 'a', 'b'\n" {
		t.Errorf("%q", have)
	}
}
