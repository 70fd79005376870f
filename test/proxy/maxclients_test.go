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
