package survey

// The events about roles come from what each server says about itself. Sentinels and cluster nodes also assign roles to servers that are
// down, and list a node that has just joined in different ways.

import (
	"cmp"
	"maps"

	"kvorum/admin/reach"
	"kvorum/admin/text"
)

// namedMaster returns the master that a replica names, or nil.
func (p *Overview) namedMaster(n *Node) *Node {
	master := cmp.Or(p.Resolve(reach.At(n.Status.Link.Host, n.Status.Link.Port)), p.Node(n.Master))
	if !n.answers() || !n.Status.IsReplica() || master == n {
		return nil
	}
	return master
}

// replicates reports whether a replica has reached the master that it names. A candidate in a synchronous group names a member from which
// it only copies.
func (n *Node) replicates(master *Node) bool {
	link := &n.Status.Link
	return (link.Up || link.Syncing) && (!n.Status.Group.Broken() || master.Status.IsMaster())
}

// succession is what it means that a replica has become a master.
type succession uint8

const (
	notYetKnown succession = iota
	promoted               // it serves in place of its former master
	detached               // its former master goes on
)

// successionOf assesses a master that has been a replica of former, which is nil if it is no longer watched.
func (p *Overview) successionOf(n, former *Node) succession {
	g := p.GroupOf(n.Address)
	switch {
	case n.Role != Master: // the Sentinels or the cluster do not send clients there
		return notYetKnown
	case former == nil:
		return detached
	case n.Status.Clustered:
		hasItsPlace := n.SlotCount > 0 || former.Master == n.Address
		if hasItsPlace && former.SlotCount == 0 {
			return promoted
		}
	case g != nil && len(g.Sentinels) > 0, former.silent(), former.Master == n.Address:
		return promoted
	case former.member.at.Sub(n.member.replIDSince) >= passesWithin:
		if former.takesWrites() || former.Role == Replica {
			return detached
		}
		return promoted
	}
	return notYetKnown
}

// compareRoles notes promotions, and replicas that have another master.
func (j *journal) compareRoles(now *Overview) {
	maps.DeleteFunc(j.masters, func(address, _ string) bool { return now.Node(address) == nil })
	for _, n := range now.Where((*Node).answers) {
		former, wasReplica := j.masters[n.Address]
		if !wasReplica || !n.Status.IsMaster() || n.Status.Recovering {
			continue
		}
		switch now.successionOf(n, now.Node(former)) {
		case notYetKnown:
			continue
		case promoted:
			j.add(now, Good, text.Say("event.promoted", n.Address, former))
			j.replacedAtMs[former] = now.AtMs
		case detached:
			j.add(now, Note, text.Say("event.detached", n.Address, former))
		}
		delete(j.masters, n.Address)
	}

	for _, n := range now.Nodes {
		master := now.namedMaster(n)
		switch {
		case master == nil || master.Address == j.masters[n.Address]:
		case now.isFirst:
			j.masters[n.Address] = master.Address
		case n.replicates(master):
			j.masters[n.Address] = master.Address
			j.add(now, Note, text.Say("event.follows", n.Address, master.Address))
		}
	}
}
