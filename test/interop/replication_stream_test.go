package interop

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvorum/test/peer"
)

// tap is a replica that only records the stream of its master.
type tap struct {
	t  *testing.T
	n  *server
	in *bufio.Reader
}

func newTap(t *testing.T, n *server) *tap {
	conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(n.port)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(2 * syncTimeout))
	p := &tap{t, n, bufio.NewReader(conn)}
	// Without an EOF mark the master sends the stream after the snapshot without waiting.
	fmt.Fprint(conn, "PSYNC ? -1\r\n")
	for {
		if size, ok := strings.CutPrefix(p.line(), "$"); ok {
			n, err := strconv.ParseInt(size, 10, 64)
			if err == nil {
				_, err = io.CopyN(io.Discard, p.in, n)
			}
			if err != nil {
				t.Fatal(size, err)
			}
			return p
		}
	}
}

func (p *tap) line() string {
	text, err := p.in.ReadString('\n')
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", p.n, err, p.n.Log())
	}
	return strings.TrimRight(text, "\r\n")
}

// command returns the next command of the stream.
func (p *tap) command() (words []string) {
	head := p.line()
	n, err := strconv.Atoi(strings.TrimPrefix(head, "*"))
	if err != nil {
		p.t.Fatalf("%s sends %q", p.n, head)
	}
	for range n {
		size, err := strconv.Atoi(strings.TrimPrefix(p.line(), "$"))
		b := make([]byte, size+2)
		if err == nil {
			_, err = io.ReadFull(p.in, b)
		}
		if err != nil {
			p.t.Fatal(err)
		}
		words = append(words, string(b[:size]))
	}
	return words
}

// times matches Unix times in milliseconds, from this century.
var times = regexp.MustCompile(`\b1[6-9]\d{11}\b`)

// until returns the stream up to the command with a mark, one command per line.
func (p *tap) until(mark string) string {
	var list []string
	for {
		words := p.command()
		switch {
		case len(words) > 1 && words[1] == mark:
			return times.ReplaceAllString(strings.Join(list, "\n"), "TIME")
		case strings.EqualFold(words[0], "ping"):
		default:
			list = append(list, strings.Join(words, " "))
		}
	}
}

// deliveries returns a stream without what XREADGROUP feeds about its group, which differs between the versions of
// Redis. The traces of package streamcmd compare that with the newest ones. Only older versions add LASTID to XCLAIM.
func deliveries(stream string, withLastID bool) string {
	lines := slices.DeleteFunc(strings.Split(stream, "\n"), func(line string) bool {
		return line == "MULTI" || line == "EXEC" || strings.HasPrefix(line, "XGROUP SETID ") || strings.HasPrefix(line, "XGROUP CREATECONSUMER ")
	})
	for i := range lines {
		if !withLastID {
			lines[i], _, _ = strings.Cut(lines[i], " LASTID ")
		}
	}
	return strings.Join(lines, "\n")
}

var (
	// pastSet matches a SET with an expiry time in the past: newer servers delete the key at once.
	pastSet = regexp.MustCompile(`SET a v [EP]XAT 1\b`)
	// changedInRedis8 matches requests that Redis 8 propagates as other commands.
	changedInRedis8 = regexp.MustCompile(`HINCRBYFLOAT|XREADGROUP .*>`)
	// valkeySpelling hides that Valkey 9 deletes by UNLINK, and writes the ZADD of a GEOADD in upper case.
	valkeySpelling = strings.NewReplacer("UNLINK ", "DEL ", "zadd ", "ZADD ")
)

// The requests of testdata/stream.txt, one case per line, are sent to a kvorum and to a real
// master. Both must send the same commands to their replicas, because otherwise the replicas
// would differ.
func TestStreamIsTheSame(t *testing.T) {
	cases, err := os.ReadFile("testdata/stream.txt")
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := startNode(t, peer.StartKvorum), startNode(t, peer.StartOracle)
	taps := []*tap{newTap(t, ours), newTap(t, theirs)}
	for _, p := range taps {
		p.n.do(t, "DEBUG", "SET-ACTIVE-EXPIRE", "0") // keys expire when a request finds them, not at any moment
	}
	for i, requests := range strings.Split(strings.TrimSpace(string(cases)), "\n") {
		mark := fmt.Sprint("mark:", i)
		var streams []string
		for _, p := range taps {
			for request := range strings.SplitSeq(requests, "|") {
				if _, err := p.n.admin.Do(strings.Fields(request)...); err != nil {
					t.Fatal(request, err)
				}
			}
			p.n.do(t, "SET", mark, "1")
			streams = append(streams, p.until(mark))
		}
		if strings.Contains(requests, "XREADGROUP") && !strings.Contains(requests, "NOACK") {
			withLastID := strings.Contains(streams[1], " LASTID ")
			streams[0], streams[1] = deliveries(streams[0], withLastID), deliveries(streams[1], withLastID)
		}
		if theirs.IsValkey9() {
			streams[0], streams[1] = valkeySpelling.Replace(streams[0]), valkeySpelling.Replace(streams[1])
		}
		if theirs.IsNewer() && pastSet.MatchString(requests) || theirs.IsRedis8() && changedInRedis8.MatchString(requests) {
			continue
		}
		if streams[0] != streams[1] {
			t.Errorf("%s\nour stream:\n%s\ntheirs:\n%s", requests, streams[0], streams[1])
		}
	}
}
