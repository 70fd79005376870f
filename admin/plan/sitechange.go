package plan

import (
	"cmp"
	"maps"
	"slices"

	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/rules/placement"
)

// The findings of a Promotion. Their arguments are the site, the number of slots, and their ranges.
const (
	MissingSlots  Kind = "risk.site.missing"
	DoubtfulSlots Kind = "risk.site.doubtful"
)

// Promotion is what a site would serve without the other one.
type Promotion struct {
	Successors map[*SiteShard]*SiteNode // the future masters; none for a shard without a reachable node at the site
	Missing    slot.Set                 // no successor has all their keys
	Doubtful   slot.Set                 // they were migrating, or the successors disagree on their shard
	Findings                            // about these two sets
}

// Promotion chooses the node with the newest data in each shard. Among equals it spreads the masters.
func (s *Sites) Promotion(site string) *Promotion {
	p := &Promotion{Successors: s.chooseSuccessors(site, compareCopies)}
	var complete slot.Set
	var owners [slot.Count]*SiteShard
	for shard, successor := range p.Successors {
		claimed := cmp.Or(successor.View.ByID(cmp.Or(successor.MasterID, successor.ID)), &shard.Master.Node).Slots
		for _, r := range successor.Info.Site.Missing {
			for number := r.First; number <= r.Last; number++ {
				claimed.Remove(number)
			}
		}
		if successor.Info.Site.HasData {
			complete.AddAll(&claimed)
		}

		// The source's standby may have deleted keys that the target's has not received.
		for _, open := range slices.Concat(successor.Migrating, successor.Importing) {
			p.Doubtful.Add(open.Slot)
		}
		for _, line := range successor.View {
			if line.Slots.Len() == 0 {
				continue
			}
			owner := s.ShardOf(line.ID)
			for number := line.Slots.Next(0); number < slot.Count && p.Successors[owner] != nil; number = line.Slots.Next(number + 1) {
				owners[number] = cmp.Or(owners[number], owner)
				if owners[number] != owner {
					p.Doubtful.Add(number)
				}
			}
		}
	}
	for i := range complete {
		p.Missing[i] = ^complete[i]
		p.Doubtful[i] &= complete[i]
	}

	if count := p.Missing.Len(); count > 0 {
		p.addGrave(MissingSlots, site, count, RangesText(&p.Missing))
	}
	if count := p.Doubtful.Len(); count > 0 {
		p.addGrave(DoubtfulSlots, site, count, RangesText(&p.Doubtful))
	}
	return p
}

// compareCopies is positive if a has newer data of their shard than b. Offsets count only under one replication ID.
func compareCopies(a, b *SiteNode) int {
	leads := func(n *SiteNode) bool { return !n.IsReplica() && !n.Info.Site.Suspended }
	newer := cmp.Compare(a.Info.Site.CaughtUpMs, b.Info.Site.CaughtUpMs)
	if lineage.Compare(a.Info.Position, b.Info.Position).Linear() {
		newer = cmp.Compare(a.Info.Position.Offset, b.Info.Position.Offset)
	}
	return cmp.Or(compareBools(a.Info.Site.HasData, b.Info.Site.HasData), compareBools(leads(a), leads(b)), newer, masterFirst(a, b))
}

func masterFirst(a, b *SiteNode) int { return compareBools(!a.IsReplica(), !b.IsReplica()) }

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// chooseSuccessors returns one of the best nodes of each shard at a site, so that the fullest host or zone has as few as possible.
func (s *Sites) chooseSuccessors(site string, compare func(a, b *SiteNode) int) map[*SiteShard]*SiteNode {
	var c placement.Cluster
	for _, shard := range s.Shards {
		nodes := shard.At(site)
		if len(nodes) == 0 {
			continue
		}
		best := slices.MaxFunc(nodes, compare)
		for _, n := range nodes {
			placed := n.placedUnder(best)
			placed.Ineligible = compare(n, best) < 0
			c = append(c, placed)
		}
	}
	successors := map[*SiteShard]*SiteNode{}
	for _, n := range c.Balanced(c.Level()) {
		if n.HasSlots {
			successors[s.ShardOf(n.ID)] = s.ByID(n.ID)
		}
	}
	return successors
}

// placedUnder describes the node for package placement. master may be the node itself.
func (n *SiteNode) placedUnder(master *SiteNode) placement.Node {
	placed := placement.Node{ID: n.ID, Host: cmp.Or(n.Info.PhysicalHost, n.Host), Zone: n.Info.Zone, HasSlots: n == master}
	if n != master {
		placed.MasterID = master.ID
	}
	return placed
}

