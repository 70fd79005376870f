package survey

import (
	"cmp"
	"slices"
	"strings"

	"kvorum/programs/dashboard/text"
)

// A master has come back empty, and its replicas keep their data until it has a key.

// waitsForData reports whether a replica keeps its data, and does not replicate, because its master has come back empty.
func (m *member) waitsForData() bool {
	return m.info["master_link_status"] == "down" && strings.Contains(m.info["master_sync_last_error"], "the master is empty")
}

// noteMaster remembers a replica's master and whether it waits for its data. It reports whether it has now replaced its own with them.
func (m *member) noteMaster(master *member) (replaced bool) {
	m.followed = master
	switch {
	case m.state != Answers:
	case m.waitsForData():
		m.waitedFor, master.refusedAt = master, master.at
	case m.info["master_link_status"] == "up":
		replaced = m.waitedFor == master && master.info["role"] == "master"
		m.waitedFor = nil
	}
	return replaced
}

// keepsLastCopy reports whether a replica waits for the data of its master, which is a group's and still empty.
func (d *diagnosis) keepsLastCopy(n *Node) bool {
	master := d.Node(n.follows)
	return n.State == Answers && n.member.waitsForData() && master != nil && master.Address == n.Master && master.Role == Master && master.Keys == 0
}

// emptied finds a master whose replicas wait for its data. The advice names the server with the newest of their data.
func (d *diagnosis) emptied(g *Group, master *Node) {
	waiting := d.Where(func(n *Node) bool { return n.Master == g.Master && d.keepsLastCopy(n) })
	if len(waiting) == 0 {
		return
	}
	if len(g.Sentinels) > 0 {
		d.add(Bad, master, text.Say("problem.empty.watched", master.Address), "", d.failover(master))
		return
	}
	newest := slices.MaxFunc(waiting, func(a, b *Node) int { return cmp.Compare(a.offset, b.offset) })
	isOther := func(n *Node) bool { return !SameHistory(n.member.info, newest.member.info) }
	if heir := d.PromotedFrom(master, newest); heir != nil {
		d.add(Bad, master, text.Say("problem.empty.promoted", master.Address, heir.Address, heir.Keys, newest.Address, newest.Keys), "",
			Fix{"action": "add", "role": Replica, "group": d.GroupOf(heir.Address).Name, "address": master.Address})
	} else if slices.ContainsFunc(waiting, isOther) { // their offsets cannot be compared
		d.add(Bad, master, text.Say("problem.empty.mixed", master.Address), "")
	} else {
		d.add(Bad, master, text.Say("problem.empty", master.Address, newest.Address), "", Fix{"action": "failover", "group": g.Name, "to": newest.Address})
	}
}

// PromotedFrom returns another master that has been a replica of master, or that continues the history of one of its replicas; or nil.
func (p *Picture) PromotedFrom(master, replica *Node) *Node {
	for _, g := range p.Groups {
		n := p.Node(g.Master)
		continues := replica.member.info["master_replid"] != "" && n.member.info["master_replid2"] == replica.member.info["master_replid"]
		if n != master && (n.member.followed == master.member || continues) {
			return n
		}
	}
	return nil
}
