package quorum

import (
	"testing"
)

// Members must reach each other whatever keeps clients out.

// With replica-serve-stale-data no, the members that have left their master refuse clients and serve the candidate.
func TestCandidateCopiesFromStaleReplicas(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, "--replica-serve-stale-data", "no")
	master := g[0]
	master.want("SET k 1", "OK")
	master.must(master.Kill())
	for _, replica := range g[1:] {
		replica.await("GET k", "-MASTERDOWN")
		replica.want("PING", "-MASTERDOWN")
		replica.want("PSYNC ? -1", "-MASTERDOWN")
	}

	// The master starts without data, and cannot be elected while one replica is paused.
	master.must(g[2].Pause())
	master.must(master.StartAgain())
	reader := master.send("GET k")
	master.want("PING", "PONG")
	master.want("CONFIG SET min-sync-timeout 100", "OK")
	reader.want("-NOREPLICAS")
	master.want("CONFIG SET min-sync-timeout 600000", "OK")

	master.must(g[2].Resume())
	master.await("GET k", "1")
	g.awaitWhole().want("SET k 2", "OK")
}
