package admin

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strconv"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/base/slot"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/resp"
)

// SitePromote makes the site of a node the active one after the loss of the other site, whose nodes are fenced when they return.
type SitePromote struct {
	Node          string
	AcceptLoss    bool // without it, the operation only reports what would be lost, and fails
	AcceptMissing bool // also serve slots whose keys are incomplete
	AcceptSplit   bool // also promote fenced nodes, which cannot fence the site that has replaced them
	Async         bool // turn min-sync-replicas and min-replicas-to-write off in shards with too few nodes for them
}

// promoter is a running SitePromote.
type promoter struct {
	*siteSession
	op SitePromote
}

func (op SitePromote) run(s *session) error {
	r, err := s.openSites(op.Node, probeMax)
	if err != nil {
		return err
	}
	defer r.close()
	if err := r.checkHasSlots(); err != nil {
		return err
	}
	p := &promoter{r, op}
	generation, begun := r.sites.NextGeneration(r.site)
	if !begun && r.sites.Find(p.needsPromotion) == nil {
		return p.repeat()
	}
	if err := p.checkLost(); err != nil && !begun {
		return err
	}
	if err := p.leaveOtherSite(); err != nil {
		return err
	}

	s.step(">>> Promotion of site %s to generation %d\n", r.site, generation)
	short, err := p.review()
	if err != nil {
		return err
	}
	if ok, err := r.accepted("Promote this site?"); !ok {
		return err
	}
	if !begun && !s.Yes { // the other site may have come back during the question
		if err := p.checkStillLost(); err != nil {
			return err
		}
	}

	for _, n := range r.nodes {
		if err := r.sendCluster(n, "SITE", "PROMOTE", strconv.FormatInt(generation, 10)); err != nil {
			return err
		}
	}
	for _, step := range []func() error{p.takeOver, p.forgetOthers, func() error { return p.turnAsync(short) }, p.activate, p.finish} {
		if err := step(); err != nil {
			return err
		}
	}
	s.good("[OK] Site %s is active. When the other nodes return, run: kvorum cluster site rejoin %s OLD_NODE\n", r.site, op.Node)
	return nil
}

// needsPromotion reports whether a node shows that the site is not the only active one.
func (p *promoter) needsPromotion(n *plan.SiteNode) bool {
	if n.Site == p.site {
		return n.ID == p.nodes[0].ID && n.Role == nodeinfo.SiteFenced
	}
	return n.Role == nodeinfo.SiteActive || n.Slots.Len() > 0
}

// repeat handles a site that is active. Its promotion may have been interrupted before the repair of the slots.
func (p *promoter) repeat() error {
	if p.sites.Standby == "" && p.sites.Generation > 0 && p.op.AcceptLoss && !p.DryRun {
		if err := p.finish(); err != nil {
			return err
		}
	}
	p.good("[OK] Site %s is active already.\n", p.site)
	return nil
}

// checkLost returns an error if a master of the other site serves clients, or may do so, or if no node is lost at all.
func (p *promoter) checkLost() error {
	const instead = "kvorum cluster site switchover changes sites without loss. To promote all the same, stop the other site's nodes first."
	healthy := len(p.unreachableNodes) == 0
	for _, n := range p.sites.Nodes {
		if n.Slots.Len() == 0 {
			continue
		}
		serves := n.Up() && p.byID(n.ID).serving() && !p.byID(n.ID).replication().IsReplica() // it may just have heard of its successor
		healthy = healthy && serves
		switch lost := withID(p.unreachableNodes, n.ID); {
		case n.Site == p.site:
		case serves:
			return wire.Failf("The master %s at site %s is serving clients. %s", n.Address(), n.Site, instead)
		case lost != nil && lost.repliedWithError:
			return wire.Failf("The master %s at site %s refuses the login, and may be serving clients. %s", n.Address(), n.Site, instead)
		}
	}
	if healthy {
		return wire.Failf("Both sites are working. %s", instead)
	}
	return nil
}

func (p *promoter) checkStillLost() error {
	now, err := p.openSites(p.op.Node, probeMax)
	if err != nil {
		return err
	}
	defer now.close()
	return (&promoter{now, p.op}).checkLost()
}

