package quorum

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
)

// The faults in which an address passes to another server, as the IP addresses of pods do.

// conversionTime is how long Sentinels may take to send REPLICAOF to a master at the address of a replica.
const conversionTime = 12 * time.Second

// place is where a server listens.
type place struct{ machine, port, busPort, plainPort int }

func (n *node) place() place { return place{n.machine, n.port, n.busPort, n.plainPort} }

// addressesMayChange reports whether a site gets these faults. In plain replication, replicas follow whoever has the master's address.
func (s *site) addressesMayChange() bool {
	return s.topology == clustered || (s.topology == sentinels && *slowFaults)
}

// move gives a server that is down another address. It keeps its files.
func (s *site) move(n *node, to place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := n.filesOfPort()
	n.machine, n.host, n.port = to.machine, s.net.Host(to.machine), to.port
	if n.busPort != 0 {
		n.busPort, n.plainPort = to.busPort, to.plainPort
	}
	n.SetCommand(s.command(n)...)
	for _, line := range n.addressLines() {
		n.editConfig(strings.Fields(line)[0], line)
	}

	// A pod keeps its port, and so finds these files again. Here the port changes only because servers share hosts.
	for i, path := range n.filesOfPort() {
		if err := os.Rename(before[i], path); !os.IsNotExist(err) {
			n.must(err)
		}
	}
}

// filesOfPort returns the paths that have the server's port in them: the group file, and the record of the data directory.
func (n *node) filesOfPort() []string {
	return []string{n.stateFile(), filepath.Join(n.dir, fmt.Sprintf("kvorum-%d.json", n.port))}
}

// swapPartners returns the servers with which one of a shard can swap addresses.
func (s *site) swapPartners(sh *shard, n *node) (partners []*node) {
	// Without an AOF, one server has to keep the data in memory.
	if len(sh.nodes) > 2 || s.persistence == always {
		partners = sh.without(n)
	}

	// The servers of each shard stay on different hosts.
	occupy := func(nodes []*node, machine int) bool {
		return slices.ContainsFunc(nodes, func(n *node) bool { return n.machine == machine })
	}
	for _, other := range s.shards {
		partners = append(partners, where(other.nodes, func(p *node) bool {
			return other != sh && !occupy(sh.without(n), p.machine) && !occupy(other.without(p), n.machine)
		})...)
	}
	return partners
}

// swapAddresses kills two servers, and starts each at the address of the other one.
func (o *operator) swapAddresses(sh *shard, n *node) []event {
	partner := pick(o.random, o.swapPartners(sh, n))
	swap := func() {
		first, second := n.place(), partner.place()
		o.move(n, second)
		o.move(partner, first)
		o.note("fault: %s and %s have swapped addresses", n, partner)
	}
	events := o.crash(0, n, partner) // two kills and two starts
	if o.random.IntN(2) == 0 {
		events[3].after = o.outage()
	}
	return slices.Insert(events, 2, event{do: swap})
}

// replaceByUnrelated kills a server, and lets the master of another application have its address for a while. That one must stay a
// master, and neither lose nor gain a key.
func (o *operator) replaceByUnrelated(_ *shard, n *node) []event {
	other, digest := o.prepareUnrelated(n.place())
	arrive := func() {
		o.kill(n)
		o.note("fault: an unrelated server gets the address %s; it is a cluster node: %v", n, other.busPort != 0)
		o.start(other)
	}
	leave := func() {
		if role := other.status().Role; role != nodeinfo.Master || other.ask("DEBUG DIGEST") != digest {
			o.fail("the unrelated server at %s has changed: it is a %s with the keys %.200s\n%s", other, role, other.ask("KEYS *"), other.Log())
		}
		o.kill(other)
		o.note("fault: the unrelated server is gone")
		o.start(n)
	}

	var stay time.Duration
	if o.topology == sentinels && o.random.IntN(2) == 0 {
		stay = conversionTime
	}
	// endure may replace the outage by the time until writes are back. The stay comes on top of either.
	return []event{{do: arrive}, {after: o.outage(), do: func() {}}, {after: stay, do: leave}}
}

// prepareUnrelated returns a server that is down and will start at a place, and the digest of its saved data. Beside a cluster it may
// be the only node of another one.
func (o *operator) prepareUnrelated(at place) (n *node, digest string) {
	inCluster := o.topology == clustered && o.random.IntN(2) == 0
	n = o.startServer(at.machine, inCluster)
	if inCluster {
		o.order(n, fmt.Sprint("CLUSTER ADDSLOTSRANGE 0 ", slot.Count-1))
	}
	o.order(n, "MSET {unrelated}1 a {unrelated}2 b")
	digest = n.ask("DEBUG DIGEST")
	o.stop(n)
	at.plainPort = n.plainPort // the clients of the test would write to it there by themselves
	o.move(n, at)
	return n, digest
}
