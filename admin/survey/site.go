package survey

import (
	"cmp"
	"slices"

	"kvorum/admin/plan"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology/nodetable"
)

// Site is one site of a cluster, as plan.AssessSites evaluates it.
type Site struct {
	Name      string            `json:"name"`
	Role      nodeinfo.SiteRole `json:"role"`
	Nodes     int               `json:"nodes"`
	Reachable int               `json:"reachable"`

	// Of the standby site.
	LagMs      *int64        `json:"lagMs,omitempty"` // of the shard with the most; nil if that of any shard is unknown
	Promotable bool          `json:"promotable"`
	Obstacles  []text.Phrase `json:"obstacles,omitempty"` // why it is not promotable
}

// slotGap has the slots that the standby site has lacked ever since a moment. In a healthy resharding it lacks ever different ones.
type slotGap struct {
	slots   slot.Set
	sinceMs int64
}

// IsStandby reports whether the node is a replica that no failover promotes.
func (n *Node) IsStandby() bool { return n.SiteRole == nodeinfo.SiteStandby }

// StandbyCopy returns a reachable standby with the data of a master, or nil.
func (p *Overview) StandbyCopy(master *Node) *Node {
	for _, n := range p.Where(func(n *Node) bool { return n.IsStandby() && n.Master == master.Address }) {
		if n.State == Answers && n.Status.Site.HasData {
			return n
		}
	}
	return nil
}

// hasReplica reports whether a group has a replica that is no standby.
func (p *Overview) hasReplica(g *Group) bool {
	return slices.ContainsFunc(g.Replicas, func(address string) bool { return !p.Node(address).IsStandby() })
}

// askSites adds the roles that a node knows to its view. The permission also allows a promotion, so a monitoring user may lack it.
func (p *probe) askSites(view *clusterView) error {
	if p.sitesRefused {
		return nil
	}
	v, err := p.conn.Do("CLUSTER", "SITE", "NODES")
	if client.IsReply(err) {
		p.sitesRefused = client.IsReply(err, "NOPERM")
		return nil
	}
	view.sites = nodeinfo.ParseSiteNodes(string(v.Str))
	return err
}

// overlaps reports whether two views have a node in common.
func (v *clusterView) overlaps(other *clusterView) bool {
	return slices.ContainsFunc(v.lines, func(n nodetable.Node) bool { return other.lines.ByID(n.ID) != nil })
}

// leftOut returns the role of a member that a promotion has left out, else "".
func (s *Survey) leftOut(m *member) string {
	switch site := m.info.Site; {
	case site.Role == nodeinfo.SiteFenced:
		return Fenced
	case site.Role == "" || s.view == nil:
	case site.Generation < s.view.generation && m.own.covered.Len() > 0:
		return Outdated
	}
	return ""
}

// guessRoles stands in for CLUSTER SITE NODES. A node that has never answered counts as a standby if it has the flag of one.
func (p *Overview) guessRoles(table nodetable.Table) (listed []nodeinfo.SiteNode) {
	names := map[nodeinfo.SiteRole]string{nodeinfo.SiteActive: "?", nodeinfo.SiteStandby: "?"}
	for _, n := range p.Nodes {
		names[n.Status.Site.Role] = n.Status.Site.Name
	}
	for _, n := range p.Where(func(n *Node) bool { return n.ID != "" }) {
		role := nodeinfo.SiteActive
		if table.ByID(n.ID).Is("nofailover") {
			role = nodeinfo.SiteStandby
		}
		listed = append(listed, nodeinfo.SiteNode{ID: n.ID, Role: cmp.Or(n.Status.Site.Role, role), Name: cmp.Or(n.Status.Site.Name, names[role])})
	}
	return listed
}

// assessSites adds the sites to the overview of a cluster that has some.
func (p *Overview) assessSites(view *clusterView, before *Overview) {
	if !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.ID != "" && n.SiteRole != "" }) {
		return
	}
	reports, listed := map[string]plan.SiteReport{}, view.sites
	for _, n := range p.Where(func(n *Node) bool { return n.State == Answers }) {
		reports[cmp.Or(n.Status.NodeID, n.ID)] = plan.SiteReport{Info: n.Status, View: n.member.own.standbyView}
	}
	if listed == nil {
		listed = p.guessRoles(view.lines)
	}
	p.sites = plan.AssessSites(view.lines, listed, reports)
	for _, n := range p.Nodes {
		if assessed := p.sites.ByID(n.ID); assessed != nil {
			n.Site, n.SiteRole = text.Line(assessed.Site), assessed.Role
		}
		if n.IsStandby() && n.ID != "" {
			n.Role = Replica // also before it has a master
		}
	}

	p.addSite(p.sites.Active, nodeinfo.SiteActive)
	if site := p.addSite(p.sites.Standby, nodeinfo.SiteStandby); site != nil && site.Role == nodeinfo.SiteStandby {
		p.assessStandby(site, before)
	}
	for _, n := range p.Where(func(n *Node) bool { return n.Role == Fenced }) {
		p.addSite(n.Site, nodeinfo.SiteFenced)
	}
}

// addSite returns nil if the site has no name, or is listed already.
func (p *Overview) addSite(name string, role nodeinfo.SiteRole) *Site {
	site := &Site{Name: text.Line(name), Role: role}
	if name == "" || slices.ContainsFunc(p.Sites, func(listed *Site) bool { return listed.Name == site.Name }) {
		return nil
	}
	for _, n := range p.Where(func(n *Node) bool { return n.Site == site.Name }) {
		site.Nodes++
		if n.State == Answers {
			site.Reachable++
		}
		if n.SiteRole == nodeinfo.SitePromoting || (n.SiteRole == nodeinfo.SiteFenced && n.SlotCount > 0) {
			site.Role = n.SiteRole
		}
	}
	p.Sites = append(p.Sites, site)
	return site
}

func (p *Overview) assessStandby(site *Site, before *Overview) {
	var lags []int64
	for _, shard := range p.sites.Shards {
		if shard.Master.Slots.Len() > 0 {
			lags = append(lags, shard.LagMs)
		}
	}
	if len(lags) > 0 && slices.Min(lags) >= 0 {
		site.LagMs = new(slices.Max(lags))
	}
	promotion := p.sites.Promotion(p.sites.Standby)
	site.Promotable = len(promotion.Findings) == 0
	for _, f := range promotion.Findings {
		site.Obstacles = append(site.Obstacles, f.Phrase())
	}

	p.gap = slotGap{promotion.Missing, p.AtMs}
	if len(p.Moves) == 0 {
		p.gap.slots.AddAll(&promotion.Doubtful)
	}
	if before == nil {
		return
	}
	lasting := before.gap
	for i := range lasting.slots {
		lasting.slots[i] &= p.gap.slots[i]
	}
	if lasting.slots.Len() > 0 {
		p.gap = lasting
	}
}
