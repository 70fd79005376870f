package proxy_test

import (
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/server/servertest"
)

// FCALL without keys fetches the libraries once a second, not at each call, and notices their changes.
func TestFunctionsAreCached(t *testing.T) {
	servers := []*servertest.Instance{servertest.Start(t), servertest.Start(t)}
	c := startRig(t, proxy.PoolOptions{Place: placesOf(servers...)}).client()
	library := func(body string) string {
		return "#!lua name=l\nredis.register_function('f', function() return " + body + " end)"
	}
	load := func(body string) {
		source := library(body)
		fmt.Fprintf(c.conn, "*4\r\n$8\r\nFUNCTION\r\n$4\r\nLOAD\r\n$7\r\nREPLACE\r\n$%d\r\n%s\r\n", len(source), source)
		if have := c.next(); have != "l" {
			t.Fatalf("FUNCTION LOAD: %s", have)
		}
	}

	load("7")
	begun := time.Now()
	for range 100 {
		c.want("FCALL f 0", "7")
	}
	allowed, fetches := 1+int(time.Since(begun)/time.Second), 0
	for _, s := range servers {
		if m := regexp.MustCompile(`function\|list:calls=(\d+)`).FindStringSubmatch(s.Dial().Str("INFO", "commandstats")); m != nil {
			n, _ := strconv.Atoi(m[1])
			fetches += n
		}
	}
	if fetches == 0 || fetches > allowed {
		t.Errorf("%d times FUNCTION LIST, want 1 to %d", fetches, allowed)
	}

	load("redis.call('DBSIZE')")
	c.want("FCALL f 0", "CROSSSLOT", "FCALL F 0", "CROSSSLOT")
	for _, s := range servers {
		s.Dial().Do("FUNCTION", "LOAD", "REPLACE", library("8"))
	}
	wait.For(t, "that the proxy notices a change at the servers", func() bool { return c.ask("FCALL f 0") == "8" })
}
