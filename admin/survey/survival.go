package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
	"kvorum/client/topology/nodetable"
	"kvorum/rules/placement"
)

// Survival says whether writes to all keys would resume, without an operator, after the loss of any one node, host or zone.
type Survival struct {
	Loss     placement.Level `json:"loss"`
	Survives bool            `json:"survives"`
	Reasons  []string        `json:"reasons,omitempty"`
}

// oneNode is the level at which each node is a failure domain of its own.
const oneNode placement.Level = "node"

// Survivals returns the verdicts on nodes and hosts, and on zones if there are any. It returns none if a node refuses the login,
// or no site is serving.
func (p *Overview) Survivals() (list []Survival) {
	if len(p.Holders()) == 0 || p.noSiteServes || slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.State == Refuses }) {
		return nil
	}
	levels := []placement.Level{oneNode, placement.Host}
	serving := p.Where(func(n *Node) bool { return n.HasData() && n.Works() && !n.IsStandby() })
	if !slices.ContainsFunc(serving, func(n *Node) bool { return n.Status.Zone == "" }) {
		levels = append(levels, placement.Zone)
	}
	for _, level := range levels {
		reasons := p.whyFatal(level)
		for i, reason := range reasons {
			reasons[i] = p.Named(reason)
		}
		list = append(list, Survival{Loss: level, Survives: len(reasons) == 0, Reasons: reasons})
	}
	return list
}

func (p *Overview) whyFatal(level placement.Level) (reasons []string) {
	for _, g := range p.Holders() {
		switch {
		case p.Node(g.Master).Impaired != "":
			reasons = append(reasons, fmt.Sprintf("Master %s cannot serve already.", g.Master))
		case !p.Node(g.Master).Works():
			reasons = append(reasons, fmt.Sprintf("Master %s is down already.", g.Master))
		case p.Node(g.Master).servesAlone():
			reasons = append(reasons, fmt.Sprintf("Master %s is alone, so no replica could replace it.", g.Master))
		case slices.ContainsFunc(p.serversOf(g), (*Node).cannotServeAlone):
			reasons = append(reasons, fmt.Sprintf("A data server in the group of %s has appendonly no, so it could not continue alone.", g.Master))
		case !p.hasReplica(g):
			reasons = append(reasons, fmt.Sprintf("Master %s has no replica.", g.Master))
		case p.Cluster:
		case len(g.Sentinels) == 0:
			reasons = append(reasons, fmt.Sprintf("No Sentinel of %s was found, so a failover is manual.", g.Master))
		case p.refusesPromotion(g):
			reasons = append(reasons, fmt.Sprintf("The replicas of %s refuse a command that a failover needs.", g.Master))
		default:
			reasons = append(reasons, p.whyFatalWithSentinels(g, level)...)
		}
	}
	if p.Cluster && reasons == nil {
		return p.placementRisks(p.placed, level)
	}
	return slices.Compact(reasons)
}

// placementRisks returns the verdict of package placement in sentences.
func (p *Overview) placementRisks(c placement.Cluster, level placement.Level) (reasons []string) {
	if level == oneNode { // any level but Zone reads Host
		c = slices.Clone(c)
		for i := range c {
			c[i].Host = c[i].Name
		}
	}
	verdict := c.Verdict(level)
	if !verdict.Applies {
		return []string{fmt.Sprintf("All servers share one %s.", level)}
	}
	for _, r := range verdict.Risks {
		if p.Cluster || r.Cause != placement.NoMajority { // elsewhere the Sentinels vote, and not the masters
			reasons = append(reasons, text.Line(r.String()))
		}
	}
	return reasons
}

