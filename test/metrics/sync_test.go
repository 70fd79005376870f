package metrics

import (
	"testing"

	"kvorum/internal/wait"
)

// A group of three that loses a replica still commits writes, and could no longer replace its master.
func TestMetricsTellWhetherAGroupCouldFailOver(t *testing.T) {
	const holds, possible = "kvorum_sync_promise_holds", "kvorum_sync_failover_possible"
	group := startGroup(t, 3)
	await := func(wantHolds, wantPossible float64) {
		t.Helper()
		var p page
		wait.For(t, "the master has the metrics", func() bool {
			p = group[0].page(t)
			return p.kinds[possible] == "gauge" && p.values[holds] == wantHolds && p.values[possible] == wantPossible
		}, func() { t.Log(p.text) })
	}
	await(1, 1)
	if err := group[2].Kill(); err != nil {
		t.Fatal(err)
	}
	await(1, 0)
}
