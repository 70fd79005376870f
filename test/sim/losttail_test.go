package sim

import (
	"bytes"
	"fmt"
	"testing"

	"kvorum/rules/repl"
)

// The machine of a master fails again and again, and the end of its AOF is lost. The master gets everything that any
// of its replicas had, although connections break meanwhile and clients never stop writing.
func TestReplicasGiveTheLostEndBack(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagWorlds())
	back := int64(0)
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWorld(t, seed, 4)
		w.trace = append(w.trace, fmt.Sprint("seed ", seed))
		m := w.nodes[0]
		for _, n := range w.nodes[1:] {
			n.step(repl.ReplicaOf{Host: hostIP, Port: 0, By: "test"})
		}
		for range 5 {
			for range 1000 { // a snapshot that fails may be followed by a long rest
				if len(m.m.Online()) == 3 {
					break
				}
				w.run(1000)
			}
			for range lostMax { // replicas have the stream from their snapshot on, and the AOF loses less than this
				w.write(m)
			}
			w.run(1000)
			behind := w.rnd.Intn(6)
			if behind > 0 {
				w.cut[[2]int{0, behind}] = true // replica number behind, if there is one, does not get the newest writes
			}
			for range 1 + w.rnd.Intn(40) {
				w.write(m)
			}
			w.run(300)
			had := bytes.Clone(m.log)
			fulls := [4]int{}
			for i, n := range w.nodes {
				fulls[i] = n.fulls
			}
			clear(w.cut)
			w.restartFromAOF(m)
			back += int64(len(had) - len(m.log))
			for range 120 {
				if w.rnd.Intn(60) == 0 {
					w.sever(w.nodes[w.rnd.Intn(4)])
				}
				w.write(m)
				w.run(100)
			}
			if !bytes.HasPrefix(m.log, had) {
				w.fail("the master has lost what its replicas had: %q instead of %q", m.log, had)
			}
			if m.m.IsReplica() || m.paused || len(m.log) == len(had) {
				w.fail("the master does not accept writes: %+v", m.m.Link())
			}
			for i, n := range w.nodes {
				if i != behind && n.fulls != fulls[i] {
					w.fail("node %d was given all data", i)
				}
			}
		}
	}
	t.Logf("worlds %d to %d: %d bytes came back", first, last, back)
	if back == 0 && *flagSeed == 0 {
		t.Error("no log has lost anything")
	}
}

// The machine of a master fails soon after its replicas have got all data, so their streams may not reach back to the end
// of its AOF. They give all data then. What a replica has confirmed is never lost.
func TestReplicasGiveAllDataBack(t *testing.T) {
	first, last := seedRange(t, flagWorlds())
	fulls := 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWorld(t, seed, 2+int(seed%3))
		w.trace = append(w.trace, fmt.Sprint("seed ", seed))
		m := w.nodes[0]
		for range 20 {
			w.write(m)
		}
		for _, n := range w.nodes[1:] {
			n.step(repl.ReplicaOf{Host: hostIP, Port: 0, By: "test"})
		}
		w.run(3000)
		for range w.rnd.Intn(20) {
			w.write(m)
			w.run(int64(w.rnd.Intn(200)))
		}
		confirmed := m.base
		for _, p := range m.m.Peers() {
			confirmed = max(confirmed, p.Ack)
		}
		want := bytes.Clone(m.log[:confirmed-m.base])
		w.restartFromAOF(m)
		for range 40 {
			w.write(m)
			w.run(500)
		}
		if !bytes.HasPrefix(m.log, want) {
			w.fail("the master has lost some of the %d bytes that a replica had confirmed", len(want))
		}
		fulls += m.fulls
	}
	if *flagSeed == 0 && fulls == 0 {
		t.Errorf("no master of the worlds %d to %d was given all data", first, last)
	}
	t.Logf("worlds %d to %d: %d masters were given all data", first, last, fulls)
}
