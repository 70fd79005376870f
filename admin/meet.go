package admin

import (
	"net"
	"slices"
	"strings"
	"time"

	"kvorum/admin/wire"
	"kvorum/client/topology/nodetable"
)

// meetAgain is how long nodes may take to answer a CLUSTER MEET before they get another one.
const meetAgain = 5 * time.Second

// run introduces the nodes of a cluster to each other again after their addresses have changed.
func (op Meet) run(s *session) error {
	known := map[*node]nodetable.Table{} // what each node says about the others
	for _, w := range op.Nodes {
		n, err := parseAddress(w)
		if err != nil {
			return err
		}
		s.nodes = append(s.nodes, n)
		if err := n.connect(&s.Options); err != nil {
			return err
		}
		if err := n.checkIsCluster(); err != nil {
			return err
		}
		if known[n], err = n.load(); err != nil {
			return err
		}
	}
	if err := s.checkDistinct(); err != nil {
		return err
	}
	if err := s.checkOneCluster(known); err != nil {
		return err
	}
	if s.DryRun {
		s.wouldDo("%d nodes would be introduced to each other.", len(s.nodes))
		return nil
	}
	s.step(">>> Sending CLUSTER MEET messages\n")
	var next time.Time
	if err := s.await(func() bool {
		strangers := s.strangers()
		if len(strangers) > 0 && time.Now().After(next) {
			next = time.Now().Add(meetAgain)
			for _, pair := range strangers {
				_ = s.meet(pair[0], pair[1]) // the next turn tries again
			}
		}
		return len(strangers) == 0
	}); err != nil {
		return err
	}
	s.good("[OK] All %d nodes reach each other.\n", len(s.nodes))
	if err := s.open(s.nodes[0]); err != nil {
		return err
	}
	if err := s.inspect(true); err != nil {
		return err
	}
	return s.awaitServing()
}

// meetAnew introduces a new node to all others if the time next has come. An earlier CLUSTER MEET may have been lost with its peer.
func (s *session) meetAnew(added *node, next *time.Time) {
	if time.Now().Before(*next) {
		return
	}
	*next = time.Now().Add(meetAgain)
	// Debian resolves a host's own name to a loopback address, which is wrong on other hosts.
	isRemote := func(n *node) bool { return !net.ParseIP(n.conn.IP).IsLoopback() }
	allLocal := !slices.ContainsFunc(s.nodes, isRemote)
	for _, peer := range s.nodes {
		if peer != added && (allLocal || isRemote(peer)) {
			_ = s.meet(added, peer) // the next turn tries again
		}
	}
}

// checkDistinct returns an error if a node was named twice, perhaps by two of its addresses.
func (s *session) checkDistinct() error {
	for _, n := range s.nodes {
		if same := s.byID(n.ID); same != n {
			return wire.Failf("%s and %s are the same node.", same.address(), n.address())
		}
	}
	return nil
}

// checkOneCluster returns an error if the nodes are of several clusters, which would become one. It names members of the
// cluster that are not among the nodes.
func (s *session) checkOneCluster(known map[*node]nodetable.Table) error {
	found := []*node{s.nodes[0]} // nodes that know the first one, or of which it has heard through others
	for i := 0; i < len(found); i++ {
		for _, n := range s.nodes {
			if !slices.Contains(found, n) && (known[n].ByID(found[i].ID) != nil || known[found[i]].ByID(n.ID) != nil) {
				found = append(found, n)
			}
		}
	}
	for _, n := range s.nodes {
		if !slices.Contains(found, n) {
			return wire.Failf("Nodes %s and %s are not of the same cluster: neither knows the other. The command add-node adds empty nodes.", s.nodes[0].address(), n.address())
		}
	}
	missing := map[string]bool{}
	for _, lines := range known {
		for _, l := range lines {
			if s.byID(l.ID) == nil && !l.Is("handshake") && !missing[l.ID] {
				missing[l.ID] = true
				s.warn("*** The node %s, once at %s, is not among these. If it still exists, call the command with its address, too.\n", l.ID, l.Address())
			}
		}
	}
	return nil
}

// strangers returns pairs of nodes of which the first one does not reach the other.
func (s *session) strangers() (pairs [][2]*node) {
	for _, n := range s.nodes {
		lines, err := n.view()
		for _, other := range s.nodes {
			if other != n && (err != nil || !slices.ContainsFunc(lines, func(l nodetable.Node) bool {
				return l.ID == other.ID && l.Connected && !strings.Contains(l.FlagText(), "fail") && !l.Is("noaddr")
			})) {
				pairs = append(pairs, [2]*node{n, other})
			}
		}
	}
	return pairs
}
