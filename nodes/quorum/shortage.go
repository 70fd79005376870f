package quorum

import (
	"slices"

	rules "kvorum/rules/quorum"
)

// What a master with too few replicas may do in a cluster.

// isSoleMember reports whether a rule is that of a master whose group has no other member.
func isSoleMember(r *rules.Rule) bool {
	return r.Mode == rules.Master && len(r.Watched) == 0 && !slices.ContainsFunc(r.Lists, func(l rules.List) bool { return len(l.IDs) > 1 })
}

// IsSoleMember implements slotmove.Group.
func (g *Group) IsSoleMember() bool {
	status := g.Status()
	return status.Standing == rules.Leads && len(status.Group.Members) == 1
}

// LacksReplicas implements command.GroupHost. Replicas that are still catching up count: they may be members by the time that
// they are needed.
func (g *Group) LacksReplicas() bool {
	status := g.Status()
	if status.Standing != rules.Leads {
		return false
	}
	replicas := len(status.Group.Members) - 1 + status.Joining
	return replicas < g.settings.Load().K || status.QuorumLost
}
