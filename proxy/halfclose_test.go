package proxy_test

import (
	"net"
	"os"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/server/servertest"
)

// Requests that wait for a master are executed and answered although their client has shut down its sending side.
func TestHalfClosedClientOutlastsAnOutage(t *testing.T) {
	s, address := servertest.Start(t), t.TempDir()+"/m"
	r := startRig(t, proxy.PoolOptions{Kind: proxy.Sentinels, Sentinels: []string{address + "s"}, Place: placesOf(&servertest.Instance{Socket: address})})
	c := r.client()
	for _, request := range []string{"SET a 1", "MULTI", "INCR a", "EXEC", "GET a"} {
		c.send(request)
	}
	if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	later := r.client()
	wait.For(t, "that the outage has lasted a second", func() bool { return !strings.Contains(later.ask("CLIENT INFO"), " age=0 ") })
	if err := os.Symlink(s.Socket, address); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"OK", "OK", "QUEUED", "2", "2", "closed"} {
		if have := c.next(); have != want {
			t.Fatalf("have %q, want %q", have, want)
		}
	}
}
