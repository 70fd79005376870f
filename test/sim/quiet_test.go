package sim

import (
	"testing"

	"kvorum/rules/repl"
)

// While nobody writes, servers are called rarely: for the acknowledgements, for the PINGs, and for what these change. A
// write wakes them.
func TestQuietReplicationRests(t *testing.T) {
	const seconds = 100
	w := newWorld(t, 1, 4)
	for _, n := range w.nodes[1:3] {
		n.step(repl.ReplicaOf{Host: hostIP, Port: n.id - 1, By: "test"}) // node 3 stays alone
	}
	for _, n := range w.nodes {
		cfg := w.config(n.id)
		cfg.PingPeriod, cfg.Timeout = 10_000, 60_000
		n.step(repl.Configured{Config: cfg})
	}
	w.run(10_000)
	for _, n := range w.nodes {
		n.ticks = 0
	}
	w.run(seconds * 1000)
	for i, limit := range []int{seconds / 2, 2 * seconds, 3 * seconds / 2, seconds} {
		if n := w.nodes[i]; n.ticks > limit {
			t.Errorf("node %d was called %d times in %d seconds, not %d times", i, n.ticks, seconds, limit)
		}
	}
	w.write(w.nodes[0])
	w.run(1000)
	if w.nodes[0].ticks == 0 {
		t.Error("a write does not wake the master")
	}
}
