package cluster

import (
	"crypto/tls"
	"strconv"
	"testing"

	"kvorum/certs/certstest"
	connection "kvorum/client"
	"kvorum/test/peer"
)

// The plain port passes requests on with the node's certificate. Its clients do not get the user that this certificate names.
func TestPlainPortDoesNotLendTheNodesUser(t *testing.T) {
	t.Parallel()
	a := certstest.New(t)
	own := a.Both("node")
	c := start(t, "kk", "", func(bool, int, bool) *Node {
		return StartNode(t, true, "--cluster-plain-port", strconv.Itoa(peer.ReservePort(t)), "--tls-port", strconv.Itoa(peer.ReservePort(t)),
			"--tls-cert-file", own.Cert, "--tls-key-file", own.Key, "--tls-ca-cert-file", a.File, "--tls-auth-clients", "optional",
			"--tls-cluster", "yes", "--tls-auth-clients-user", "CN")
	})
	for _, n := range c.Masters {
		n.Must("ACL", "SETUSER", "node", "on", "~*", "+@all")
		n.Must("ACL", "SETUSER", "default", "-set")
	}
	raw, err := tls.Dial("tcp", plainAddress(c.Masters[0]), &tls.Config{RootCAs: a.Pool, ServerName: "localhost"})
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	plainClient{connection.New(raw, waitTimeout), t}.want(`
		GET {a} => $-1
		SET {a} 1 => -NOPERM
		SET {b} 1 => -NOPERM`)
}
