package survey

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/text"
	"kvorum/base/nodeinfo"
)

// gapMax is for how long the standby site may lack a slot that has been migrated.
const gapMax = 5 * time.Second

// siteOutage finds a state of the sites that explains all other problems, and in which their advice would do harm.
func (d *diagnosis) siteOutage() (found bool) {
	if d.sites == nil {
		return false
	}
	answering := func(role nodeinfo.SiteRole) []*Node {
		return d.Where(func(n *Node) bool { return n.isMember() && n.State != Silent && n.SiteRole == role })
	}
	switch promoting, fenced, standbys := answering(nodeinfo.SitePromoting), answering(nodeinfo.SiteFenced), answering(nodeinfo.SiteStandby); {
	case len(promoting) > 0:
		d.add(Bad, nil, text.Say("problem.site.promoting", promoting[0].Site, promoting[0].Address), "")
	case len(answering(nodeinfo.SiteActive)) > 0:
		return false
	case len(fenced) > 0:
		d.add(Bad, nil, text.Say("problem.site.replaced", fenced[0].Address), "")
	case len(standbys) > 0:
		d.add(Bad, nil, text.Say("problem.site.lost", d.sites.Active, standbys[0].Address), "")
	default:
		return false
	}
	return true
}

// standbyWaits finds the shards that wait for their standbys after a crash. That explains the other problems for up to a minute, and their
// advice, such as a failover or the removal of a silent standby, would lose writes.
func (d *diagnosis) standbyWaits() (found bool) {
	for _, master := range d.Where(func(n *Node) bool { return n.Role == Master && n.State == Answers }) {
		site := master.Status.Site
		if len(site.Awaited) == 0 {
			continue
		}
		copies := d.Where(func(n *Node) bool { return n.Master == master.Address && !n.IsStandby() && n.Status.Site.HasData })
		if !site.HasData && len(copies) == 0 {
			continue // see onlyStandbyHasData
		}

		left := time.Duration(site.WaitLeftMs) * time.Millisecond
		d.add(Bad, master, text.Say("problem.site.waits", master.Address, strings.Join(site.Awaited, ", "), int(left.Seconds())), "")
		found = true
	}
	return found
}

// outsiders finds the nodes of a site that are no members of the cluster. Each kind is one problem.
func (d *diagnosis) outsiders(entry string) {
	fenced := slices.Clone(d.sites.Fenced)
	for _, n := range d.Where(func(n *Node) bool { return n.Role == Fenced && !slices.Contains(fenced, n.Address) }) {
		fenced = append(fenced, n.Address)
	}
	if len(fenced) > 0 {
		d.add(Warning, nil, text.Say("problem.site.fenced", len(fenced), entry, fenced[0]), "")
	}
	if outdated := d.Where(func(n *Node) bool { return n.Role == Outdated && n.State == Answers }); len(outdated) > 0 {
		d.add(Bad, outdated[0], text.Say("problem.site.outdated", outdated[0].Address, d.sites.Active), "")
	}
	if waiting := d.Where(func(n *Node) bool { return n.isOutsider() && n.HasData() && n.State == Answers }); len(waiting) > 0 {
		d.add(Warning, waiting[0], text.Say("problem.site.outside", waiting[0].Address, entry), "")
	}
}

// isMember reports whether the cluster lists the node, and not a predecessor at its address.
func (n *Node) isMember() bool { return n.ID != "" && cmp.Or(n.Status.NodeID, n.ID) == n.ID }

func (n *Node) isOutsider() bool { return n.SiteRole != "" && n.ID == "" }

// siteFaults turns the findings about the sites into problems.
func (d *diagnosis) siteFaults() {
	entries := d.Where(func(n *Node) bool { return n.isMember() && n.State == Answers && n.SiteRole == nodeinfo.SiteActive })
	if d.sites == nil || len(entries) == 0 {
		return
	}
	entry := entries[0].Address
	d.outsiders(entry)
	standbys := d.Where((*Node).IsStandby)
	if len(standbys) > 0 && !slices.ContainsFunc(standbys, func(n *Node) bool { return n.State != Silent }) {
		d.add(Warning, nil, text.Say("problem.site.down", d.sites.Standby), standbys[0].Reason)
		return
	}
	for _, n := range standbys {
		if n.State == Silent {
			d.add(Warning, n, text.Say("problem.standby.down", n.Address), n.Reason, Fix{"action": "remove", "node": n.Address})
		}
	}

	rolesReported := false
	for _, f := range d.sites.Findings {
		switch n := d.Resolve(f.Phrase().Args[0]); {
		case n == nil:
		case f.Kind == plan.NoStandby:
			d.add(Warning, n, text.Say("problem.standby.none", n.Address), "")
		case f.Kind == plan.IdleStandby, f.Kind == plan.StandbyDown && n.State == Answers: // or it has come back empty
			d.add(Warning, n, text.Say("problem.site.outside", n.Address, entry), "")
		case f.Kind == plan.StandbyBehind:
			d.standbyBehind(n)
		case f.Grave && !rolesReported:
			rolesReported = true
			d.add(Warning, n, text.Say("problem.site.roles"), f.String())
		}
	}
	if count := d.gap.slots.Len(); count > 0 && d.confirmed(time.Duration(d.AtMs-d.gap.sinceMs)*time.Millisecond, gapMax) {
		d.add(Warning, nil, text.Say("problem.site.incomplete", d.sites.Standby, count, entry), plan.RangesText(&d.gap.slots))
	}
}

// standbyBehind finds a standby that lags although its link seems up. Other links are checked as those of any replica.
func (d *diagnosis) standbyBehind(n *Node) {
	if master := d.Node(n.Master); master == nil || master.down() || n.Link != "up" {
		return
	}
	lag := time.Duration(n.Status.Site.LagMs) * time.Millisecond
	if lag >= 0 && d.confirmed(lag, behindWarnMs*time.Millisecond) {
		d.add(Warning, n, text.Say("problem.standby.behind", n.Address, int(lag.Seconds())), "")
	}
}

// awaitsStandby reports whether a master has restarted empty, and serves nothing because a standby may have its data.
func (n *Node) awaitsStandby() bool {
	empty := n.State == Answers && !n.Status.Site.HasData && !n.Status.Persistence.Loading
	return empty && n.Status.Site.Standbys > 0 && !n.member.cluster.OK
}

// onlyStandbyHasData finds a shard whose data the active site has lost: its nodes are down, or have restarted empty.
func (d *diagnosis) onlyStandbyHasData(g *Group) (found bool) {
	if d.sites == nil {
		return false
	}
	master, successor := d.Node(g.Master), d.Successor(g)
	blank := master.awaitsStandby()
	lost := (master.down() || blank) && (successor == nil || !successor.Status.Site.HasData)
	standby := d.StandbyCopy(master)
	silent := d.Where(func(n *Node) bool { return n.IsStandby() && n.Master == master.Address && n.State == Silent })
	if blank && standby == nil && len(silent) > 0 {
		standby = silent[0]
	}
	if lost && standby != nil {
		d.add(Bad, master, text.Say("problem.site.shard", master.Address, standby.Address), master.Reason)
	}
	return lost && standby != nil
}
