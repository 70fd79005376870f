package sim

import (
	"bytes"
	"fmt"
	"testing"

	"kvorum/rules/repl"
)

// position is what an observer has: the data of a server at a replication ID and an offset.
type position struct {
	id   string
	end  int64
	data []byte
}

// attachment is an observer that a server has accepted, with the replication ID that it was told.
type attachment struct {
	peer repl.PeerID
	m    *repl.Machine
	position
}

// observers are followers without connections: their requests go straight to the machines.
type observers struct {
	w         *world
	positions []position // the newest last
	attached  map[*node]attachment
	ancestral int // partial resyncs from an ID before the second one
}

const positionsMax = 40

// serves reports whether a server would answer PSYNC now, with a stream that it has recorded.
func (n *node) serves() bool {
	return n.m.Kept() && !n.m.Recovering() && (!n.m.IsReplica() || n.m.Link().State == repl.LinkConnected)
}

func (n *node) position() position {
	id, _, _ := n.m.ReplIDs()
	return position{id, n.end(), bytes.Clone(n.log)}
}

// ask lets an observer ask a server for the stream after an earlier position of any server. R1: if the server agrees, the
// observer's data are the beginning of the server's.
func (o *observers) ask(n *node) {
	w := o.w
	if !n.serves() || len(o.positions) == 0 {
		return
	}
	p := o.positions[w.rnd.Intn(len(o.positions))]
	id, id2, _ := n.m.ReplIDs()
	_, before, _ := n.m.Syncs()
	w.conns++
	peer := w.conns
	n.step(repl.Psync{Peer: peer, ID: p.id, Offset: p.end + 1, Info: repl.PeerInfo{Addr: "observer:1", EOF: true, PSYNC2: true, Observer: true}})
	if _, after, _ := n.m.Syncs(); after == before {
		n.step(repl.PeerGone{Peer: peer})
		return
	}
	if n.base+int64(len(p.data)) != p.end || !bytes.HasPrefix(n.log, p.data) {
		w.fail("node %d continues %s at %d, which has other data", n.id, p.id, p.end)
	}
	if p.id != id && p.id != id2 {
		o.ancestral++
	}
	if old, ok := o.attached[n]; ok {
		n.step(repl.PeerGone{Peer: old.peer})
	}
	o.attached[n] = attachment{peer, n.m, n.position()}
}

// observe notes the position of a server, and checks that its observer still gets the stream that it was promised.
func (o *observers) observe(n *node) {
	if a, ok := o.attached[n]; ok && a.m == n.m && n.m.Observers() > 0 {
		if id, _, _ := n.m.ReplIDs(); id != a.id || !bytes.HasPrefix(n.log, a.data) {
			o.w.fail("node %d has the ID %s, and still serves an observer of %s", n.id, id, a.id)
		}
		n.step(repl.Ack{Peer: a.peer, Offset: n.end(), Synced: -1})
	}
	if n.serves() {
		o.positions = append(o.positions[max(0, len(o.positions)+1-positionsMax):], n.position())
	}
}

// No observer continues a diverged history, however many failovers, restarts and full resyncs it has missed.
func TestObserversUnderFaults(t *testing.T) {
	t.Parallel()
	first, last := seedRange(t, flagWorlds())
	ancestral := 0
	for seed := first; seed <= last && !t.Failed(); seed++ {
		w := newWorld(t, seed, 2+int(seed%4))
		w.trace = append(w.trace, fmt.Sprint("seed ", seed))
		o := &observers{w: w, attached: map[*node]attachment{}}
		for range 150 {
			w.disturb()
			w.run(int64(w.rnd.Intn(700)))
			for _, n := range w.nodes {
				o.observe(n)
				o.ask(n)
			}
		}
		w.heal()
		ancestral += o.ancestral
	}
	t.Logf("worlds %d to %d: %d partial resyncs from ancestors", first, last, ancestral)
	if ancestral == 0 && *flagSeed == 0 {
		t.Error("no observer has continued from an ancestor")
	}
}
