package proxy

import (
	"errors"
	"os"
	"regexp"
	"testing"

	"kvorum/test/cluster"
	"kvorum/test/peer"
)

// WAITAOF stands for WAIT in these tests: it needs no replica.

func TestWaitNoticesARestartAfterAnyKindOfWrite(t *testing.T) {
	t.Parallel()
	for name, write := range map[string][]string{
		"shared connection":  {"SET k v"},
		"private connection": {"WATCH k", "MULTI", "SET k v", "EXEC"},
		"closed connection":  {"MULTI", "SELECT 1", "SET k v", "EXEC", "SELECT 0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := peer.StartKvorum(t, "--appendonly", "yes")
			sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout}})
			c := clientOn(t, connect(t, sock))
			run := func(requests ...string) {
				for _, request := range requests {
					c.Ask(request)
				}
			}
			run(write...)
			c.Want("WAITAOF 1 0 0", "[1 0]")
			run("WAIT 0 0")
			run(write...)
			c.AwaitIs("EXISTS none", "0")
			if err := errors.Join(s.Kill(), s.StartAgain()); err != nil {
				t.Fatal(err)
			}
			c.AwaitIs("EXISTS none", "0")
			run("SET a 1", "MULTI", "SET b 1", "EXEC")
			c.Want("WAITAOF 1 0 0", "[0 0]")
		})
	}
}

// The server closes the connection for scripts as idle, while the ordinary one goes on working.
func TestWaitIgnoresAClosedConnectionOfAWorkingServer(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	c.Want("EXISTS k", "0")
	c.Want("EVAL return(redis.call('incr',KEYS[1])) 1 k", "1")
	id := regexp.MustCompile(`id=(\d+) addr[^\n]* cmd=eval`).FindStringSubmatch(direct.Ask("CLIENT LIST"))
	if id == nil {
		t.Fatal("the connection for scripts is gone")
	}
	direct.Want("CLIENT KILL ID "+id[1], "1")
	c.Await("INFO all", "faults=1,")
	c.Want("GET k", "1")
	c.Want("WAITAOF 1 0 0", "[1 0]")
}

// A client that repeats WAIT until it succeeds must not get a confirmation from a server that has lost its write.
func TestRepeatedWaitConfirmsNoLostWrite(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout}})
	c := clientOn(t, connect(t, sock))
	c.Want("SET k v", "OK")
	if err := errors.Join(s.Kill(), s.StartAgain()); err != nil {
		t.Fatal(err)
	}
	c.AwaitIs("EXISTS k", "0")
	c.Want("WAIT 1 1", "0")
	c.Want("WAIT 1 1", "0")
	if _, err := c.Do("PING"); err == nil {
		t.Error("the client can go on asking")
	}
}

// The server closes the private connection of a transaction as idle, while the shared one goes on working.
func TestWaitIgnoresAClosedPrivateConnection(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	c.Want("SET k v", "OK")
	c.Want("WATCH k", "OK")
	c.Want("MULTI", "OK")
	c.Want("INCR n", "QUEUED")
	c.Want("EXEC", "[1]")
	c.Want("INCR n", "2")
	id := regexp.MustCompile(`id=(\d+) addr[^\n]* cmd=exec `).FindStringSubmatch(direct.Ask("CLIENT LIST"))
	if id == nil {
		t.Fatal("the private connection is gone")
	}
	direct.Want("CLIENT KILL ID "+id[1], "1")
	c.Want("GET n", "2") // the proxy notices the end meanwhile
	c.Want("WAITAOF 1 0 0", "[1 0]")
}

// A newer write does not make up for a lost one: WAIT is about all writes of the connection.
func TestWaitAfterANewWriteConfirmsNoLostOne(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout}})
	c := clientOn(t, connect(t, sock))
	c.Want("SET k v", "OK")
	if err := errors.Join(s.Kill(), s.StartAgain()); err != nil {
		t.Fatal(err)
	}
	c.AwaitIs("EXISTS none", "0")
	c.Want("WAIT 0 0", "0")
	c.Want("SET other w", "OK")
	c.Want("WAITAOF 1 0 0", "[0 0]")
	if _, err := c.Do("PING"); err == nil {
		t.Error("the client stays on a connection whose WAIT cannot succeed")
	}
}

// The master's host vanishes without closing its connections, and another one takes its address.
func TestWaitNoticesAnotherServerAtTheAddress(t *testing.T) {
	t.Parallel()
	first, second := peer.StartKvorum(t, "--appendonly", "yes"), peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := start(t, pool{[]*peer.Server{first}, []string{"timeout: 1000"}})
	c := clientOn(t, connect(t, sock))
	c.AwaitIs("SET k v", "OK")
	hideSocket(t, first.Sock())
	if err := errors.Join(first.Pause(), os.Symlink(second.Sock(), first.Sock())); err != nil {
		t.Fatal(err)
	}
	c.Want("WAITAOF 1 0 0", "[0 0]")
	if err := first.Resume(); err != nil {
		t.Fatal(err)
	}
}

