package admin

import (
	"cmp"
	"fmt"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/lineage"
	"kvorum/base/nodeinfo"
	"kvorum/base/num"
)

// SiteStatus shows both sites and the lag of each shard. It fails unless the standby site could be promoted with all slots.
type SiteStatus struct{ Node string }

// rateSample is for how long the write rate is measured.
const rateSample = time.Second

func (op SiteStatus) run(s *session) error {
	r, err := s.openSites(op.Node, probeMax)
	if err != nil {
		return err
	}
	defer r.close()
	if err := r.nodes[0].checkNotFenced(); err != nil {
		return err
	}
	if err := r.checkHasSlots(); err != nil {
		return err
	}
	before, began := r.sites, time.Now()
	time.Sleep(rateSample)
	if err := r.refresh(); err != nil {
		return err
	}
	sites, elapsed := r.sites, time.Since(began)

	s.printf("Active site: %s. Standby site: %s. Generation %d.\n", sites.Active, cmp.Or(sites.Standby, "none"), sites.Generation)
	for _, shard := range sites.Shards {
		m := shard.Master
		s.printf("%s: master %s, %s\n", slotsOf(shard), m.Address(), backlogText(cmp.Or(before.ByID(m.ID), m).Info, m.Info, elapsed))
		for _, n := range shard.Standbys {
			s.printf("  standby %s, %s\n", n.Address(), lagText(n))
		}
	}
	for _, f := range sites.Findings { // only the promotion decides the result
		s.warn("[WARNING] %s\n", f)
	}
	if sites.Standby == "" {
		return wire.Failf("The cluster has no standby site.")
	}
	if s.reportFindings(sites.Promotion(sites.Standby).Findings) != nil {
		return wire.Failf("Site %s is not promotable without --accept-missing-slots.", sites.Standby)
	}
	servers := r.examineAll()
	for _, shard := range sites.Shards {
		for _, f := range shard.TooFewAt(sites.Standby, servers) {
			s.warn("[WARNING] %s A promotion needs --async.\n", f)
		}
	}
	r.warnOfDisks(sites.Standby, servers)
	s.good("[OK] Site %s is promotable.\n", sites.Standby)
	return nil
}

// warnOfDisks names the nodes of a site that would reject writes as masters. servers has all nodes by ID.
func (r *siteSession) warnOfDisks(site string, servers map[string]*plan.Server) {
	for _, n := range r.nodes {
		if n.siteName() == site && servers[n.ID].DiskFails {
			r.warn("[WARNING] %s\n", plan.Finding{Kind: "risk.disk", Args: []any{n.address()}})
		}
	}
}

// backlogText says for how long a standby may be away without a full resync, at the master's present write rate.
func backlogText(before, now nodeinfo.Status, elapsed time.Duration) string {
	if !now.HasRole() {
		return "unreachable"
	}
	if now.Site.Standbys > 0 && !now.Site.HasData {
		return "has restarted without its data; if it does not recover them, promote the standby site"
	}
	covered := "more than an hour"
	if lineage.Compare(now.Position, before.Position) == lineage.Ahead {
		rate := float64(now.Position.Offset-before.Position.Offset) / elapsed.Seconds()
		if seconds := float64(now.Backlog.Size) / rate; seconds <= time.Hour.Seconds() {
			covered = fmt.Sprintf("%.0f s", seconds)
		}
	}
	return fmt.Sprintf("backlog of %s covers an outage of %s", num.HumanBytes(now.Backlog.Size), covered)
}

func lagText(n *plan.SiteNode) string {
	lag := "lag unknown"
	if ms := n.Info.Site.LagMs; ms >= 0 {
		lag = fmt.Sprintf("lag %.1f s", float64(ms)/1000)
	}
	switch {
	case !n.Up():
		return "unreachable"
	case n.Info.Link.Syncing:
		return lag + ", full resync"
	case !n.Info.Link.Up:
		return lag + ", link down"
	}
	return lag
}

// checkSites is the part of Check about the standby site. That it is unreachable is only a warning.
func (s *session) checkSites() error {
	first := s.nodes[0]
	if first.siteName() == "" {
		return nil
	}
	r, err := s.openSites(first.address(), probeMax)
	if err != nil {
		return err
	}
	defer r.close()
	if r.sites.Standby == "" && len(r.sites.Findings) == 0 {
		return nil
	}
	s.step(">>> Check sites (%s is active)...\n", r.sites.Active)
	for _, shard := range r.sites.Shards {
		for _, n := range shard.Standbys {
			s.printf("S: %s %s\n   standby of %s, %s\n", n.ID, n.Address(), shard.Master.ID, lagText(n))
		}
	}
	if len(r.sites.Findings) == 0 {
		s.good("[OK] Every master has a standby at site %s.\n", r.sites.Standby)
	}
	return s.reportFindings(r.sites.Findings)
}
