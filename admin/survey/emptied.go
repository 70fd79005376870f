package survey

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/text"
)

// A master has come back empty, and its replicas keep their data until it has a key.

// waitsForData reports whether a replica keeps its data, and does not replicate, because its master has come back empty.
func (m *member) waitsForData() bool {
	return m.info.IsReplica() && !m.info.Link.Up && strings.Contains(m.info.Link.LastError, "the master is empty")
}

// noteMaster remembers a replica's master and whether it waits for its data. It reports whether it has now replaced its own with them.
func (m *member) noteMaster(master *member) (replaced bool) {
	m.followed = master
	switch {
	case m.state != Answers:
	case m.waitsForData():
		if m.waitedFor != master || master.info.IsMaster() {
			m.waitedFor, m.waitsSince = master, master.at
		}
		master.refusedAt = master.at
	case m.info.Link.Up:
		replaced = m.waitedFor == master && !master.followsSince.After(m.waitsSince) // not if it has since been made a replica of a copy
		m.waitedFor = nil
	}
	return replaced
}

// keepsLastCopy reports whether a replica waits for data, and the master of its group is still empty. It may be a replica's replica.
func (d *diagnosis) keepsLastCopy(n *Node) bool {
	g := d.GroupOf(n.Address)
	return n.State == Answers && n.member.waitsForData() && n.follows == n.Master && g != nil && d.Node(g.Master).Keys == 0
}

// emptied finds a master whose replicas wait for its data. Which copy is the right one cannot be known here: a replica may be down or
// unseen, may have missed a FLUSHALL, or may have been promoted. So the problem lists them, and offers no fix.
func (d *diagnosis) emptied(g *Group, master *Node) {
	replicas := d.Where(func(n *Node) bool { return slices.Contains(g.Replicas, n.Address) })
	if master.member.info.Recovering || !slices.ContainsFunc(replicas, d.keepsLastCopy) {
		return
	}
	says := text.Say("problem.empty", master.Address)
	if len(g.Sentinels) > 0 {
		says = text.Say("problem.empty.watched", master.Address)
	}
	var copies []string
	for _, n := range append(replicas, d.FormerReplicas(g)...) {
		info := n.member.info
		if n.State != Answers {
			copies = append(copies, n.Address+" ?")
			continue
		}
		copies = append(copies, fmt.Sprintf("%s role=%s keys=%d offset=%d replid=%.8s", n.Address, info.Role, info.Keys(),
			cmp.Or(info.Link.Offset, info.Position.Offset), info.Position.ID))
	}
	d.add(Bad, master, says, strings.Join(copies, "; "))
}

// FormerReplicas returns the masters that have been replicas of a group's master, or that continue the replication stream of one of its
// replicas.
func (p *Overview) FormerReplicas(g *Group) []*Node {
	return p.Where(func(n *Node) bool {
		before := n.member.info.Position.Parent()
		continues := func(replica string) bool { return before.SameStream(p.Node(replica).member.info.Position) }
		return n.Role == Master && n.Address != g.Master && (n.member.followed == p.Node(g.Master).member || slices.ContainsFunc(g.Replicas, continues))
	})
}

// Waited reports whether a replica has refused the empty dataset of its master, and has had no link since.
func (n *Node) Waited() bool { return n.waited }
