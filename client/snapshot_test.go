//kvorum:also race

package client

import (
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// connected returns the two ends of a TCP connection, which are closed when the test ends.
func connected(t *testing.T) (here, there net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	here, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = here.Close() })
	if there, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = there.Close() })
	return here, there
}

// answer returns a Conn whose server sends a text and hangs up. cut divides the text as a network may.
func answer(t *testing.T, text string, cut func(io.Reader) io.Reader) *Conn {
	t.Helper()
	here, there := connected(t)
	go func() {
		_, _ = io.Copy(there, cut(strings.NewReader(text))) // a test that has failed does not read everything
		_ = there.Close()
	}()
	return New(here, time.Minute)
}

func whole(r io.Reader) io.Reader { return r }

// A snapshot ends after its size or at its mark, wherever the network cuts it, and what follows is kept.
func TestSnapshotsEndWhereTheyShould(t *testing.T) {
	mark := strings.Repeat("m", 39) + "x"
	for _, size := range []int{0, 1, 39, 40, readSize - 1, readSize, 200_000} {
		data := strings.Repeat("m", size)
		for head, end := range map[string]string{"\n\n$EOF:" + mark + "\r\n": mark, "+FULLRESYNC id 7\r\n$" + strconv.Itoa(size) + "\r\n": ""} {
			for name, cut := range map[string]func(io.Reader) io.Reader{"whole": whole, "halves": iotest.HalfReader} {
				c := answer(t, head+data+end+"rest", cut)
				s, err := c.Snapshot()
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(s)
				if err != nil || string(got) != data || (s.Size < 0) != (end != "") || (s.Begun == "") != (end != "") {
					t.Errorf("%d bytes, %s, %q: %d read, %+v, %v", size, name, head[:2], len(got), s.Size, err)
				}
				if rest, err := io.ReadAll(c.Rest()); string(rest) != "rest" {
					t.Errorf("%d bytes, %s: %q follows, %v", size, name, rest, err)
				}
			}
		}
	}
}

func TestBrokenSnapshotsAreErrors(t *testing.T) {
	for _, text := range []string{"$EOF:" + strings.Repeat("m", 40) + "\r\nhalf", "$10\r\nhalf"} {
		s, err := answer(t, text, whole).Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAll(s); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%q: %v", text, err)
		}
	}
	for _, line := range []string{"-ERR no", "$-1", "$x", ":5", "$EOF:"} {
		var got UnexpectedLine
		if _, err := answer(t, line+"\r\n", whole).Snapshot(); !errors.As(err, &got) || string(got) != line {
			t.Errorf("%q: %v", line, err)
		}
	}
}
