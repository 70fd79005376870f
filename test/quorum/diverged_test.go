package quorum

import (
	"slices"
	"testing"
)

// Both replicas lack UNLINK. The write is acknowledged only when a full resync has brought it to one of them, so it survives
// a failover.
func TestWriteThatReplicasCannotApplySurvivesAFailover(t *testing.T) {
	g := group{startMember(t, nil, "127.0.0.1", true, longTimeout...)}
	for range 2 {
		g = append(g, startMember(t, nil, "127.0.0.1", true, slices.Concat(longTimeout, []string{"--rename-command", "UNLINK", ""}, g[0].asMaster())...))
	}
	g.awaitWhole()
	g[0].want("SET k v", "OK")
	g[0].want("UNLINK k", "1")
	g[0].must(g[0].Kill())
	g[1].lead()
	g[1].await("SET other v", "OK")
	g[1].want("EXISTS k", "0")
}
