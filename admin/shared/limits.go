package shared

import (
	"errors"
	"slices"

	"kvorum/admin/plan"
	"kvorum/client"
	"kvorum/client/topology"
)

import rules "kvorum/rules/shared"

// checkLimits compares new limits with what the nodes use. It returns warnings, and an error for a limit that must be a mistake.
func (g *guard) checkLimits() (warnings []string, err error) {
	for _, e := range g.change.Entries {
		if e.Kind != rules.Setting || e.Deleted || !plan.IsLimit(e.Name) {
			continue
		}
		for _, s := range g.servers() {
			for _, f := range plan.Limit(e.Name, e.Value, s, nil, false) {
				warnings = append(warnings, f.String())
				if f.Grave {
					err = refused("%s Check the unit of %s %s", f, e.Name, e.Value)
				}
			}
		}
	}
	return warnings, err
}

// servers returns the nodes that take the change, each with its linked replicas, which may be others.
func (g *guard) servers() (members []*plan.Server) {
	all := topology.AskAll(g.d.Nodes, func(n *Node) *plan.Server {
		s := &plan.Server{Address: n.Address}
		if n.Err == nil || errors.Is(n.Err, rules.ErrUnsupported) {
			status, err := client.AskStatus(n.conn.Do)
			s.Status, s.Answered = status, err == nil
		}
		return s
	})
	for i, s := range all {
		s.Followers = slices.DeleteFunc(slices.Clone(all), func(r *plan.Server) bool { return !r.IsReplica() || !r.Position.SameStream(s.Position) })
		if slices.Contains(g.members, g.d.Nodes[i]) {
			members = append(members, s)
		}
	}
	return members
}
