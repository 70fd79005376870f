package proxy_test

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/wait"
	"kvorum/proxy"
	"kvorum/resp"
	"kvorum/server/servertest"
)

// talkTo returns a client of a server itself.
func talkTo(t *testing.T, s *servertest.Instance) *talker {
	c, err := net.Dial("unix", s.Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &talker{t, c, resp.NewReplyReader(c)}
}

// awaitReaders waits until a server has so many connections whose last command was GET.
func (c *talker) awaitReaders(count int) {
	c.t.Helper()
	wait.For(c.t, fmt.Sprint(count, " connections that have read"), func() bool { return strings.Count(c.ask("CLIENT LIST"), " cmd=get ") == count })
}

// Eight event loops with clients of four databases need as many connections as the pool says, and every request runs in its client's database.
func TestLoopsAndDatabasesShareConnections(t *testing.T) {
	const loops, databases, rounds = 8, 4, 200
	s := servertest.Start(t)
	r, direct := startRigWithLoops(t, loops, proxy.PoolOptions{Place: placesOf(s), SharedConnections: 2}), talkTo(t, s)
	var clients []*talker
	for i := range loops * databases {
		clients = append(clients, r.client())
		clients[i].want(fmt.Sprint("SELECT ", i/loops), "OK")
	}
	var all sync.WaitGroup
	for i, c := range clients {
		all.Go(func() {
			key, long := fmt.Sprint("k", i), strings.Repeat("v", 100_000*(i%3)+1)
			for n := 1; n <= rounds; n++ {
				c.want("MULTI", "OK", "INCR "+key, "QUEUED", "INCR sum", "QUEUED", "EXEC", fmt.Sprint(n, " "))
			}
			c.want("SET "+key+" "+long, "OK", "GET "+key, long)
		})
	}
	all.Wait()
	for db := range databases {
		direct.want(fmt.Sprint("SELECT ", db), "OK", "GET sum", fmt.Sprint(loops*rounds), "DBSIZE", fmt.Sprint(loops+1))
	}
	direct.awaitReaders(2)
	count := strings.Count(direct.ask("CLIENT LIST"), "\n") - 1 // with those that the loops have borrowed to check SELECT
	if info := clients[0].ask("INFO proxy"); !strings.Contains(info, fmt.Sprint("connections=", count, ",")) {
		t.Errorf("INFO proxy does not count %d connections:\n%s", count, info)
	}
	r.reload(func(o *proxy.PoolOptions) { o.SharedConnections = 1 })
	for _, c := range clients {
		c.want("GET sum", fmt.Sprint(loops*rounds))
	}
	direct.awaitReaders(1)
}

// A server that refuses SELECT gets no request in the wrong database.
func TestRefusedSelectOnASharedConnection(t *testing.T) {
	s := servertest.Start(t)
	r, direct := startRig(t, proxy.PoolOptions{Place: placesOf(s), SharedConnections: 1}), talkTo(t, s)
	first, second := r.client(), r.client()
	second.want("SELECT 1", "OK", "SET k one", "OK", "SELECT 99", "ERR DB index is out of range")
	first.want("SET k zero", "OK")
	direct.want("ACL SETUSER default -select", "OK")
	second.want("SET k wrong", "NOPERM")
	first.want("GET k", "zero")
	direct.want("ACL SETUSER default +select", "OK")
	second.want("GET k", "one")
	direct.awaitReaders(1)
}
