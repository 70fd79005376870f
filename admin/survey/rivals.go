package survey

// Outside of a cluster, nothing keeps two servers from being masters of the same data. Each finds itself healthy.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/text"
	"kvorum/base/lineage"
)

// sharesHistory reports whether two servers have had the same data.
func sharesHistory(a, b *Node) bool {
	dataset := a.Status.Identity.Dataset
	if dataset != "" && dataset == b.Status.Identity.Dataset {
		return true
	}
	wereLinked := a.member.followed == b.member || b.member.followed == a.member
	return wereLinked || lineage.Compare(a.Status.Position, b.Status.Position).Related()
}

// takesWrites reports whether a server answers as a master that has the replicas it needs.
func (n *Node) takesWrites() bool {
	info := &n.Status
	lacksReplicas := info.Group.Broken() || (info.GoodReplicas != nil && *info.GoodReplicas < max(n.member.audit.minReplicas, 1))
	return n.answers() && info.IsMaster() && !lacksReplicas
}

// pingBytes is the size of a PING in the replication stream.
const pingBytes = 14

// isRetiredBy reports whether a master is the source of a migration by REPLICAOF: a server of another product has continued its stream,
// and it has neither restarted nor taken a write since. Keys that expire make its stream longer too, and cannot be told from writes.
func (n *Node) isRetiredBy(successor *Node) bool {
	own, fork := n.Status.Position, successor.Status.Position.Parent()
	if n.Status.Product == successor.Status.Product || !own.SameStream(fork) {
		return false
	}
	grown := own.Offset - fork.Offset
	return grown == 0 || n.Status.Memory.ExpiredKeys > 0 || (n.Status.ReplicaCount > 0 && grown%pingBytes == 0)
}

// isAssigned reports whether Sentinels or a proxy send clients to a master. Two such masters are shards, even if one began as a copy.
func (p *Overview) isAssigned(g *Group) bool {
	routes := func(proxy *Node) bool {
		return slices.ContainsFunc(proxy.masters, func(address string) bool { return p.Resolve(address) == p.Node(g.Master) })
	}
	return len(g.Sentinels) > 0 || slices.ContainsFunc(p.Nodes, routes)
}

// supersedes reports whether the master of g has the data of the master of other, and is more likely to be the one that clients should use.
func (p *Overview) supersedes(g, other *Group, oneDataset bool) bool {
	n, old := p.Node(g.Master), p.Node(other.Master)
	if n == old || !n.answers() || !n.Status.IsMaster() || !(oneDataset || sharesHistory(n, old)) || p.isAssigned(other) {
		return false
	}
	isFormerReplica := slices.Contains(p.FormerReplicas(other), n)
	if !old.answers() {
		promotedSince := isFormerReplica && !old.member.at.IsZero() && n.member.replIDSince.After(old.member.at)
		abandoned := len(other.Replicas) == 0 && (p.isAssigned(g) || len(g.Replicas) > 0)
		return old.silent() && (promotedSince || abandoned)
	}
	return cmp.Or(
		compareBools(old.isRetiredBy(n), n.isRetiredBy(old)),
		compareBools(p.isAssigned(g), false),
		compareBools(n.takesWrites(), old.takesWrites()),
		cmp.Compare(len(g.Replicas), len(other.Replicas)),
		compareBools(isFormerReplica, slices.Contains(p.FormerReplicas(g), old)),
		compareAddresses(old.Address, n.Address),
	) > 0
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// findSuperseded marks the masters whose data another master has taken over or competes for.
func (p *Overview) findSuperseded(oneDataset bool) {
	if p.Cluster {
		return
	}
	groups := p.DistinctGroups()
	for _, other := range slices.DeleteFunc(slices.Clone(groups), p.isAssigned) {
		var best *Group
		for _, g := range groups {
			if p.supersedes(g, other, oneDataset) && (best == nil || p.supersedes(g, best, oneDataset)) {
				best = g
			}
		}
		if best != nil {
			p.Node(other.Master).supersededBy = p.Node(best.Master)
		}
	}
}

// splitBrain reports the masters that take writes for the same data as one of them. Which copy is the right one cannot be known here, so the
// problem lists them, and offers no fix.
func (d *diagnosis) splitBrain(master *Node) {
	rivals := d.Where(func(n *Node) bool { return n.supersededBy == master && n.takesWrites() && !n.isRetiredBy(master) })
	if len(rivals) == 0 || !master.takesWrites() {
		return
	}
	rivals = slices.Insert(rivals, 0, master)
	var copies []string
	for _, n := range rivals {
		copies = append(copies, fmt.Sprintf("%s keys=%d offset=%d replicas=%d", n.Address, n.Keys, n.Status.Position.Offset, n.Status.ReplicaCount))
	}
	d.add(Bad, master, text.Say("problem.split", list(addressesOf(rivals))), strings.Join(copies, "; ")).concerns(rivals)
}
