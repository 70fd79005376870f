package survey

import (
	"slices"
	"time"

	"kvorum/admin/text"
)

// sharedSpreads is how long a change of shared entries may take to reach all nodes.
const sharedSpreads = 5 * time.Second

// shared finds nodes whose shared entries are not in force, not saved, or not those of their peers.
func (d *diagnosis) shared() {
	nodes := d.Where(func(n *Node) bool { return n.HasData() && n.State == Answers })
	first := slices.IndexFunc(nodes, func(n *Node) bool { return n.HasShared })
	if first < 0 {
		return
	}
	settled := func(n *Node) bool { return d.confirmed(n.member.at.Sub(n.member.sharedAt), sharedSpreads) }
	for _, n := range nodes {
		info := n.member.info
		if info.Shared.Unsaved > 0 {
			d.add(Warning, n, text.Say("problem.shared.unsaved", n.Address), "")
		}
		if count := info.Shared.Drift; count > 0 {
			d.add(Warning, n, text.Say("problem.shared.drift", n.Address, count), "")
		}
		peer := nodes[first]
		if !d.Cluster {
			peer = d.Node(n.Master)
		}
		unlinked := n.Role == Replica && n.Link != "up"
		if peer == nil || peer.State != Answers || unlinked {
			continue
		}
		if info.Shared.Digest != peer.member.info.Shared.Digest && settled(n) && settled(peer) {
			d.add(Warning, n, text.Say("problem.shared.differs", n.Address, peer.Address), "")
		}
	}
}
