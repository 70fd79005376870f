package act

import (
	"strings"

	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/survey"
	"kvorum/admin/watch"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// The checks of package plan get fresh answers, as the person sees them: the overview may be from before a restart or a change.

// server returns what is known about the server at an address and its replicas. A plan asks each once, a master before its replicas.
func (p *planner) server(address string) *plan.Server {
	if s := p.examined[address]; s != nil {
		return s
	}
	s := &plan.Server{Address: address}
	p.examined[address] = s
	if n := p.overview.Node(address); n != nil {
		s.Status, s.Slots, s.Waited = n.Status, n.SlotCount, n.Waited()
		s.Silent, s.Failed = n.State == survey.Silent, n.Failed
	}
	if !s.Silent {
		if c, err := reach.Dial(p.ctx, address, p.Login); err == nil {
			watch.Examine(s, c.Do)
			c.Close()
		}
	}
	for _, n := range p.overview.Where(func(n *survey.Node) bool { return n.Master == address }) {
		replica := p.server(n.Address)
		s.Followers = append(s.Followers, replica)
		for entry := range strings.SplitSeq(s.Backlog.TooOld, ",") {
			listed, _, _ := strings.Cut(entry, " ") // the version follows
			replica.TooOld = replica.TooOld || p.overview.Resolve(listed) == n
		}
	}
	return s
}

// tryCredentials notes which of some servers reject the credentials with which s would replicate from them. They are tried, because a
// master's password need not be its requirepass.
func (p *planner) tryCredentials(s *plan.Server, masters []*plan.Server) {
	if s.Silent {
		return
	}
	v, _ := reach.Once(p.ctx, s.Address, p.Login, "CONFIG", "GET", "master*") // empty after an error
	own := client.Fields(v)
	password, readable := own["masterauth"]
	for _, master := range masters {
		if !readable || master == s || master.Silent {
			continue
		}
		_, err := reach.Once(p.ctx, master.Address, client.Dialer{User: own["masteruser"], Password: password, TLS: p.Login.TLS}, "PING")
		if client.IsReply(err, "NOAUTH", "WRONGPASS", "ERR AUTH") {
			s.RejectedBy = append(s.RejectedBy, master)
		}
	}
}

// ownLines returns what the masters of a cluster, and another node that may be nil, say about themselves in CLUSTER NODES.
func (p *planner) ownLines(other *survey.Node) []nodetable.Node {
	asked := p.overview.Where(func(n *survey.Node) bool {
		wanted := n.Role == survey.Master || n == other
		return wanted && n.ID != "" && n.State != survey.Silent
	})
	own := make([]nodetable.Node, len(asked))
	reach.Each(len(asked), func(i int) {
		lines, _ := topology.AskNodes(p.at(p.ctx, asked[i].Address)) // none after an error; the other side of a migration may tell
		if line := lines.Myself(); line != nil {
			own[i] = *line
		}
	})
	return own
}
