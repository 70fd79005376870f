package survey

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// compose returns the nodes and groups as the members describe them.
func (s *Survey) compose(rings []*ring, before *Overview) *Overview {
	p := &Overview{AtMs: time.Now().UnixMilli(), byAddress: map[string]*Node{}, byAlias: map[string]*Node{}}
	p.suspicions, p.isFirst = map[string]time.Time{}, before == nil || !before.Ready
	if before != nil {
		p.formerSuspicions = before.suspicions
	}
	for _, m := range s.sorted {
		n := m.node()
		n.Master = s.canonical(n.Master)
		if role := s.leftOut(m); role != "" {
			n.Role, n.Master, n.Link = role, "", ""
		}
		if slices.Contains(s.options.Proxies, n.Address) {
			n.Role = cmp.Or(n.Role, Proxy)
		}
		p.Nodes, p.byAddress[n.Address] = append(p.Nodes, n), n
	}
	for address, a := range s.aliases {
		p.byAlias[address] = p.Node(a.member.address)
	}
	for _, seed := range s.options.Seeds {
		if n := p.Resolve(seed); n != nil {
			n.Seed = true
		}
	}
	p.Ready = before != nil && before.Ready || !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.State == Asked })
	s.groupsOfRings(p, rings)
	if s.view != nil {
		s.groupsOfCluster(p)
		p.assessSites(s.view, before)
		p.place(s.view.lines, before)
	}
	p.nameHosts()
	p.assumeWitnesses()
	p.groupTheRest()
	for _, n := range p.Nodes {
		if master := p.Node(n.Master); master != nil && n.State == Answers {
			p.measureLag(n, master)
		}
		// Sentinels may list a replica under another master than it names itself.
		if master := p.Resolve(reach.At(n.member.info.Link.Host, n.member.info.Link.Port)); master != nil && !p.Cluster {
			n.misled = n.member.isMisled(master.member) && master.Address == n.Master
			n.replaced, n.follows = n.member.noteMaster(master.member), master.Address
			n.waited = n.member.waitedFor != nil
		} else {
			n.member.waitedFor = nil
		}
		if n.HasData() {
			p.Total.addLoad(&n.Stats)
		}
	}
	p.findSuperseded(s.options.OneDataset)
	slices.SortStableFunc(p.Groups, p.compareGroups)
	for _, g := range p.Holders() { // the data count once, and are not gone when only their master is
		n := p.Node(g.Master)
		if n.supersededBy != nil {
			continue
		}
		if n.State != Answers {
			n = cmp.Or(p.Successor(g), n)
		}
		p.Total.addData(&n.Stats)
	}
	p.Replication = p.replication()
	p.Name, p.Unsure = s.nameOf(p), len(p.Unknown()) > 0
	return p
}

// groupTheRest makes groups of the servers that no Sentinel has listed. The replica of a replica is in the group of the master at the top.
func (p *Overview) groupTheRest() {
	groups := map[string]*Group{}
	for _, g := range p.Groups {
		for _, address := range append(g.Replicas, g.Master) {
			groups[address] = g
		}
	}
	for _, n := range p.Nodes {
		if master := p.Node(n.Master); master != nil && master.Role == "" {
			master.Role = Master
		}
	}
	p.assumeMasters()
	for _, n := range p.Nodes {
		if n.Role == Master && groups[n.Address] == nil {
			groups[n.Address] = &Group{Name: n.Address, Master: n.Address}
			p.Groups = append(p.Groups, groups[n.Address])
		}
	}
	for _, n := range p.Nodes {
		if n.Role != Replica || groups[n.Address] != nil {
			continue
		}
		above := n
		for steps := 0; above != nil && groups[above.Address] == nil && steps < len(p.Nodes); steps++ { // replicas may follow each other in a circle
			above = p.Node(above.Master)
		}
		if above != nil && groups[above.Address] != nil {
			groups[above.Address].Replicas = append(groups[above.Address].Replicas, n.Address)
		}
	}
}

// assumeMasters makes masters of a proxy's backends that have never answered: they have keys all the same. If there are enough masters
// without them, the proxy reaches those by other addresses, such as their TLS ports.
func (p *Overview) assumeMasters() {
	known := len(p.Where(func(n *Node) bool { return n.Role == Master }))
	for _, proxy := range p.Nodes {
		if p.Cluster || len(proxy.masters) <= known {
			continue
		}
		for _, address := range proxy.masters {
			if n := p.Resolve(address); n != nil && n.Role == "" && n.State != Asked {
				n.Role = Master
			}
		}
	}
}

// node returns what a member says about itself. A member that does not answer keeps its last role, and has no stats.
func (m *member) node() *Node {
	info := m.info
	n := &Node{Address: m.address, State: m.state, Reason: m.reason, HasFile: info.ConfigFile != "", member: m}
	n.Promises = info.Group.On
	n.Kvorum, n.HasShared = info.Product == nodeinfo.Kvorum, info.Shared.Digest != ""
	if !isProxy(info) {
		n.RunID, n.Status = info.RunID, info
		n.Site, n.SiteRole = text.Line(info.Site.Name), info.Site.Role
	}
	switch {
	case isProxy(info):
		n.Role = Proxy
		for address, backend := range m.backends {
			n.Backends = append(n.Backends, address)
			if backend["role"] == "master" {
				n.masters = append(n.masters, address)
			}
		}
		slices.Sort(n.masters)
		if info.PoolKind == "fixed" {
			n.pinned = n.masters
		}
	case info.Mode == nodeinfo.Sentinel:
		n.Role = Sentinel
	case info.Role == nodeinfo.Witness:
		n.Role = Witness
	case info.CopyOf != "":
		n.Role = Clone
	case info.IsMaster():
		n.Role = Master
	case info.IsReplica():
		n.Role, n.Master = Replica, reach.At(info.Link.Host, info.Link.Port)
	}
	if info.Version != "" && n.Role != Proxy {
		n.Version = strings.ToLower(string(info.Product)) + " " + text.Line(text.Head(string(info.Version), 40))
	}
	if m.state != Answers {
		return n
	}
	switch {
	case n.Role != Replica:
	case info.Link.Up:
		n.Link = "up"
	case info.Link.Syncing:
		n.Link = "sync"
	default:
		n.Link = "down"
	}
	n.Stats = m.stats()
	if reason := m.impairment(); reason.Impaired() && n.HasData() {
		n.Impaired = reason.String()
	}
	if n.Role != Proxy {
		n.Databases = info.Databases
	}
	return n
}

// nameOf returns the name of a deployment: the one that was given, or else that of its proxy pool, or that of the only master
// that its Sentinels monitor, or the first address.
func (s *Survey) nameOf(p *Overview) string {
	name := s.options.Name
	for _, n := range p.Nodes {
		if n.Role == Proxy {
			name = cmp.Or(name, n.member.fields["pool"])
		}
	}
	if name == "" && len(p.Groups) == 1 && len(p.Groups[0].Sentinels) > 0 {
		return p.Groups[0].Name
	}
	if name == "" && len(s.options.Seeds) > 0 {
		name = s.options.Seeds[0]
	}
	return text.Line(text.Head(name, 100))
}