// whyFatalWithSentinels treats a master and its replicas as one shard, and counts the Sentinels that would outlive the master.
func (p *Overview) whyFatalWithSentinels(g *Group, level placement.Level) []string {
	var table nodetable.Table
	infos, zones := map[string]nodeinfo.Status{}, map[string]string{}
	for _, n := range p.Where(func(n *Node) bool { return n.Address == g.Master || n.Master == g.Master }) {
		host, port := reach.Split(n.Address)
		line := nodetable.Node{ID: n.Address, MasterID: n.Master, Host: host}
		line.Port, _ = strconv.Atoi(port) // it is watched
		if n.Role == Master {
			line.Slots.Add(0)
		} else {
			line.Flags = []string{"slave"}
		}
		if n.Status.Link.Priority == 0 {
			line.Flags = append(line.Flags, "nofailover")
		}
		if n.Works() && !n.hasFailedDisk() {
			infos[line.ID], zones[host] = n.Status, n.Status.Zone
		}
		table = append(table, line)
	}
	if reasons := p.placementRisks(p.withWitness(plan.Placement(table, infos), p.Node(g.Master)), level); reasons != nil {
		return reasons
	}

	domain := func(address string) string {
		switch host, _ := reach.Split(address); level {
		case placement.Host:
			return host
		case placement.Zone: // a Sentinel of an unknown zone may be in that of the master
			return cmp.Or(p.Node(address).Status.Zone, zones[host], p.Node(g.Master).Status.Zone)
		}
		return address
	}
	left := slices.DeleteFunc(slices.Clone(g.Sentinels), func(s string) bool { return !p.Node(s).Works() || domain(s) == domain(g.Master) })
	if voters := min(len(left), g.usable); voters < g.votesNeeded() {
		return []string{fmt.Sprintf("Losing %s %s would leave %s without a master: %d Sentinels are known to remain, and a failover needs %d.",
			level, text.Line(domain(g.Master)), g.Name, voters, g.votesNeeded())}
	}
	return nil
}

func (g *Group) votesNeeded() int { return max(g.Quorum, len(g.Sentinels)/2+1) }

// place describes the cluster for package placement, and finds what is unsafe. The search for a remedy is not repeated each second.
func (p *Overview) place(table nodetable.Table, before *Overview) {
	infos := map[string]nodeinfo.Status{}
	for _, n := range p.Where(func(n *Node) bool { return n.ID != "" && n.State == Answers && !n.hasFailedDisk() }) {
		infos[n.ID] = n.Status
	}
	for _, n := range p.Where((*Node).IsStandby) { // also those that are down
		infos[n.ID] = nodeinfo.Status{Site: nodeinfo.Site{Role: n.SiteRole}}
	}
	p.placed = plan.Placement(table, infos)
	slices.SortFunc(p.placed, func(a, b placement.Node) int { return cmp.Compare(a.ID, b.ID) })
	if before != nil && slices.Equal(p.placed, before.placed) {
		p.misplaced = before.misplaced
		return
	}

	for level, key := range map[placement.Level]string{placement.Host: "problem.placement.host", placement.Zone: "problem.placement.zone"} {
		if risks := p.placed.Verdict(level).Risks; len(risks) > 0 {
			found := Problem{Says: text.Say(key, risks[0].Domain), Reason: risks[0].String()}
			if kind, remedy := p.placed.Remedy(level, p.placed[0].Name); kind == placement.Failovers {
				found.Fixes = []Fix{{"action": "spread"}}
			} else {
				found.Reason += " " + remedy
			}
			p.misplaced = append(p.misplaced, found)
		}
	}
}

// placement shows an unsafe layout, unless a node is missing, which is a problem of its own. A cluster without any replica is not meant
// to survive.
func (d *diagnosis) placement() {
	missing := func(n *Node) bool {
		unlinked := n.Role == Replica && n.Link != "up"
		return n.ID != "" && (!n.Works() || unlinked || n.hasFailedDisk())
	}
	nodes := d.Where(func(n *Node) bool { return !n.IsStandby() })
	if !slices.ContainsFunc(nodes, missing) && slices.ContainsFunc(nodes, func(n *Node) bool { return n.Role == Replica }) {
		for _, found := range d.misplaced {
			p := d.add(Warning, nil, found.Says, found.Reason, slices.Clone(found.Fixes)...)
			if found.Fixes != nil {
				p.Commands = d.manage("spread")
			}
		}
	}
}
