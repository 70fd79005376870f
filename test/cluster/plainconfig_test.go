package cluster

import (
	"strconv"
	"testing"

	"kvorum/test/peer"
)

// A blocking command needs a new connection from the node to itself, at the port that the node has now.
func TestPlainPortFollowsThePortOfItsNode(t *testing.T) {
	t.Parallel()
	n := startPlain(t, "k", "").Masters[0]
	n.Must("CONFIG", "SET", "timeout", "600") // after a first change, hooks run only for the directives that they follow
	n.Must("CONFIG", "SET", "port", strconv.Itoa(peer.ReservePort(t)))
	dialPlain(t, n).want("RPUSH list a => :1\nBLPOP list 0 => *2 $4 list $1 a")
}
