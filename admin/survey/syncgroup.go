package survey

import (
	"cmp"
	"slices"
	"strconv"

	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// leads reports whether a server is the elected master of its min-sync-replicas group. Only that knows the states of the members.
func (n *Node) leads() bool {
	return slices.ContainsFunc(n.Status.Group.Members, func(member nodeinfo.Peer) bool { return member.State != "" })
}

// stranded returns the running members of a group that has no master, and cannot elect one before others return or
// min-sync-restart-wait ends. Otherwise it is empty.
func (d *diagnosis) stranded(g *Group) []*Node {
	servers := only(d.serversOf(g), func(n *Node) bool { return !n.IsStandby() })
	members := only(servers, func(n *Node) bool { return n.answers() && n.Status.Group.Name != "" && !d.isMissing(n) })
	hasHope := func(n *Node) bool {
		group := &n.Status.Group
		canElect := (!group.NoFailover || group.WaitSuffices) && group.WaitLeftMs == 0
		return n.leads() || group.Holds || canElect
	}
	if !slices.ContainsFunc(servers, d.isMissing) || slices.ContainsFunc(members, hasHope) {
		return nil
	}
	return members
}

func (n *Node) waitsAfterRestart() bool { return n.answers() && n.Status.Group.WaitLeftMs > 0 }

// restartWaits reports the groups that only have to wait for min-sync-restart-wait, as one problem. It goes by their member lists: a
// cluster shows a failed former master outside of its shard.
func (d *diagnosis) restartWaits() {
	var members []*Node
	var longestMs int64
	for _, g := range d.DistinctGroups() {
		servers := d.serversOf(g)
		if slices.ContainsFunc(only(servers, (*Node).answers), (*Node).leads) {
			continue
		}
		for _, n := range only(servers, (*Node).waitsAfterRestart) {
			longestMs = max(longestMs, n.Status.Group.WaitLeftMs)
			for _, peer := range n.Status.Group.Members {
				servers = append(servers, d.Resolve(peer.Address()))
			}
			for _, member := range servers {
				if member != nil && !member.IsStandby() && !slices.Contains(members, member) {
					members = append(members, member)
				}
			}
		}
	}
	if missing := only(members, (*Node).silent); len(missing) > 0 {
		d.add(Bad, nil, text.Say("problem.election.waits", list(addressesOf(missing)), (longestMs+999)/1000), "").concerns(members)
	}
}

// elections reports the other stranded groups as one problem. A salvage fetches the newest data of the members that answer, wherever it runs.
func (d *diagnosis) elections() {
	var servers, successors []*Node
	for _, g := range d.DistinctGroups() {
		members := d.stranded(g)
		if len(members) == 0 || slices.ContainsFunc(members, (*Node).waitsAfterRestart) {
			continue
		}
		successor := members[0] // the former master, if it runs: it has the slots, and the Sentinels name it
		if successor.Address != g.Master {
			successor = slices.MaxFunc(members, func(a, b *Node) int { return cmp.Compare(a.Status.Position.Offset, b.Status.Position.Offset) })
		}
		servers, successors = append(servers, d.serversOf(g)...), append(successors, successor)
	}
	if successors == nil {
		return
	}
	missing := only(servers, func(n *Node) bool { return d.isMissing(n) && !n.IsStandby() })
	p := d.add(Bad, nil, text.Say("problem.election", list(addressesOf(missing))), "")
	p.concerns(servers)
	for _, successor := range successors {
		p.send(successor, "SYNCGROUP SALVAGE ACCEPT-LOSS")
	}
}

// syncSetting finds replicas that the group needs, and that lack min-sync-replicas. Their master takes them for unreachable.
func (d *diagnosis) syncSetting(g *Group, master *Node) {
	group := master.Status.Group
	if !group.On || (group.Holds && !group.NoFailover) {
		return
	}
	needed := max(group.Needed, 1)
	for _, n := range d.serversOf(g)[1:] {
		couldJoin := n.Kvorum && n.Link == "up" && n.Master == g.Master && !n.IsStandby()
		listed := slices.ContainsFunc(group.Members, func(member nodeinfo.Peer) bool { return d.Resolve(member.Address()) == n })
		if couldJoin && !n.Promises && (listed || group.Size <= 2*needed) {
			p := d.add(Warning, n, text.Say("problem.sync.setting", n.Address, master.Address), "")
			p.configure(n, "CONFIG SET min-sync-replicas "+strconv.Itoa(needed))
		}
	}
}
