package plan

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/base/nodeinfo"
	"kvorum/client/topology/nodetable"
)

// StandbyLagMaxMs is the lag up to which a standby is in sync. A healthy one has a quarter of a second plus the round trip.
const StandbyLagMaxMs = 2000

// The findings of AssessSites. Their first argument is the address of a node. Those that are Grave need an operator; the others may pass.
const (
	NoStandby     Kind = "risk.site.uncovered" // Grave: a master has no standby
	WrongSiteRole Kind = "risk.site.role"      // Grave: a node's role does not fit its site
	NoSiteName    Kind = "risk.site.unnamed"   // Grave: a node lacks cluster-site
	Promoting     Kind = "risk.site.promoting" // Grave: a promotion has not been finished
	IdleStandby   Kind = "risk.site.idle"      // a standby has no master
	StandbyDown   Kind = "risk.site.down"
	StandbyBehind Kind = "risk.site.behind"
	FencedNode    Kind = "risk.site.fenced"
)

// SiteReport is what a node has answered. Without the optional fields, disagreements between standbys go unnoticed.
type SiteReport struct {
	Info    nodeinfo.Status
	View    nodetable.Table // optional: its CLUSTER NODES
	ShardID string          // optional: its CLUSTER MYSHARDID
}

// SiteNode is a node of either site.
type SiteNode struct {
	nodetable.Node
	SiteReport // zero if it is down
	Site       string
	Role       nodeinfo.SiteRole
}

// Up reports whether the node has answered.
func (n *SiteNode) Up() bool { return n.Info.HasRole() }

// InSync reports whether a standby has all but the newest writes of its shard.
func InSync(s nodeinfo.Status) bool {
	return s.Link.Up && s.Site.LagMs >= 0 && s.Site.LagMs <= StandbyLagMaxMs
}

// SiteShard is a shard with its nodes at both sites.
type SiteShard struct {
	Master   *SiteNode
	Nodes    []*SiteNode // also the master
	Standbys []*SiteNode // also those that are down
	LagMs    int64       // of the standby with the least; -1: unknown
}

// At returns the reachable nodes of the shard at a site.
func (s *SiteShard) At(site string) []*SiteNode {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *SiteNode) bool { return n.Site != site || !n.Up() })
}

// Sites is the state of a cluster that may have a standby site.
type Sites struct {
	Active     string       // the site with most masters; "" if no node has cluster-site
	Standby    string       // the other site; "" if there is none
	Generation int64        // the highest one
	Nodes      []*SiteNode  // by address
	Shards     []*SiteShard // by their first slots; then those without slots
	Fenced     []string     // addresses, also of nodes that the cluster has forgotten
	Findings
}

// AssessSites evaluates a cluster. table and listed are one node's CLUSTER NODES and CLUSTER SITE NODES. reports has the nodes that have
// answered, by their IDs.
func AssessSites(table nodetable.Table, listed []nodeinfo.SiteNode, reports map[string]SiteReport) *Sites {
	s := &Sites{}
	for _, line := range table.Known() {
		n := &SiteNode{Node: line, SiteReport: reports[line.ID]}
		if own := n.View.Myself(); own != nil {
			n.Node = *own
			n.Host, n.Port = line.Host, line.Port
		}
		n.Site, n.Role = n.Info.Site.Name, cmp.Or(n.Info.Site.Role, nodeinfo.SiteActive)
		if at := slices.IndexFunc(listed, func(l nodeinfo.SiteNode) bool { return l.ID == n.ID }); at >= 0 && !n.Up() {
			n.Site, n.Role = listed[at].Name, listed[at].Role
		}
		if n.Role == nodeinfo.SiteFenced {
			s.Fenced = append(s.Fenced, n.Address())
		}
		s.Fenced = append(s.Fenced, n.Info.Site.FencedPeers...)
		s.Generation = max(s.Generation, n.Info.Site.Generation)
		s.Nodes = append(s.Nodes, n)
	}
	slices.SortFunc(s.Nodes, func(a, b *SiteNode) int { return cmp.Compare(a.Address(), b.Address()) })
	slices.Sort(s.Fenced)
	s.Fenced = slices.Compact(s.Fenced)

	s.findShards()
	s.nameSites()
	s.findFaults()
	return s
}

// Promotable reports whether the standby site could be promoted now with the data of all slots, of whatever age.
func (s *Sites) Promotable() bool {
	return s.Standby != "" && len(s.Promotion(s.Standby).Findings) == 0
}

// ByID returns a node, or nil.
func (s *Sites) ByID(id string) *SiteNode {
	return s.Find(func(n *SiteNode) bool { return n.ID == id })
}

