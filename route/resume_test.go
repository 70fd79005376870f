package route_test

import (
	"io"
	"net"
	"strings"
	"testing"

	"kvorum/resp"
	"kvorum/route"
	"kvorum/route/place"
)

// scriptedServer answers each request that is no greeting and no probe with what answer returns, and closes the connection behind a reply
// that is not whole.
func scriptedServer(t *testing.T, answer func(request string) string) place.Options {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	serve := func(c net.Conn) {
		defer c.Close()
		for in, reply := resp.NewReplyReader(c), "\r\n"; strings.HasSuffix(reply, "\r\n"); io.WriteString(c, reply) {
			v, err := in.Read()
			if err != nil {
				return
			}
			if reply = ":1\r\n"; textsOf(v) != "CLIENT ID" && textsOf(v) != "PING" {
				reply = answer(textsOf(v))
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
	startRig(t, route.PoolOptions{Place: places}).client().want("BLPOP jobs 0", "closed")
}

// Redis before 6.0 takes only whole seconds, also for the rest of a timeout.
func TestRestOfTheTimeoutForAnOldServer(t *testing.T) {
	first := make(chan struct{}, 1)
	first <- struct{}{}
	places := scriptedServer(t, func(request string) string {
		select {
		case <-first:
			return ""
		default:
		}
		if strings.Contains(request, ".") {
			return "-ERR timeout is not an integer or out of range\r\n"
		}
		return "*2\r\n$4\r\njobs\r\n$1\r\nx\r\n"
	})
	startRig(t, route.PoolOptions{Place: places}).client().want("BLPOP jobs 3000", "jobs x")
}
