package survey

// Deployments with two data servers: the witness of their synchronous group, and a master that continues without its replica.

import (
	"slices"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/rules/placement"
)

// witnessOf returns the address of the witness that a data server names; "" if there is none.
func witnessOf(info *nodeinfo.Status) string {
	return reach.At(info.Group.Witness.Host, info.Group.Witness.Port)
}

// assumeWitnesses gives their role to the witnesses that have never answered.
func (p *Overview) assumeWitnesses() {
	for _, n := range p.Nodes {
		if witness := p.Resolve(witnessOf(&n.Status)); witness != nil && witness.Role == "" {
			witness.Role = Witness
		}
	}
}

// withWitness adds the witness of a master to its shard, as a member that cannot be promoted.
func (p *Overview) withWitness(shard placement.Cluster, master *Node) placement.Cluster {
	group, witness := master.Status.Group, p.Resolve(witnessOf(&master.Status))
	if witness == nil || !group.HasWitness() {
		return shard
	}
	shard.ByID(master.Address).Group.Size++
	host, _ := reach.Split(witness.Address)
	return append(shard, placement.Node{
		ID: witness.Address, Name: witness.Address, MasterID: master.Address, Host: host, Zone: witness.Status.Zone,
		Member: true, Ineligible: true, Down: !group.Witness.Online() || !witness.Works(),
	})
}

// loneMaster reports a master that acknowledges writes of which no replica gets a copy.
func (d *diagnosis) loneMaster(g *Group, master *Node) {
	info := &master.Status
	mayFollow := func(n *Node) bool {
		isHeard := func(p nodeinfo.Peer) bool { return p.Online() && p.LagSec <= 1 && d.Resolve(p.Address()) == n }
		return n.Link == "up" || slices.ContainsFunc(info.Replicas, isHeard)
	}
	switch {
	case info.Group.Alone:
		d.add(Warning, master, text.Say("problem.lone.sync", master.Address), "")
	case info.Group.On || info.GoodReplicas != nil || !info.IsMaster(): // it takes no writes without a replica
	case len(g.Sentinels) > 0 && len(g.Replicas) > 0 && !slices.ContainsFunc(d.serversOf(g)[1:], mayFollow):
		d.add(Warning, master, text.Say("problem.lone", master.Address), "")
	}
}

// isMissing reports whether a member is silent, or was a lone master and has lost its disk: it then answers with another ID.
func (p *Overview) isMissing(n *Node) bool {
	own := n.Status.Group
	if !n.answers() || own.Witness.Port == 0 || n.Status.Persistence.Loading {
		return n.silent()
	}
	wasAnother := func(member nodeinfo.Peer) bool { return p.Resolve(member.Address()) == n && member.ID != own.MemberID }
	return slices.ContainsFunc(p.Where((*Node).answers), func(other *Node) bool {
		group := other.Status.Group
		return group.Behind == group.MemberID && slices.ContainsFunc(group.Members, wasAnother)
	})
}
