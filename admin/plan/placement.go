package plan

import (
	"cmp"
	"slices"

	"kvorum/base/nodeinfo"
	"kvorum/client/topology/nodetable"
	"kvorum/rules/placement"
)

// Placement describes a cluster for package placement. The table has the addresses by which the nodes know each other. infos has the INFO
// of the nodes that have answered, by their IDs; the others count as down. Standbys are left out; for one that is down, infos needs
// only Site.Role.
func Placement(table nodetable.Table, infos map[string]nodeinfo.Status) (c placement.Cluster) {
	table = slices.DeleteFunc(table.Known(), func(n nodetable.Node) bool { return infos[n.ID].Site.IsStandby() })
	labelled := slices.ContainsFunc(table, func(n nodetable.Node) bool { return infos[n.ID].PhysicalHost != "" })
	for _, line := range table {
		info := infos[line.ID]
		group := infos[cmp.Or(line.MasterID, line.ID)].Group
		n := placement.Node{
			ID: line.ID, Name: line.Address(), MasterID: line.MasterID, HasSlots: line.Slots.Len() > 0,
			Host: cmp.Or(info.PhysicalHost, line.Host), Zone: info.Zone,
			Down: !info.HasRole() || line.Is("fail"), Ineligible: line.Is("nofailover"), Avoided: info.Avoided,
		}
		if labelled && !info.HasRole() {
			n.Host = "" // its IP address would look like one more host
		}
		if line.IsReplica() {
			hasData := info.Link.Up && !info.Persistence.Loading && info.Link.Diverged == ""
			isBehind := group.Behind != "" && group.Behind == info.Group.MemberID
			n.Member = slices.ContainsFunc(group.Members, func(p nodeinfo.Peer) bool { return p.Online() && p.ID == info.Group.MemberID })
			outsider := group.On && !n.Member
			n.Ineligible = n.Ineligible || !hasData || outsider || isBehind
			n.TooSmall = infos[line.MasterID].HasRole() && info.Memory.TooSmall(infos[line.MasterID].Memory.Max)
		} else if group.On {
			n.Member = true
			n.Group = placement.Group{Size: group.Size, Needed: group.Needed}
		}
		c = append(c, n)
	}
	return c
}