// Assign chooses a master for each new replica, by node IDs, as the function Assign does. Only the replicas at its own site count.
func (s *Sites) Assign(added []*SiteNode) map[string]string {
	chosen := map[string]string{}
	for _, first := range added {
		if chosen[first.ID] != "" {
			continue
		}
		var c placement.Cluster
		var masters, ids []string
		for _, shard := range s.Shards {
			masters = append(masters, shard.Master.ID)
			for _, n := range shard.Nodes {
				if n == shard.Master || n.Site == first.Site && n.Up() {
					c = append(c, n.placedUnder(shard.Master))
				}
			}
		}
		for _, n := range added {
			if n.Site == first.Site {
				c, ids = append(c, n.placedUnder(n)), append(ids, n.ID)
			}
		}
		maps.Copy(chosen, Assign(c, ids, masters, len(c)))
	}
	return chosen
}

// NextGeneration returns the generation of a site's promotion: that of an unfinished one, unless another one has superseded it.
func (s *Sites) NextGeneration(site string) (generation int64, begun bool) {
	var unfinished, highest int64
	for _, n := range s.Nodes {
		if n.Site == site && n.Role == nodeinfo.SitePromoting {
			unfinished = max(unfinished, n.Info.Site.Generation)
		}
		highest = max(highest, n.Info.Site.Generation, n.Info.Site.FencedBy)
	}
	if unfinished > 0 && unfinished == highest {
		return unfinished, true
	}
	return highest + 1, false
}

// TooFewAt finds that a shard would refuse writes with only its nodes at a site. servers has all nodes by ID.
func (s *SiteShard) TooFewAt(site string, servers map[string]*Server) (fs Findings) {
	nodes := s.At(site)
	for _, n := range nodes {
		settings := servers[n.ID].Settings
		if needed := 1 + max(settings.MinSyncReplicas, settings.MinReplicasToWrite); len(nodes) < needed && s.Master.Slots.Len() > 0 {
			fs.addGrave("risk.site.few", s.Master.Address(), site, len(nodes), needed)
			break
		}
	}
	return fs
}

// NewStandby returns the risks of a server as the future master of another one's data. Those that prevent a switchover are Grave.
func NewStandby(standby, master *Server) (fs Findings) {
	if own, wanted := standby.Settings.MinSyncReplicas, master.Settings.MinSyncReplicas; own != wanted {
		fs.add("risk.site.sync", standby.Address, own, master.Address, wanted)
	}
	if standby.DiskFails {
		fs.add("risk.disk", standby.Address)
	}
	fs.lacksCapacity(standby, master)
	for i := range fs {
		fs[i].Grave = true
	}
	fs.weakerPersistence(standby, master)
	return fs
}

// Misfit reports whether a node's role has to change for a site to be the active one.
func (n *SiteNode) Misfit(active string) bool {
	return (n.Site == active) != (n.Role == nodeinfo.SiteActive)
}

// Switchover returns the future master of each shard that has to change for a site to become the active one. Grave findings prevent
// the switchover. servers has all nodes by ID.
func (s *Sites) Switchover(site string, servers map[string]*Server) (successors []*SiteNode, fs Findings) {
	for _, n := range s.Nodes {
		switch {
		case !n.Up() && n.Misfit(site):
			fs.addGrave("risk.site.needed", n.Address())
		case n.Site == "":
			fs.addGrave(NoSiteName, n.Address())
		case n.Misfit(site) && s.ShardOf(n.ID) == nil:
			fs.addGrave(IdleStandby, n.Address())
		case n.Misfit(site) && n.Role == nodeinfo.SiteStandby && !InSync(n.Info):
			fs.addGrave(StandbyBehind, n.Address())
		}
	}

	chosen := s.chooseSuccessors(site, masterFirst)
	for _, shard := range s.Shards {
		successor, master := chosen[shard], shard.Master
		switch {
		case !slices.ContainsFunc(shard.Nodes, func(n *SiteNode) bool { return n.Misfit(site) }):
			continue
		case successor == nil:
			fs.addGrave(NoStandby, master.Address())
			continue
		case successor == master, !master.Up():
		case master.Slots.Len() == 0:
			fs.addGrave("risk.site.slotless", master.Address())
		default:
			for _, n := range shard.At(site) {
				fs = append(fs, NewStandby(servers[n.ID], servers[master.ID])...)
				fs.missingUsers(servers[master.ID], []*Server{servers[n.ID]})
			}
		}
		fs = append(fs, shard.TooFewAt(site, servers)...)
		successors = append(successors, successor)
	}
	return successors, fs
}
