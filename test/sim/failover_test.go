package sim

import (
	"fmt"
	"testing"

	"kvorum/rules/repl"
)

// A master and a replica change places while connections break and clients write to every server
// that accepts it. In the end there is one master, which has every write.
func TestFailoverUnderFaults(t *testing.T) {
	first, last := seedRange(t, flagWorlds())
	changed := 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWorld(t, seed, 3)
		w.trace = append(w.trace, fmt.Sprint("seed ", seed))
		old := w.nodes[0]
		for _, n := range w.nodes[1:] {
			n.step(repl.ReplicaOf{Host: hostIP, Port: 0, By: "test"})
		}
		w.run(20_000)
		f := repl.Failover{Host: hostIP, Port: 1}
		for w.now < 200_000 && old.m.CheckFailover(f) != "" {
			w.run(1000) // the master lets a replica wait for a minute whose snapshots have failed
		}
		written := 0
		write := func() {
			for _, n := range w.nodes {
				if w.write(n) {
					written++
				}
			}
		}
		write()
		if text := old.m.CheckFailover(f); text != "" {
			w.fail("%s", text)
		}
		old.step(f)
		for range 30 {
			switch w.rnd.Intn(5) {
			case 0:
				w.cut[[2]int{0, 1}] = true
			case 1, 2:
				w.sever(w.nodes[w.rnd.Intn(len(w.nodes))])
			default:
				clear(w.cut)
			}
			write()
			w.run(int64(w.rnd.Intn(200)))
		}
		clear(w.cut)
		w.run(60_000)
		masters := 0
		for _, n := range w.nodes {
			if n.m.IsReplica() {
				continue
			}
			masters++
			if have := n.writes(); have != written {
				w.fail("node %d has %d of %d writes", n.id, have, written)
			}
		}
		if masters != 1 || old.m.FailoverState() != repl.FailoverNone {
			w.fail("%d masters, %s", masters, old.m.FailoverState())
		}
		if old.m.IsReplica() {
			changed++
		}
	}
	t.Logf("worlds %d to %d: %d times they have changed places", first, last, changed)
	if changed == 0 && *flagSeed == 0 {
		t.Error("no failover has come to its end")
	}
}
