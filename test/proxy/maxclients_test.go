package proxy

import (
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
	c, direct := clientOn(t, connect(t, sock)), talk.Dial(t, s)
	c.Want("SET balance 10", "OK")
	direct.Must("CONFIG", "SET", "maxclients", "1")
	if reply := c.Ask("WATCH balance"); reply[0] != '-' {
		t.Fatalf("WATCH without a connection: %s", reply)
	}
	direct.Must("INCRBY", "balance", "5")
	c.Want("MULTI", "OK")
	c.Want("SET balance 11", "QUEUED")
	c.Want("EXEC", "nil")
	c.Want("GET balance", "15")
	if strings.Contains(log.Text(), "times in a row") {
		t.Error("the backend was ejected")
	}
}
