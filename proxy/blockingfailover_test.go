package proxy_test

import (
	"crypto/sha1"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/proxy/place"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// scriptedServer answers each request that is no handshake and no probe with what answer returns, and closes the connection behind a reply
// that is not whole. The reply "crash" also fails the next handshake of a private connection, by which the proxy sees whether the server is up.
func scriptedServer(t *testing.T, answer func(request string) string) place.Options {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	var crashed atomic.Bool
	serve := func(c net.Conn) {
		defer c.Close()
		for in, reply := resp.NewReplyReader(c), "\r\n"; strings.HasSuffix(reply, "\r\n"); io.WriteString(c, reply) {
			v, err := in.Read()
			if err != nil {
				return
			}
			if textsOf(v) == "CLIENT ID" && crashed.Load() {
				crashed.Store(false)
				return
			}
			reply = ":1\r\n"
			if textsOf(v) != "CLIENT ID" && textsOf(v) != "PING" {
				reply = answer(textsOf(v))
			}
			if reply == "crash" {
				crashed.Store(true)
				return
			}
		}
	}
	go func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			go serve(c)
		}
	}()
	return place.Options{Servers: []place.Server{{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, Weight: 1}}}
}

// A client whose element is lost in the middle of its reply is disconnected, and does not silently get the next one.
func TestBlockedClientWhoseReplyIsCut(t *testing.T) {
	places := scriptedServer(t, func(string) string { return "*2\r\n$4\r\njobs\r\n$5\r\nfi" })
	startRig(t, proxy.PoolOptions{Place: places}).client().want("BLPOP jobs 0", "closed")
}

// Redis before 6.0 takes only whole seconds, also for the rest of a timeout.
func TestRestOfTheTimeoutForAnOldServer(t *testing.T) {
	first := make(chan struct{}, 1)
	first <- struct{}{}
	places := scriptedServer(t, func(request string) string {
		select {
		case <-first:
			return "crash"
		default:
		}
		if strings.Contains(request, ".") {
			return "-ERR timeout is not an integer or out of range\r\n"
		}
		return "*2\r\n$4\r\njobs\r\n$1\r\nx\r\n"
	})
	startRig(t, proxy.PoolOptions{Place: places}).client().want("BLPOP jobs 3000", "jobs x")
}

// A server that closes the connection instead of each reply does not get the request again and again: each time an element would be lost.
func TestBlockingCommandWhoseReplyIsLost(t *testing.T) {
	for _, c := range []struct {
		request, fate string
		attempts      int64
	}{
		{"BLPOP a 0", "", 1},
		{"BLPOP a 3000", "", 1},
		{"XREAD BLOCK 0 STREAMS a 0", "", 1},
		{"BLPOP a b c d e f 0", "", 1},
		{"BLPOP a 0", "crash", 2},
	} {
		var attempts atomic.Int64
		answer := func(request string) string {
			if !strings.Contains(strings.ToUpper(request), "POP ") && !strings.HasPrefix(request, "XREAD") {
				return "+OK\r\n"
			}
			attempts.Add(1)
			return c.fate
		}
		places := scriptedServer(t, answer)
		places.Hash, places.Servers = "murmur", append(places.Servers, scriptedServer(t, answer).Servers...)
		places.Servers[0].Name, places.Servers[1].Name = "m0", "m1"
		startRig(t, proxy.PoolOptions{Place: places}).client().want(c.request, "closed")
		if have := attempts.Load(); have != c.attempts {
			t.Errorf("%s, %q: the server has got %d requests, want %d", c.request, c.fate, have, c.attempts)
		}
	}
}

// Null says that the keys are empty. A client whose fixed server is down or silent until the timeout is disconnected instead.
func TestNullComesOnlyFromAServer(t *testing.T) {
	down := placesOf(servertest.Start(t))
	down.Servers = append(down.Servers, place.Server{Name: "down", Host: t.TempDir() + "/none", Weight: 1})
	r := startRig(t, proxy.PoolOptions{Place: down})
	c := r.client()
	live, dead := c.keyAt(&servertest.Instance{Socket: down.Servers[0].Host}), c.keyAt(&servertest.Instance{Socket: down.Servers[1].Host})
	c.want("BLPOP "+live+" 0.01", "nil")
	for _, request := range []string{"BLPOP " + dead + " 0.01", "BLPOP " + live + " " + dead + " 0.01", "XREAD BLOCK 10 STREAMS " + dead + " $"} {
		r.client().want(request, "closed")
	}

	silent := scriptedServer(t, func(string) string {
		<-t.Context().Done()
		return ""
	})
	startRig(t, proxy.PoolOptions{Place: silent, Timeout: 100 * time.Millisecond}).client().want("BLPOP jobs 0.01", "closed")
}

// With CloseOnLoss a write whose reply is lost ends the connection, whichever way it takes through the proxy. Otherwise it gets an error.
func TestWriteWhoseReplyIsLost(t *testing.T) {
	places := scriptedServer(t, func(request string) string {
		switch {
		case request == "MULTI" || request == "GET k":
			return "+OK\r\n"
		case strings.HasPrefix(request, "EVALSHA"):
			return "-NOSCRIPT No matching script\r\n"
		}
		return ""
	})
	for closes, want := range map[bool]string{false: "ERR server", true: "closed"} {
		r := startRig(t, proxy.PoolOptions{Place: places, CloseOnLoss: closes})
		r.client().want("GET k", "OK", "INCR n", want)
		r.client().want("MULTI", "OK", "INCR n", "QUEUED", "EXEC", want)
		r.client().want("FLUSHALL", want)
		r.client().want("EVAL return(1) 1 k", want)
		r.client().want(fmt.Sprintf("EVALSHA %x 1 k", sha1.Sum([]byte("return(1)"))), want) // is sent again behind SCRIPT LOAD
	}
}

// A client with other requests in flight keeps its connection. Its library would send them again, although they have been executed.
func TestLostReplyInAPipelineIsAnError(t *testing.T) {
	healthy, arrived, fail := servertest.Start(t), make(chan struct{}, 1), make(chan struct{})
	places := scriptedServer(t, func(request string) string {
		if strings.HasPrefix(request, "GET") {
			return "+failing\r\n"
		}
		if strings.HasPrefix(request, "DECR") {
			arrived <- struct{}{}
			<-fail
		}
		return ""
	})
	places.Hash, places.Servers = "murmur", append(places.Servers, placesOf(healthy).Servers...)
	c, direct := startRig(t, proxy.PoolOptions{Place: places, CloseOnLoss: true}).client(), healthy.Dial()
	keys := map[string]string{} // by the reply to GET
	for i := 0; len(keys) < 2; i++ {
		key := fmt.Sprint("k", i)
		keys[c.ask("GET "+key)] = key
	}
	good, bad := keys["nil"], keys["failing"]
	wantNext := func(replies ...string) {
		t.Helper()
		for _, want := range replies {
			if have := c.next(); !strings.HasPrefix(have, want) {
				t.Fatalf("have %q, want %q", have, want)
			}
		}
	}

	c.send("DECR " + bad)
	<-arrived
	c.send("INCR " + good)
	wait.For(t, "the write behind the unanswered one", func() bool { return direct.Str("GET", good) == "1" })
	close(fail)
	wantNext("ERR server", "1")

	if _, err := c.conn.Write(resp.AppendCommandStrings(resp.AppendCommandStrings(nil, "INCR", good), "INCR", bad)); err != nil {
		t.Fatal(err)
	}
	wantNext("2", "ERR server")
	c.want("DEL "+good+" "+bad, "ERR server", "INCR "+bad, "closed")
}