// leaveOtherSite makes its nodes count as lost: only what this site knows will remain.
func (p *promoter) leaveOtherSite() error {
	for _, n := range slices.Clone(p.nodes) {
		if n.siteName() != p.site {
			n.close()
			p.nodes, p.unreachableNodes = without(p.nodes, n), append(p.unreachableNodes, n)
		}
	}
	return p.refresh()
}

// review prints what would be lost, and returns an error unless the options accept that. short has the nodes that Async concerns.
func (p *promoter) review() (short []*plan.SiteNode, err error) {
	promotion, servers := p.sites.Promotion(p.site), p.examineAll()
	findings := promotion.Findings
	for _, shard := range p.sites.Shards {
		p.printf("%s: %s\n", slotsOf(shard), lossText(promotion.Successors[shard]))
		if few := shard.TooFewAt(p.site, servers); few != nil {
			findings, short = append(findings, few...), append(short, shard.At(p.site)...)
		}
	}
	for _, f := range findings {
		p.warn("[WARNING] %s\n", f)
	}
	p.warnOfDisks(p.site, servers)
	for _, n := range p.sites.Nodes {
		if n.Site == p.site && !n.Up() {
			p.warn("[WARNING] %s is unreachable, and may have newer data. It is left out, and fenced when it returns. "+
				"If it runs at another address, introduce it with CLUSTER MEET first.\n", n.Address())
		}
	}
	p.warn("*** Later writes are lost. Stop the other site's clients: if that site is only partitioned, it still accepts their writes.\n")

	lacking := ""
	if !p.op.AcceptLoss {
		lacking += " --accept-loss"
	}
	if len(promotion.Findings) > 0 && !p.op.AcceptMissing {
		lacking += " --accept-missing-slots"
	}
	if p.isReplaced() {
		p.warn("*** These nodes are fenced. They lack all writes since the promotion that has left them out, and cannot fence the nodes that " +
			"were promoted then. Delete the nodes.conf of those before they start again, or both sides serve clients.\n")
		if !p.op.AcceptSplit {
			lacking += " --accept-split-brain"
		}
	}
	if len(short) > 0 && !p.op.Async {
		lacking += " --async"
	}
	if lacking != "" {
		return nil, wire.Failf("Nothing was changed. To promote site %s, add%s.", p.site, lacking)
	}
	return short, nil
}

// isReplaced reports whether the reachable nodes have missed a promotion. Its nodes have forgotten them, and ignore what they send.
func (p *promoter) isReplaced() bool {
	return p.sites.Find(func(n *plan.SiteNode) bool { return n.Info.Site.FencedBy > p.sites.Generation }) != nil
}

func lossText(successor *plan.SiteNode) string {
	if successor == nil {
		return "no node of this site is reachable"
	}
	switch site := successor.Info.Site; {
	case !site.HasData:
		return successor.Address() + " has no data"
	case !successor.IsReplica():
		return successor.Address() + " is the master already"
	case site.CaughtUpMs == 0:
		return successor.Address() + " has data of unknown age"
	default:
		at, age := time.UnixMilli(site.CaughtUpMs).UTC(), time.Duration(site.LagMs)*time.Millisecond
		return successor.Address() + " last caught up at " + at.Format("2006-01-02T15:04:05.000Z") + ", " + age.Round(time.Second).String() + " ago"
	}
}

// takeOver gives each shard its master. They are chosen anew, because only now the offsets are final.
func (p *promoter) takeOver() error {
	if err := p.refresh(); err != nil {
		return err
	}
	promotion := p.sites.Promotion(p.site)
	if !p.op.AcceptMissing && p.reportFindings(promotion.Findings) != nil {
		return wire.Failf("This has shown only now, and the site serves nothing yet. Run the command again with --accept-missing-slots.")
	}
	successors := map[*node]*node{}
	for _, shard := range p.sites.Shards {
		successor := promotion.Successors[shard]
		if successor == nil {
			continue
		}
		if err := p.sendCluster(p.byID(successor.ID), "SITE", "TAKEOVER"); err != nil {
			return err
		}
		for _, n := range shard.At(p.site) {
			successors[p.byID(n.ID)] = p.byID(successor.ID)
		}
	}

	return p.until(func() (waiting error) {
		for _, n := range p.nodes {
			if !n.report.Info.Site.Suspended {
				continue
			}
			waiting = pendingf("%s does not follow its new master", n.address())
			var err error
			if successor := successors[n]; successor == nil { // it was being added
				err = p.sendCluster(n, "SITE", "TAKEOVER")
			} else if seen := n.report.View.ByID(successor.ID); seen != nil && !seen.IsReplica() && n.MasterID != successor.ID {
				err = p.replicate(n, successor.ID)
			}
			if err != nil {
				return err
			}
		}
		return waiting
	})
}

