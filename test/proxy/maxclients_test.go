package proxy

import (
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
	sock, log := start(t, pool{[]*peer.Server{s}, []string{longTimeout, "auto_eject_hosts: true", "server_failure_limit: 1"}})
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
	sock, _ := start(t, pool{[]*peer.Server{s}, []string{longTimeout}})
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
