package survey

import (
	"cmp"
	"slices"

	"kvorum/admin/plan"
	"kvorum/admin/reach"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// ackDelayMs is how much lag a master may report of a replica that has none: replicas acknowledge once a second.
const ackDelayMs = 1200

// measureLag sets the lag of a replica. A kvorum master knows it, whereas the survey's estimate reaches back only as far as the survey
// has run. The estimate is more exact for a replica that keeps up.
func (p *Overview) measureLag(n, master *Node) {
	n.BehindBytes, n.BehindMs, n.LagKnown = behind(n.member, master.member)
	if master.State != Answers {
		return
	}
	info := &master.member.info
	links := slices.DeleteFunc(slices.Clone(info.Replicas), func(peer nodeinfo.Peer) bool { return p.Resolve(reach.At(peer.Host, peer.Port)) != n })
	if len(links) == 0 {
		return
	}

	// After a reconnect, the master also lists the replica's dead link until that times out.
	live := slices.MinFunc(links, func(a, b nodeinfo.Peer) int { return cmp.Compare(a.BehindMs, b.BehindMs) })
	if live.BehindMs > ackDelayMs {
		n.BehindMs, n.LagKnown, n.lagReported = live.BehindMs, true, true
		if live.Offset > 0 { // 0 until the first acknowledgement
			n.BehindBytes = max(info.Position.Offset-live.Offset, 0)
		}
	}
}

// lagLimitMs returns the lag from which a replica is a problem: its master's repl-lag-target, if it has one.
func (d *diagnosis) lagLimitMs(n *Node) (ms int64, isTarget bool) {
	if target := d.Node(n.Master).member.info.LagTargetSec; target > 0 {
		return target * 1000, true
	}
	return behindWarnMs, false
}

// reportedLag assesses the lag that a replica's master reports.
func (d *diagnosis) reportedLag(n *Node) {
	limit, isTarget := d.lagLimitMs(n)
	if n.BehindMs < limit {
		return
	}
	if isTarget && !d.Cluster {
		siblings := d.Where(func(r *Node) bool { return r.Master == n.Master && r.State == Answers && r.Link == "up" })
		status := func(r *Node) nodeinfo.Status { return r.member.info }
		preferred, _ := plan.ChooseReplica(plan.BySentinels, siblings, status)
		best, _ := plan.ChooseReplica(plan.Planned, siblings, status)
		if preferred == n && best.BehindMs < limit {
			d.add(Warning, n, text.Say("problem.behind.preferred", n.Address, n.BehindMs/1000, best.Address), "")
			return
		}
	}
	d.add(Warning, n, text.Say("problem.behind", n.Address, n.BehindMs/1000), "")
}
