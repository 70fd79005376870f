package survey

import (
	"cmp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"kvorum/client"
	"kvorum/programs/dashboard/reach"
	"kvorum/programs/dashboard/text"
)

// compose returns the nodes and groups as the members describe them.
func (s *Survey) compose(rings []*ring, before *Picture) *Picture {
	p := &Picture{AtMs: time.Now().UnixMilli(), byAddress: map[string]*Node{}}
	for _, m := range s.sorted {
		n := m.node()
		n.Master = s.canonical(n.Master)
		p.Nodes, p.byAddress[n.Address] = append(p.Nodes, n), n
	}
	p.Ready = before != nil && before.Ready || !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.State == Asked })
	s.groupsOfRings(p, rings)
	if s.view != nil {
		s.groupsOfCluster(p)
	}
	p.groupTheRest()
	slices.SortStableFunc(p.Groups, p.compareGroups)
	for _, n := range p.Nodes {
		if master := p.Node(n.Master); master != nil && n.State == Answers {
			n.BehindBytes, n.BehindMs = behind(n.member, master.member)
		}
		p.Total.add(n)
	}
	for _, g := range p.Groups { // keys and memory count once, and are not gone when only their master is
		n := p.Node(g.Master)
		if n.State != Answers {
			n = cmp.Or(p.Successor(g), n)
		}
		p.Total.Keys, p.Total.Memory = p.Total.Keys+n.Keys, p.Total.Memory+n.Memory
	}
	return p
}

// groupTheRest makes groups of the servers that no Sentinel has listed. The replica of a replica is in the group of the master at the top.
func (p *Picture) groupTheRest() {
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

// node returns what a member says about itself. A member that does not answer keeps its last role, and has no figures.
func (m *member) node() *Node {
	info := m.info
	n := &Node{Address: m.address, State: m.state, Reason: m.reason, HasFile: info["config_file"] != "", member: m}
	n.Promises = info["sync_promise"] != ""
	switch {
	case isProxy(info):
		n.Role = Proxy
	case isSentinel(info):
		n.Role = Sentinel
	case info["role"] == "master":
		n.Role = Master
	case info["role"] == "slave":
		n.Role, n.Master = Replica, reach.Join(info["master_host"], info["master_port"])
	}
	for _, product := range []string{"redis", "valkey", "kvorum"} {
		if version := info[product+"_version"]; version != "" && n.Role != Proxy {
			n.Version = product + " " + text.Line(text.Head(version, 40))
		}
	}
	if m.state != Answers {
		return n
	}
	switch {
	case n.Role != Replica:
	case info["master_link_status"] == "up":
		n.Link = "up"
	case info["master_sync_in_progress"] == "1":
		n.Link = "sync"
	default:
		n.Link = "down"
	}
	n.offset, n.unwanted = info.Number("slave_repl_offset"), info["slave_priority"] == "0"
	n.LatencyUsec = m.took.Microseconds()
	if n.Role != Proxy {
		n.Requests, n.Clients, n.Keys = info.Number("instantaneous_ops_per_sec"), info.Number("connected_clients"), info.Keys()
		n.Memory, n.MemoryMost = info.Number("used_memory"), info.Number("maxmemory")
		n.Databases = info.Databases()
	}
	const smoothOver = 3 // reports
	if count := len(m.marks); count > 1 {
		first, last := m.marks[max(count-1-smoothOver, 0)], m.marks[count-1]
		seconds := max(last.at.Sub(first.at).Seconds(), 0.1)
		n.CPUPercent = int64(max(last.cpuSeconds-first.cpuSeconds, 0)/seconds*100 + 0.5)
		n.Requests += int64(float64(max(last.requests-first.requests, 0)) / seconds)
	}
	return n
}

func markOf(r *report) mark {
	k := mark{at: r.at}
	if isProxy(r.info) {
		for name, value := range r.info {
			if strings.HasPrefix(name, "server") {
				k.requests += client.Info(reach.Pairs(value)).Number("requests")
			}
		}
		return k
	}
	k.offset, k.fullSyncs, k.turnedAway = r.info.Number("master_repl_offset"), r.info.Number("sync_full"), r.info.Number("rejected_connections")
	k.outOfMemory = client.Info(reach.Pairs(r.info["errorstat_OOM"])).Number("count")
	k.noReplicas = client.Info(reach.Pairs(r.info["errorstat_NOREPLICAS"])).Number("count")
	for _, name := range []string{"used_cpu_sys", "used_cpu_user"} {
		seconds, _ := strconv.ParseFloat(r.info[name], 64) // a server that does not tell counts as idle
		k.cpuSeconds += seconds
	}
	return k
}

// grown returns by how much a counter has grown within a span before the member's newest answer.
func (m *member) grown(span time.Duration, counter func(*mark) int64) int64 {
	if len(m.marks) == 0 {
		return 0
	}
	first := sort.Search(len(m.marks)-1, func(i int) bool { return m.at.Sub(m.marks[i].at) <= span })
	return counter(&m.marks[len(m.marks)-1]) - counter(&m.marks[first])
}

// behind returns how much a replica lacks of what its master had when the replica was asked, and how old the oldest missing
// change is at least. The two are asked at different moments, so only the master's earlier answers count.
func behind(replica, master *member) (bytes, ms int64) {
	offset := replica.info.Number("slave_repl_offset")
	for i := len(master.marks) - 1; i >= 0 && master.marks[i].offset > offset; i-- {
		if k := &master.marks[i]; k.at.Before(replica.at.Add(-replica.took)) {
			bytes, ms = max(bytes, k.offset-offset), replica.at.Sub(k.at).Milliseconds()
		}
	}
	return bytes, ms
}

// add counts the load of a node into a total.
func (f *Figures) add(n *Node) {
	if !n.HasData() {
		return
	}
	f.Requests, f.Clients, f.CPUPercent = f.Requests+n.Requests, f.Clients+n.Clients, f.CPUPercent+n.CPUPercent
	f.LatencyUsec, f.BehindMs = max(f.LatencyUsec, n.LatencyUsec), max(f.BehindMs, n.BehindMs)
}
