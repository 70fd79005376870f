package sim

import (
	"bytes"
	"flag"
	"fmt"
	"slices"
	"testing"

	"kvorum/internal/need"
	"kvorum/rules/repl"
)

var (
	flagSeed   = flag.Uint64("seed", 0, "the one world to run; 0: many")
	flagWorlds = need.CountFlag("worlds", 30, 300, "how many worlds")
)

const (
	reachBytes = 400 // bytes of the stream that a master keeps for partial resynchronizations
	delayMax   = 60
	resendMs   = 50
	payloadMs  = 300 // longest time that a snapshot takes
	loadMs     = 100 // longest time that loading a snapshot takes
	lostMax    = 60  // most bytes that an AOF loses
	// unnoticedMs is the longest time for which a replica does not notice that the machine of its master has failed.
	unnoticedMs = 6000
)

// sever ends the connection between a replica and its master, if there is one.
func (w *world) sever(n *node) {
	if c := n.up; c != nil && c.replicaUp {
		n.linkLost(c)
		w.after(w.delay(), func() { c.master.lose(c) })
	}
}

// disturb causes a random fault.
func (w *world) disturb() {
	a, b := w.rnd.Intn(len(w.nodes)), w.rnd.Intn(len(w.nodes))
	switch w.rnd.Intn(9) {
	case 0:
		if a != b {
			w.cut[[2]int{min(a, b), max(a, b)}] = true
		}
	case 1, 2:
		clear(w.cut)
	case 3:
		w.nodes[a].step(repl.NoOne{By: "test"})
	case 4:
		if a != b && !w.above(b, a) {
			w.nodes[a].step(repl.ReplicaOf{Host: hostIP, Port: b, By: "test"})
		}
	case 6:
		w.restartFromAOF(w.nodes[a])
	case 5:
		w.sever(w.nodes[a])
	default:
		for range w.rnd.Intn(40) {
			w.write(w.nodes[a])
		}
	}
}

// above reports whether node a is a replica of node b, directly or through others.
func (w *world) above(a, b int) bool {
	for range w.nodes {
		if a == b {
			return true
		}
		l := w.nodes[a].m.Link()
		if l.Host == "" {
			return false
		}
		a = l.Port
	}
	return true
}

// R1 holds whatever happens; after the repair all servers have the same data.
func TestReplicationUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagWorlds())
	fulls := 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWorld(t, seed, 2+int(seed%4))
		w.trace = append(w.trace, fmt.Sprint("seed ", seed))
		for range 150 {
			w.disturb()
			w.run(int64(w.rnd.Intn(700)))
		}
		w.heal()
		for _, n := range w.nodes {
			fulls += n.fulls
		}
	}
	t.Logf("worlds %d to %d: %d full synchronizations", first, last, fulls)
}

// heal repairs the network and makes all servers replicas below node 0, in chains. Then all must
// reach the same data.
func (w *world) heal() {
	clear(w.cut)
	w.nodes[0].step(repl.NoOne{By: "test"})
	for i, n := range w.nodes[1:] {
		to := w.rnd.Intn(i + 1)
		if l := n.m.Link(); l.Host == "" || l.Port != to || n.m.Recovering() {
			n.step(repl.NoOne{By: "test"})
			n.step(repl.ReplicaOf{Host: hostIP, Port: to, By: "test"})
		}
	}
	const timeoutMinutes = 16 // minutes: a replica whose synchronizations fail again and again rests for up to 15
	for minute := 1; ; minute++ {
		w.run(60_000)
		w.write(w.nodes[0])
		least := len(w.nodes[0].log)
		w.run(5000)
		late := slices.IndexFunc(w.nodes, func(n *node) bool { return len(n.log) < least || !bytes.HasPrefix(w.nodes[0].log, n.log) })
		if late < 0 {
			return
		}
		if n := w.nodes[late]; minute == timeoutMinutes {
			w.fail("node %d has %d bytes, node 0 %d; link %+v", n.id, len(n.log), len(w.nodes[0].log), n.m.Link())
		}
	}
}