// The host vanishes after a write through a private connection that the proxy has lent to a blocked client since.
func TestWaitDoesNotTrustALentConnection(t *testing.T) {
	t.Parallel()
	first, second := peer.StartKvorum(t, "--appendonly", "yes"), peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := startIn(t, []string{"GOMAXPROCS=1"}, pool{[]*peer.Server{first}, []string{"timeout: 2000"}})
	c, blocked, direct := clientOn(t, connect(t, sock)), connect(t, sock), clientOn(t, connect(t, first.Sock()))
	c.AwaitIs("EXISTS k", "0")
	for _, request := range []string{"WATCH k", "MULTI", "SET k v", "EXEC"} {
		c.Ask(request)
	}
	if err := blocked.Send(request("BLPOP", "list", "0")); err != nil {
		t.Fatal(err)
	}
	direct.Await("INFO clients", "blocked_clients:1")
	hideSocket(t, first.Sock())
	if err := errors.Join(first.Pause(), os.Symlink(second.Sock(), first.Sock())); err != nil {
		t.Fatal(err)
	}
	c.Want("WAITAOF 1 0 0", "[0 0]")
	if err := first.Resume(); err != nil {
		t.Fatal(err)
	}
}

// The client's write went through a private connection, which a blocked client has borrowed since. No shared one is as old.
func TestWaitAsksASharedConnectionThatIsNewerThanTheWrite(t *testing.T) {
	t.Parallel()
	first, second := peer.StartKvorum(t, "--appendonly", "yes"), peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := startIn(t, []string{"GOMAXPROCS=1"}, pool{[]*peer.Server{first}, []string{"timeout: 2000"}})
	c, blocked, direct := clientOn(t, connect(t, sock)), connect(t, sock), clientOn(t, connect(t, first.Sock()))
	for _, request := range []string{"WATCH k", "MULTI", "SET k v", "EXEC"} {
		c.Ask(request)
	}
	if err := blocked.Send(request("BLPOP", "list", "0")); err != nil {
		t.Fatal(err)
	}
	direct.Await("INFO clients", "blocked_clients:1")
	c.AwaitIs("EXISTS none", "0")
	hideSocket(t, first.Sock())
	if err := errors.Join(first.Pause(), os.Symlink(second.Sock(), first.Sock())); err != nil {
		t.Fatal(err)
	}
	c.Want("WAITAOF 1 0 0", "[0 0]")
	if err := first.Resume(); err != nil {
		t.Fatal(err)
	}
}

// The host vanishes after a write through a private connection, which is the proxy's only one so far.
func TestWaitNoticesAnotherServerAfterAPrivateWrite(t *testing.T) {
	t.Parallel()
	first, second := peer.StartKvorum(t, "--appendonly", "yes"), peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := start(t, pool{[]*peer.Server{first}, []string{longTimeout}})
	c := clientOn(t, connect(t, sock))
	c.wantExec("[OK OK]", "SELECT 1", "SET k v") // the proxy closes the connection afterwards
	hideSocket(t, first.Sock())
	must(t, os.Symlink(second.Sock(), first.Sock()))
	must(t, first.Pause())
	c.Say("WAITAOF 1 0 0")
	clientOn(t, connect(t, second.Sock())).Await("INFO commandstats", "cmdstat_waitaof")
	must(t, first.Kill())
	c.WantNext("[0 0]")
}

// One master has a replica, and the other one has none.
func TestWaitCoversAllMastersThatTheClientHasWrittenTo(t *testing.T) {
	t.Parallel()
	nodes := cluster.Start(t, "kk", "k", "--appendonly", "yes")
	d := behindCluster(t, nodes, longTimeout)
	c := d.client(t)
	replicated, alone := c.keyAt("k", nodes.Masters[0].Port), c.keyAt("k", nodes.Masters[1].Port)

	c.Want("SET "+replicated+" 1", "OK")
	c.Want("WAIT 1 0", "1")
	c.Want("SET "+alone+" 1", "OK")
	c.wantExec("[1 0]", "GET "+replicated, "WAIT 1 0")
	c.wantExec("[0]", "WAIT 1 0")

	c = d.client(t)
	c.Want("SET "+alone+" 1", "OK")
	c.Want("WAITAOF 1 0 0", "[1 0]")
	c.Want("SET "+replicated+" 1", "OK")
	c.Want("WAIT 1 50", "0")
}