// Find returns the first node that fits, or nil.
func (s *Sites) Find(fits func(*SiteNode) bool) *SiteNode {
	if at := slices.IndexFunc(s.Nodes, fits); at >= 0 {
		return s.Nodes[at]
	}
	return nil
}

// ShardOf returns the shard of the node with an ID, or nil.
func (s *Sites) ShardOf(id string) *SiteShard {
	n := s.ByID(id)
	if at := slices.IndexFunc(s.Shards, func(shard *SiteShard) bool { return slices.Contains(shard.Nodes, n) }); at >= 0 {
		return s.Shards[at]
	}
	return nil
}

// findShards groups the nodes. Those of one shard may name different masters, if only some have heard of a failover.
func (s *Sites) findShards() {
	masterOf := func(n *SiteNode) *SiteNode {
		named := cmp.Or(s.ByID(n.MasterID), n)
		return cmp.Or(s.ByID(named.MasterID), named)
	}
	shardIDs := map[*SiteNode]string{}
	for _, n := range s.Nodes {
		master := masterOf(n)
		shardIDs[master] = cmp.Or(master.ShardID, shardIDs[master], n.ShardID)
	}

	shards := map[string]*SiteShard{}
	for _, n := range s.Nodes {
		master := masterOf(n)
		id := cmp.Or(shardIDs[master], master.ID)
		if shards[id] == nil {
			shards[id] = &SiteShard{Master: master, LagMs: -1}
			s.Shards = append(s.Shards, shards[id])
		}
		shard := shards[id]
		shard.Nodes = append(shard.Nodes, n)
		if master.Epoch > shard.Master.Epoch {
			shard.Master = master
		}
		if n.Role != nodeinfo.SiteStandby {
			continue
		}
		shard.Standbys = append(shard.Standbys, n)
		if lag := n.Info.Site.LagMs; n.Info.Site.HasData && lag >= 0 && (shard.LagMs < 0 || lag < shard.LagMs) {
			shard.LagMs = lag
		}
	}

	s.Shards = slices.DeleteFunc(s.Shards, func(shard *SiteShard) bool {
		replaced := shard.Master.Slots.Len() == 0 && !slices.ContainsFunc(shard.Nodes, (*SiteNode).Up)
		return replaced || shard.Master.Role == nodeinfo.SiteStandby
	})
	slices.SortStableFunc(s.Shards, func(a, b *SiteShard) int { return a.Master.Slots.Next(0) - b.Master.Slots.Next(0) })
}

func (s *Sites) nameSites() {
	masters, standbys := map[string]int{}, map[string]int{}
	for _, shard := range s.Shards {
		masters[shard.Master.Site] += min(shard.Master.Slots.Len(), 1)
	}
	commonest := func(count map[string]int) (best string) {
		for _, name := range slices.Sorted(maps.Keys(count)) {
			if best == "" || count[name] > count[best] {
				best = name
			}
		}
		return best
	}
	s.Active = commonest(masters)
	for _, n := range s.Nodes {
		if n.Site != s.Active && n.Role != nodeinfo.SiteFenced {
			standbys[n.Site]++
		}
	}
	s.Standby = commonest(standbys)
}

func (s *Sites) findFaults() {
	if n := s.Find(func(n *SiteNode) bool { return n.Role == nodeinfo.SitePromoting }); n != nil {
		s.addGrave(Promoting, n.Address(), n.Site)
		return // which explains all other faults
	}
	for _, address := range s.Fenced {
		s.add(FencedNode, address)
	}
	for _, shard := range s.Shards {
		if s.Standby != "" && len(shard.Standbys) == 0 {
			s.addGrave(NoStandby, shard.Master.Address())
		}
	}
	for _, n := range s.Nodes {
		switch standby := n.Role == nodeinfo.SiteStandby; {
		case n.Role == nodeinfo.SiteFenced, s.Standby == "" && !standby:
		case n.Site == "" && !n.Up(): // it may never have been heard
		case n.Site == "":
			s.addGrave(NoSiteName, n.Address())
		case standby && n.Site != s.Standby, !standby && n.Site != s.Active:
			s.addGrave(WrongSiteRole, n.Address(), n.Site, n.Role, s.Active)
		case !standby:
		case !n.Up():
			s.add(StandbyDown, n.Address())
		case s.ShardOf(n.ID) == nil:
			s.add(IdleStandby, n.Address())
		case !InSync(n.Info):
			s.add(StandbyBehind, n.Address())
		}
	}
}
