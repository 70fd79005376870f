package proxy

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"kvorum/test/peer"
	"kvorum/test/talk"
)

// A backend at maxclients serves the connections that the proxy has, and refuses further ones.
func TestBackendAtMaxclientsKeepsItsKeysAndTransactionsStaySafe(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, log := start(t, pool{[]*peer.Server{s}, []string{patient, "auto_eject_hosts: true", "server_failure_limit: 1"}})
	c, other, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, sock)), talk.Dial(t, s)
	c.Want("SET balance 10", "OK")
	other.Want("GET balance", "10")
	direct.Must("CONFIG", "SET", "maxclients", "1")
	if reply := c.Ask("WATCH balance"); reply[0] != '-' {
		t.Fatalf("WATCH without a connection: %s", reply)
	}
	if _, err := c.Do("MULTI"); err == nil {
		t.Error("the client can go on with its transaction")
	}
	other.Want("GET balance", "10")
	if strings.Contains(log.Text(), "times in a row") {
		t.Error("the backend was ejected")
	}
}

// A new connection for each such transaction would use up the host's ports within a minute.
func TestTransactionsWithBlockingCommandsReuseTheirConnection(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{patient}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	const rounds = 100
	for range rounds {
		c.Want("MULTI", "OK")
		c.Want("RPUSH list a", "QUEUED")
		c.Want("BLPOP list 0", "QUEUED")
		c.Want("EXEC", "[1 [list a]]")
	}
	stats := direct.Ask("INFO stats")
	if !regexp.MustCompile(`total_connections_received:\d{1,2}\s`).MatchString(stats) {
		t.Errorf("%d transactions have made as many connections:\n%s", rounds, stats)
	}
}

// A server with a timeout closes idle connections.
func TestClosedIdleConnectionEjectsNoServer(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, log := start(t, pool{[]*peer.Server{s}, []string{patient, "auto_eject_hosts: true", "server_failure_limit: 1"}})
	c, direct := clientOn(t, connect(t, sock)), clientOn(t, connect(t, s.Sock()))
	c.Want("SET k v", "OK")
	direct.Ask("CLIENT KILL TYPE normal")
	c.AwaitIs("GET k", "v")
	if strings.Contains(log.Text(), "times in a row") {
		t.Error("the backend was ejected")
	}
}

// A client that repeats WAIT until it succeeds must not get a confirmation from a server that has lost its write.
func TestRepeatedWaitConfirmsNoLostWrite(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t)
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{patient}})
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
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{patient}})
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

// A wait for no replicas keeps the client's writes for a later WAIT, but not beyond the failure that it has reported.
func TestWaitForNoReplicasRecoversFromAFailure(t *testing.T) {
	t.Parallel()
	s := peer.StartKvorum(t, "--appendonly", "yes")
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{patient}})
	c := clientOn(t, connect(t, sock))
	c.Want("SET k v", "OK")
	if err := errors.Join(s.Kill(), s.StartAgain()); err != nil {
		t.Fatal(err)
	}
	c.AwaitIs("EXISTS none", "0")
	c.Want("WAIT 0 0", "0")
	c.Want("SET k w", "OK")
	c.Want("WAITAOF 1 0 0", "[1 0]")
}
