package proxy

import (
	"os"
	"strings"
	"sync"
	"testing"

	"kvorum/internal/wait"
	"kvorum/test/peer"
	"kvorum/test/talk"
)

// hideSocket makes new connections to a Unix socket fail until the end of the test, and leaves the open ones alone.
func hideSocket(t *testing.T, sock string) {
	t.Helper()
	if err := os.Rename(sock, sock+"~"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Rename(sock+"~", sock) }) // the server may have ended
}

func TestServerThatTakesNoFurtherConnectionIsNotEjected(t *testing.T) {
	t.Parallel()
	for _, shared := range []string{"shared_connections: 0", "shared_connections: 1"} {
		for _, fault := range []string{"maxclients", "no listener"} {
			t.Run(shared+", "+fault, func(t *testing.T) {
				t.Parallel()
				s := peer.StartKvorum(t)
				sock, log := start(t, pool{[]*peer.Server{s}, []string{longTimeout, shared, "auto_eject_hosts: true", "server_failure_limit: 1"}})
				c, other, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, sock)), talk.Dial(t, s)
				other.Ask("HELLO 3") // its requests need another connection
				c.Want("SET k v", "OK")
				if fault == "maxclients" {
					direct.Must("CONFIG", "SET", "maxclients", "1")
				} else {
					hideSocket(t, s.Sock())
				}
				for range 20 {
					other.Ask("GET k")
					c.Want("GET k", "v")
				}
				if strings.Contains(log.Text(), "times in a row") {
					t.Error("the backend was ejected")
				}
			})
		}
	}
}

// With preconnect, the open connection has carried no request yet.
func TestConnectionWithoutRequestsShowsThatAServerWorks(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, log := start(t, pool{[]*peer.Server{s}, []string{longTimeout, "redis_db: 1", "preconnect: true", "auto_eject_hosts: true", "server_failure_limit: 1"}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	direct.Await("CLIENT LIST", "cmd=select")
	hideSocket(t, s.Sock())
	c.Ask("HGETALL k")
	c.Ask("EXISTS k")
	if strings.Contains(log.Text(), "times in a row") {
		t.Error("the backend was ejected")
	}
}

// Scripts need a connection of their own, and no request shows that the open one is dead.
func TestIdleConnectionKeepsNoFailedServerInThePool(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, log := start(t, pool{[]*peer.Server{s}, []string{"timeout: 1000", "auto_eject_hosts: true", "server_failure_limit: 2"}})
	c := clientOn(t, connect(t, sock))
	c.AwaitIs("EXISTS k", "0")
	hideSocket(t, s.Sock())
	if err := s.Pause(); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the server is ejected", func() bool {
		c.Ask("EVAL return 1 k")
		return strings.Contains(log.Text(), "times in a row")
	})
	if err := s.Resume(); err != nil {
		t.Fatal(err)
	}
}

// A server with a timeout closes idle connections.
func TestClosedIdleConnectionEjectsNoServer(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, log := start(t, pool{[]*peer.Server{s}, []string{longTimeout, "auto_eject_hosts: true", "server_failure_limit: 1"}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	c.Want("SET k v", "OK")
	direct.Ask("CLIENT KILL TYPE normal")
	c.AwaitIs("GET k", "v")
	if strings.Contains(log.Text(), "times in a row") {
		t.Error("the backend was ejected")
	}
}

// The kernel accepts connections for a server that hangs, so one that times out may always find a newer one open.
func TestConnectionWithoutAReplyVouchesForNoServer(t *testing.T) {
	t.Parallel()
	s, clock := peer.StartKvorum(t), talk.Dial(t, peer.StartKvorum(t))
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{"timeout: 1000", "auto_eject_hosts: true", "server_failure_limit: 1"}})
	if err := s.Pause(); err != nil {
		t.Fatal(err)
	}
	var clients sync.WaitGroup
	for _, command := range []string{"GET", "HGETALL"} { // on two connections
		c := connect(t, sock)
		clients.Go(func() {
			for range 4 {
				if v, err := c.Do(command, "k"); err == nil && strings.Contains(string(v.Str), "ejected") {
					return
				}
			}
			t.Errorf("%s has timed out four times", command)
		})
		clock.Must("BLPOP", "none", "0.5") // the connections time out in turn
	}
	clients.Wait()
	if err := s.Resume(); err != nil {
		t.Fatal(err)
	}
}

// When the proxy closes its last connection to a server, it opens another one, which gets the error without a request.
func TestFullServerIsNotEjectedByAConnectionWithoutRequests(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, log := start(t, pool{[]*peer.Server{s}, []string{longTimeout, "auto_eject_hosts: true", "server_failure_limit: 1"}})
	blocked, c, direct := connect(t, sock), clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	c.Want("WATCH k", "OK") // shows that the server works: the end of a rejected connection may be noticed before its error
	if err := blocked.Send(request("BLPOP", "list", "0")); err != nil {
		t.Fatal(err)
	}
	direct.Await("INFO clients", "blocked_clients:1")
	direct.Want("CONFIG SET maxclients 1", "OK")
	blocked.Close()
	wait.For(t, "a connection is rejected", func() bool { return !strings.Contains(direct.Ask("INFO stats"), "rejected_connections:0") })
	direct.Want("CONFIG SET maxclients 100", "OK")
	c.AwaitIs("EXISTS list", "0")
	if strings.Contains(log.Text(), "times in a row") {
		t.Error("the backend was ejected")
	}
}
