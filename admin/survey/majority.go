package survey

import (
	"slices"

	"kvorum/admin/text"
)

// lostMajority reports a cluster in which too few masters are left to vote for a failover. A takeover can lose writes, so it is advised
// only if the nodes confirm the outage: the masters may be out of the survey's reach alone.
func (d *diagnosis) lostMajority() {
	shards := d.Holders()
	orphaned := slices.DeleteFunc(slices.Clone(shards), func(g *Group) bool { return !d.Node(g.Master).silent() })
	serves := func(n *Node) bool { return n.answers() && n.member.cluster.OK }
	if !d.Cluster || 2*len(orphaned) < len(shards) || slices.ContainsFunc(d.Nodes, serves) {
		return
	}

	var masters, successors []*Node
	var fix Fix
	for _, g := range orphaned {
		master, successor := d.Node(g.Master), d.Successor(g)
		masters = append(masters, master)
		if successor != nil && !successor.IsStandby() && len(d.stranded(g)) == 0 { // the other shards have problems of their own
			successors, fix = append(successors, successor), d.failover(master)
		}
	}
	if successors == nil {
		return
	}
	p := d.add(Bad, nil, text.Say("problem.minority", len(masters), len(shards), list(addressesOf(masters))), "", fix)
	p.concerns(masters)
	for _, successor := range successors {
		p.send(successor, "CLUSTER FAILOVER TAKEOVER")
	}
}
