package resp

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"kvorum/internal/seed"
)

// replies are replies of every type, one after the other.
var replies = []string{
	"+OK\r\n", "-ERR no such key\r\n", ":-12\r\n", "$5\r\nhello\r\n", "$0\r\n\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "_\r\n", "#t\r\n",
	",1.5\r\n", "(123456789012345678901\r\n", "=7\r\ntxt:abc\r\n", "!5\r\nERR x\r\n", "$4\r\n\r\n\r\n\r\n",
	"*3\r\n$1\r\na\r\n*2\r\n:1\r\n$-1\r\n+x\r\n", "%2\r\n+a\r\n:1\r\n+b\r\n*1\r\n:2\r\n", "~2\r\n:1\r\n:2\r\n", "|1\r\n+ttl\r\n:3\r\n$1\r\nv\r\n",
	"%0\r\n", "*2\r\n|1\r\n+a\r\n+b\r\n:1\r\n:2\r\n", ">2\r\n+message\r\n$2\r\nhi\r\n",
}

// The cuts do not depend on how the replies arrive.
func TestCutterFindsTheEndOfEveryReply(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.Of(t), 0))
	for range 2000 {
		var stream []byte
		var ends, found []int
		for range 10 {
			stream = append(stream, replies[r.IntN(len(replies))]...)
			ends = append(ends, len(stream))
		}
		var c ReplyCutter
		for at, arrived := 0, 0; at < len(stream); {
			arrived = min(len(stream), max(arrived, at)+1+r.IntN(12))
			for at < arrived {
				n, ended, err := c.Next(stream[at:arrived])
				if err != nil {
					t.Fatal(err)
				}
				at += n
				if ended {
					found = append(found, at)
				} else {
					break
				}
			}
			if c.Within() != (at > 0 && (len(found) == 0 || found[len(found)-1] != at)) {
				t.Fatalf("%q: Within is %v after %d bytes", stream, c.Within(), at)
			}
		}
		if !slices.Equal(ends, found) {
			t.Fatalf("%q:\nhave %v\nwant %v", stream, found, ends)
		}
	}
}

func TestCutterRefusesWhatIsNoReply(t *testing.T) {
	for _, in := range []string{"hello\r\n", "$x\r\n", "$\r\n", "$1 \r\n", "*99999999999999999999\r\n", "*?\r\n", "\r\n"} {
		var c ReplyCutter
		if _, _, err := c.Next([]byte(in)); !errors.Is(err, ErrReply) {
			t.Errorf("%q: %v", in, err)
		}
	}
	var c ReplyCutter
	if _, _, err := c.Next(append([]byte("+"), bytes.Repeat([]byte("x"), replyLineMax+1)...)); !errors.Is(err, ErrReply) {
		t.Errorf("endless line: %v", err)
	}
}

func BenchmarkCutter(b *testing.B) {
	stream := bytes.Repeat([]byte("$3\r\nabc\r\n"), 100)
	b.ReportAllocs()
	for b.Loop() {
		var c ReplyCutter
		for at := 0; at < len(stream); {
			n, _, _ := c.Next(stream[at:])
			at += n
		}
	}
}

// Where a ReplyParser finds a whole reply, a ReplyCutter finds the same end.
func FuzzCutterAgreesWithParser(f *testing.F) {
	for _, reply := range replies {
		f.Add([]byte(reply), 3)
	}
	f.Add([]byte("$+5\r\nhello\r\n"), 3)
	f.Add([]byte("$00000000000000000000005\r\nhello\r\n"), 3)
	f.Fuzz(func(t *testing.T, in []byte, cut int) {
		_, want, _, err := NewReplyParser(1 << 20).Next(in)
		if err != nil || want == 0 {
			return
		}
		var c ReplyCutter
		at := 0
		for _, arrived := range []int{min(max(cut, 0), want-1), want} {
			n, ended, err := c.Next(in[at:arrived])
			at += n
			if err != nil || ended != (at == want) {
				t.Fatalf("%q: %d of %d bytes, ended %v, error %v", in[:arrived], at, want, ended, err)
			}
		}
	})
}
