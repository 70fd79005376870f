package route_test

import (
	"net"
	"os"
	"strings"
	"testing"

	"kvorum/internal/wait"
	"kvorum/route"
	"kvorum/server/servertest"
)

// Requests that wait for a master are dropped when their client hangs up, with all that it has sent behind them. Those of a client that
// stays are executed.
func TestAbandonedRequestsAreNotReplayed(t *testing.T) {
	s, address := servertest.Start(t), t.TempDir()+"/m"
	r := startRig(t, route.PoolOptions{Kind: route.Sentinels, Sentinels: []string{address + "s"}, Place: placesOf(&servertest.Instance{Socket: address})})
	direct, stayer := s.Dial(), r.client()
	direct.Want(":1", "RPUSH", "jobs", "x")
	stayer.send("SET v final")
	for _, pipeline := range []string{"SET v old", "LPOP jobs", "GET v,SET v old", "MULTI,SET v old,EXEC,SET v older", "FLUSHALL", "EVAL return(1) 0,SET v old"} {
		c := r.client()
		for request := range strings.SplitSeq(pipeline, ",") {
			c.send(request)
		}
		if err := c.conn.(*net.TCPConn).CloseWrite(); err != nil { // looks like a close to the proxy, and lets the test see the result
			t.Fatal(err)
		}
		for reply := c.next(); reply != "closed"; reply = c.next() {
			if !strings.HasPrefix(pipeline, "MULTI") || reply != "OK" && reply != "QUEUED" {
				t.Fatalf("%s: have %q, want the end of the connection", pipeline, reply)
			}
		}
	}
	if err := os.Symlink(s.Socket, address); err != nil {
		t.Fatal(err)
	}
	if have := stayer.next(); have != "OK" {
		t.Errorf("SET of the client that has stayed: %q", have)
	}
	wait.For(t, "no other client is left", func() bool { return strings.Count(stayer.ask("CLIENT LIST"), "\n") == 1 })
	stayer.want("GET v", "final", "LLEN jobs", "1")
}
