package sim

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/rules/cluster"
	"kvorum/rules/crash"
	"kvorum/rules/sentinel"
)

// Latency, packet loss, and firewalls that refuse connections to a server that works.

const (
	reasonRefused     = "Connection refused"
	retransmitMs      = 200 // TCP's first retransmission timeout
	falseRefusalShare = 4   // with fast failover, one random fault in so many is rejectFalsely
)

type network struct {
	latencyMax  int // ms; 0: delayMax
	lossPercent int
	rejected    [][2]int // pairs of hosts that refuse each other's connections
}

// delay returns how long a message takes, with its retransmissions.
func (w *world) delay() int64 {
	ms := 1 + int64(w.rnd.Intn(cmp.Or(w.latencyMax, delayMax)))
	for timeout := int64(retransmitMs); w.lossPercent > 0 && w.rnd.Intn(100) < w.lossPercent; timeout *= 2 {
		ms += timeout
	}
	return ms
}

func (w *world) rejects(a, b int) bool {
	return slices.Contains(w.rejected, [2]int{a, b}) || slices.Contains(w.rejected, [2]int{b, a})
}

// hosts returns the IDs of all servers and Sentinels.
func (w *world) hosts() (ids []int) {
	for _, n := range w.nodes {
		ids = append(ids, n.id)
	}
	for _, g := range w.guards {
		ids = append(ids, g.id)
	}
	return ids
}

// rejectAtServer makes a server look crashed to some hosts. Its clients and replication links stay, so it goes on committing writes.
func (w *world) rejectAtServer(id int, from ...int) {
	w.note("%d rejects %v", id, from)
	for _, other := range from {
		w.rejected = append(w.rejected, [2]int{id, other})
	}
	for _, s := range w.nodes[id].sessions {
		if w.rejects(id, s.from.id) {
			s.lose()
		}
	}
}

// rejectAtNode is rejectAtServer in a cluster.
func (r *ring) rejectAtNode(id int, from ...int) {
	r.rejectAtServer(id, from...)
	links := r.members[id].links
	for _, link := range slices.Sorted(maps.Keys(links)) {
		if c := links[link]; c.peer != nil && r.rejects(id, c.peer.owner.id) {
			c.pass(c.peer.drop)
			c.peer.pass(c.drop)
		}
	}
}

// rejectFalsely has a server reject most hosts for a while.
func (w *world) rejectFalsely(id int, reject func(id int, from ...int)) {
	reject(id, slices.DeleteFunc(w.hosts(), func(other int) bool { return other == id || w.rnd.Intn(5) == 0 })...)
	w.after(int64(w.rnd.Intn(6000)), func() { w.rejected = nil })
}

// probe calls accepted if a connection succeeds, as it does also at a process that stands still.
func (w *world) probe(from, to int, listens func() bool, accepted func()) {
	w.after(w.delay(), func() {
		if w.open(from, to) && w.open(to, from) && !w.rejects(from, to) && listens() {
			accepted()
		}
	})
}

// acknowledge is called when a message has reached the receiver's host, whether or not its process reads.
func (w *world) acknowledge(d *direction, from, to int) {
	if w.open(from, to) && w.open(to, from) {
		d.ackedAt = w.now
	}
}

// delivery returns what TCP knows about the messages of a direction.
func (w *world) delivery(d *direction) crash.Delivery {
	return crash.Delivery{Known: true, Awaited: d.last > d.ackedAt, AckedAgoMs: w.now - d.ackedAt, RoundTripMs: 2 * int64(cmp.Or(w.latencyMax, delayMax))}
}

func (g *guard) stepUnlessFrozen(e sentinel.Event) {
	if !g.frozen {
		g.step(e)
	}
}

func (n *member) stepUnlessFrozen(e cluster.Event) {
	if !n.frozen {
		n.step(e)
	}
}

func (n *member) checkDelivery(check cluster.CheckDelivery) {
	n.r.after(0, func() {
		checked := cluster.DeliveryChecked{Node: check.Node}
		if c := n.links[check.Link]; c != nil && c.peer != nil {
			checked.Delivery = n.r.delivery(&c.out)
		}
		n.stepUnlessFrozen(checked)
	})
}

func (n *member) probe(p cluster.Probe) {
	other := n.r.members[p.Port-busPort]
	listens := func() bool { return other.up && other.ip == p.IP }
	n.r.probe(n.id, other.id, listens, func() { n.stepUnlessFrozen(cluster.Probed{Node: p.Node}) })
}
