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

// noteWait remembers that a replica waits for its master's data, and reports whether it has now replaced its own with them.
func (m *member) noteWait(master *member) (replaced bool) {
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
	for _, other := range d.Groups {
		heir := d.Node(other.Master)
		info := heir.member.info
		if heir.State == Answers && info["master_replid2"] == newest.member.info["master_replid"] && info.Number("second_repl_offset") > newest.offset {
			d.add(Bad, master, text.Say("problem.empty.promoted", master.Address, heir.Address), "",
				Fix{"action": "add", "role": Replica, "group": other.Name, "address": master.Address})
			return
		}
	}
	d.add(Bad, master, text.Say("problem.empty", master.Address, newest.Address), "", Fix{"action": "failover", "group": g.Name, "to": newest.Address})
}