// forgetOthers has each node forget those that are not of the new generation.
func (p *promoter) forgetOthers() error {
	if p.ctx.Err() != nil {
		return errSiteInterrupted
	}
	p.step(">>> Forgetting the nodes that are left out\n")
	return cmp.Or(topology.AskAll(p.nodes, func(n *node) error {
		var requests []byte
		count := 0
		for _, line := range n.report.View.Known() {
			if p.byID(line.ID) == nil && listing(p.listed, line.ID).Role != nodeinfo.SitePromoting {
				requests = resp.AppendCommandStrings(requests, "CLUSTER", "FORGET", line.ID)
				count++
			}
		}
		if err := n.pipeline(requests, count); !client.IsReply(err, unknownNode) {
			return err
		}
		return nil
	})...)
}

// turnAsync lets some nodes acknowledge writes without replicas.
func (p *promoter) turnAsync(nodes []*plan.SiteNode) error {
	for _, short := range nodes {
		n := p.byID(short.ID)
		p.step(">>> %s: setting min-sync-replicas and min-replicas-to-write to 0\n", n.address())
		if _, err := n.do("CONFIG", "SET", "min-sync-replicas", "0", "min-replicas-to-write", "0"); err != nil {
			return err
		}
		if _, err := n.do("CONFIG", "REWRITE"); err != nil {
			p.warn("[WARNING] Change its configuration too, or it refuses writes after a restart: %s\n", client.Reason(err))
		}
	}
	return nil
}

// activate lets the site serve. Replicas come first, so that the groups form at once.
func (p *promoter) activate() error {
	if err := p.until(p.agreed); err != nil {
		return err
	}
	for _, replicas := range []bool{true, false} {
		for _, n := range p.nodes {
			if n.IsReplica() != replicas || n.report.Info.Site.Role == nodeinfo.SiteActive {
				continue
			}
			if err := p.sendCluster(n, "SITE", "ACTIVE"); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish repairs the slots, and waits until all masters accept writes.
func (p *promoter) finish() error {
	if err := p.until(func() error { return p.writable(false) }); err != nil {
		return err
	}
	hasOpen := func(n *node) bool { return len(n.Migrating)+len(n.Importing) > 0 }
	if p.covered().Len() < slot.Count || slices.ContainsFunc(p.masters(), hasOpen) {
		if err := p.repairSlots(); err != nil {
			return errors.Join(err, wire.Failf("Site %s is active, but has open or unassigned slots. Run: kvorum cluster fix %s", p.site, p.op.Node))
		}
	}
	return p.until(func() error {
		if err := p.agreed(); err != nil {
			return err
		}
		return p.writable(true)
	})
}

// writable returns pending until the groups of all masters work and, if asked, until they find the cluster up.
func (p *promoter) writable(clusterUp bool) error {
	for _, n := range p.masters() {
		switch group := n.report.Info.Group; {
		case n.Slots.Len() == 0:
		case group.Broken() && len(n.Migrating) == 0: // with an open slot it stays broken until the repair
			return pendingf("%s acknowledges no writes: %s", n.address(), group.Reason)
		case clusterUp && !n.serving():
			return pendingf("%s finds the cluster down", n.address())
		}
	}
	return nil
}

// repairSlots does what Fix does about open and unassigned slots.
func (p *promoter) repairSlots() error {
	if !p.op.AcceptMissing {
		return wire.Failf("A repair needs --accept-missing-slots.")
	}
	p.step(">>> Repairing open and unassigned slots\n")
	fix := &session{Options: p.Options, ctx: p.ctx, repair: true}
	defer fix.close()
	fix.CoverSlots = true
	if !p.Verbose {
		fix.Out = io.Discard // a line for each slot would bury the report of the loss
	}
	if err := fix.openFrom(p.nodes[0].address()); err != nil {
		return err
	}
	if err := fix.inspect(false); !errors.Is(err, errFailed) {
		return err
	}
	return wire.Failf("The repair has failed.")
}
