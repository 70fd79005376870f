package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kvorum/internal/seed"
	"kvorum/internal/wait"
	"kvorum/test/peer"
)

// keyOf returns a key that lies on a server, found through the proxy.
func keyOf(t *testing.T, c *peer.Conn, s *peer.Server) string {
	t.Helper()
	direct := connect(t, s.Sock())
	for i := range 1000 {
		key := fmt.Sprint("key", i)
		expect(t, c, "SET "+key+" x", "+OK")
		if do(t, direct, "EXISTS "+key) == ":1\r\n" {
			return key
		}
	}
	t.Fatal("no key lies on the server")
	return ""
}

// While a server is away, requests for its keys get an error that names it, and all other keys work. When it is back,
// its keys work at once.
func TestServerAway(t *testing.T) {
	all := servers(t, 2)
	sock, _ := start(t, pool{servers: all})
	c := connect(t, sock)
	lost, kept := keyOf(t, c, all[0]), keyOf(t, c, all[1])
	if err := all[0].Kill(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the error of an absent server", func() bool {
		return strings.HasPrefix(do(t, c, "GET "+lost), "-ERR no connection to server server0 ("+all[0].Sock()+"): ")
	})
	expect(t, c, "GET "+kept, "x")
	expect(t, c, "MGET "+kept+" "+lost, "-ERR no connection to server server0")
	if err := all[0].StartAgain(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the server is used again", func() bool { return do(t, c, "SET "+lost+" y") == "+OK\r\n" })
	expect(t, c, "MGET "+kept+" "+lost, "*2\r\n$1\r\nx\r\n$1\r\ny\r\n")
}

// With auto_eject_hosts the other servers get the keys of a server that fails, until it answers PING.
func TestEjectedServerComesBack(t *testing.T) {
	all := servers(t, 2)
	sock, out := start(t, pool{all, []string{"auto_eject_hosts: true", "server_failure_limit: 2", "server_retry_timeout: 20", "timeout: 5000"}})
	c := connect(t, sock)
	key := keyOf(t, c, all[0])
	if err := all[0].Kill(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "another server has the key", func() bool { return do(t, c, "SET "+key+" other") == "+OK\r\n" })
	expect(t, connect(t, all[1].Sock()), "GET "+key, "other")
	if err := all[0].StartAgain(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the server has its key back", func() bool { return do(t, c, "GET "+key) == "$-1\r\n" })
	for _, want := range []string{"has failed 2 times in a row", "answers again and has its keys back"} {
		awaitLog(t, out, want)
	}
}

// A server that hangs delays its requests until the pool's timeout. Replies that it sends later reach nobody.
func TestHangingServer(t *testing.T) {
	all := servers(t, 2)
	sock, _ := start(t, pool{all, []string{"timeout: 100"}})
	c := connect(t, sock)
	// On a busy machine any request may take longer than the timeout, so only reads are sent to servers that work.
	through := clientOn(t, c)
	slow, fast := through.crossPlaceKeys("key")
	if through.Ask("PROXY WHERE "+slow) != all[0].Sock() {
		slow, fast = fast, slow
	}
	expect(t, connect(t, all[0].Sock()), "SET "+slow+" x", "+OK")
	expect(t, connect(t, all[1].Sock()), "SET "+fast+" x", "+OK")
	through.AwaitIs("GET "+slow, "x")
	if err := all[0].Pause(); err != nil {
		t.Fatal(err)
	}
	expect(t, c, "APPEND "+slow+" y", "did not answer, the command may have been executed: no reply within 100ms")
	through.AwaitIs("GET "+fast, "x")
	if err := all[0].Resume(); err != nil {
		t.Fatal(err)
	}
	through.AwaitIs("GET "+slow, "xy")
	through.AwaitIs("STRLEN "+slow, "2")
}

// Servers cut their connections all the time. Every reply is that of its own request, or an error.
func TestRepliesStayWithTheirRequests(t *testing.T) {
	for _, kind := range []string{"redis", "kvorum"} {
		t.Run(kind, func(t *testing.T) {
			all := servers(t, 2)
			if kind == "kvorum" {
				all = []*peer.Server{peer.StartKvorum(t), peer.StartKvorum(t)}
			}
			seed := seed.Of(t)
			sock, _ := start(t, pool{servers: all})
			var cuts, right atomic.Int64
			var clients sync.WaitGroup
			for i := range 8 {
				c, r := connect(t, sock), rand.New(rand.NewPCG(seed, uint64(i)))
				clients.Go(func() {
					for cuts.Load() < 100 && !t.Failed() {
						n, err := exchange(c, r, i)
						right.Add(int64(n))
						if errors.Is(err, io.EOF) { // the client had a part of a reply whose rest was cut off
							c, err = peer.Connect(sock)
						}
						if err != nil {
							t.Error(err)
						}
					}
					c.Close()
				})
			}
			before := int64(0)
			for cuts.Load() < 100 && !t.Failed() {
				wait.For(t, "clients get replies", func() bool { return right.Load() > before || t.Failed() })
				before = right.Load()
				expect(t, connect(t, all[cuts.Load()%2].Sock()), "CLIENT KILL TYPE normal SKIPME yes", ":")
				cuts.Add(1)
			}
			clients.Wait()
		})
	}
}

// exchange sends some requests at once and checks the replies. It returns how many were no errors.
func exchange(c *peer.Conn, r *rand.Rand, client int) (right int, err error) {
	var out bytes.Buffer
	var want []string
	for range 1 + r.IntN(20) {
		text := fmt.Sprintf("%d.%d.", client, r.Uint64())
		switch long := text + strings.Repeat("x", r.IntN(1+r.IntN(50_000))); r.IntN(3) {
		case 0:
			out.Write(request("EVAL", "return ARGV[1]", "1", text, long))
			want = append(want, fmt.Sprintf("$%d\r\n%s\r\n", len(long), long))
		case 1:
			out.Write(request("EVAL", "return {KEYS[1],{1,KEYS[1]}}", "1", text))
			want = append(want, fmt.Sprintf("*2\r\n$%d\r\n%s\r\n*2\r\n:1\r\n$%d\r\n%s\r\n", len(text), text, len(text), text))
		default:
			out.Write(request("EXISTS", text+"1", text+"2", text+"3"))
			want = append(want, ":0\r\n")
		}
	}
	if err := c.Send(out.Bytes()); err != nil {
		return 0, err
	}
	for _, w := range want {
		reply, err := c.Reply()
		if err != nil {
			return right, err
		}
		if string(reply) == w {
			right++
		} else if !bytes.HasPrefix(reply, []byte("-ERR server server")) && !bytes.HasPrefix(reply, []byte("-ERR no connection")) {
			return right, fmt.Errorf("have %.100q, want %.100q", reply, w)
		}
	}
	return right, nil
}

// With lost_replies: close, a client whose write is at a server that dies is disconnected.
func TestLostReplyClosesTheConnection(t *testing.T) {
	t.Parallel()
	all := servers(t, 1)
	sock, _ := start(t, pool{all, []string{longTimeout, "lost_replies: close"}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, all[0].Sock()))
	direct.Want("CLIENT PAUSE 600000 WRITE", "OK")
	c.Say("INCR n")
	direct.Await("INFO clients", "blocked_clients:1")
	must(t, all[0].Kill())
	c.wantClosed()
}
