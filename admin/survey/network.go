package survey

import (
	"slices"
	"strings"
	"time"

	"kvorum/admin/text"
	"kvorum/base/quote"
	"kvorum/client/topology/nodetable"
)

// Nodes that answer the survey may still not reach each other. They then report each other as down, and the advice for a dead node
// would do harm.

// cutAfter is for how long a node may miss another that runs: it takes a moment to notice a restart.
const cutAfter = 4 * time.Second

// missedIn returns the addresses of the nodes that the author of a view does not reach.
func missedIn(lines nodetable.Table) (addresses []string) {
	for i := range lines {
		line := &lines[i]
		mayBeBack := line.Slots.Len() > 0 // a master keeps the flag fail for a while after its return
		flagged := line.Is("fail?") || (line.Is("fail") && !mayBeBack)
		if !line.Is("myself") && (!line.Connected || flagged) {
			addresses = append(addresses, addressOf(line))
		}
	}
	return addresses
}

// missedBy returns the nodes that a cluster node or a Sentinel does not reach, although they run and have no other reason to seem down.
func (d *diagnosis) missedBy(observer *Node) (missed []*Node) {
	addresses := slices.Clone(observer.member.own.missed)
	for _, w := range observer.member.watches {
		for _, i := range slices.Concat([]instance{w.master}, w.replicas, w.sentinels) {
			if i.down {
				addresses = append(addresses, i.address)
			}
		}
	}
	for _, address := range addresses {
		if n := d.Resolve(address); n != nil && n != observer && d.shouldBeHeard(n) {
			missed = append(missed, n)
		}
	}
	return missed
}

func (d *diagnosis) shouldBeHeard(n *Node) bool {
	info := &n.member.info
	switch {
	case !n.answers() || info.Serving.Reason.Impaired() || info.Persistence.Loading || info.Recovering:
		return false
	case d.Cluster: // the link between sites has its own checks
		return n.ID != "" && n.ID == n.member.own.id && !n.IsStandby()
	case n.Role == Master: // Sentinels count one as down that rejects their PING, has lost its data or is a replica
		rejectsPing := n.SaveFailed != 0 || n.member.refusedAt.Equal(n.member.at)
		lacksData := info.Group.Broken() || len(info.Unsynced) > 0
		return info.IsMaster() && !rejectsPing && !lacksData
	}
	return n.SaveFailed == 0
}

// cuts finds broken links between nodes that run. It names the node with the most.
func (d *diagnosis) cuts() {
	peers := map[*Node][]*Node{}
	for _, observer := range d.Where(d.shouldBeHeard) {
		for _, n := range d.missedBy(observer) {
			since := d.suspect("cut " + observer.Address + " " + n.Address)
			if d.confirmed(observer.member.listedAt.Sub(since), cutAfter) {
				peers[n], peers[observer] = append(peers[n], observer), append(peers[observer], n)
			}
		}
	}
	ends := d.Where(func(n *Node) bool { return peers[n] != nil })
	if len(ends) > 0 {
		worst := slices.MaxFunc(ends, func(a, b *Node) int { return len(peers[a]) - len(peers[b]) })
		d.add(Warning, worst, text.Say("problem.cut", worst.Address, list(addressesOf(peers[worst]))), "").concerns(ends)
	}
}

// addresses finds a cluster whose nodes look for each other at former addresses. That is certain if a node answers elsewhere than the
// cluster lists its ID. A node that knows its own new address can only tell that it hears nobody.
func (d *diagnosis) addresses() {
	running := d.Where(func(n *Node) bool { return n.answers() && n.member.own.id != "" && n.Status.CopyOf == "" })
	listed := d.Where(func(n *Node) bool { return n.ID != "" })
	if len(running) == 0 || len(listed) < 2 || slices.ContainsFunc(running, func(n *Node) bool { return n.member.hearsCluster }) {
		return
	}
	meet := []string{"kvorum cluster meet"}
	for _, n := range running {
		meet = append(meet, quote.Shell(n.Name()))
	}
	if len(running) < len(listed) {
		meet = append(meet, "OTHER-NEW-ADDRESSES...")
	}

	for _, n := range running {
		if former := only(listed, func(old *Node) bool { return old.silent() && old.ID == n.member.own.id }); len(former) > 0 {
			d.add(Bad, n, text.Say("problem.moved", n.Address, former[0].Address), "").Commands = []string{strings.Join(meet, " ")}
			return
		}
	}
	if len(only(listed, (*Node).silent)) == len(listed)-1 && d.sites == nil {
		d.add(Bad, running[0], text.Say("problem.isolated", running[0].Address), "").Commands = []string{strings.Join(meet, " ")}
	}
}

// clone reports a node that has started from a copy of another's directory, and isolates itself.
func (d *diagnosis) clone(n *Node) {
	p := d.add(Bad, n, text.Say("problem.clone", n.Address, n.Status.CopyOf), "")
	if !n.member.own.replica {
		p.send(n, "FLUSHALL")
	}
	p.send(n, "CLUSTER RESET HARD")
}
