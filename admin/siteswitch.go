package admin

import (
	"cmp"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
)

// SiteSwitchover makes the site of a node the active one, and the other one the standby site. It loses no acknowledged write.
type SiteSwitchover struct{ Node string }

// failoverAgain is more than a master pauses for a manual failover that fails.
const failoverAgain = 12 * time.Second

func (op SiteSwitchover) run(s *session) error {
	r, err := s.openSites(op.Node, bothSitesProbeMax)
	if err != nil {
		return err
	}
	defer r.close()
	if err := r.checkServing(); err != nil {
		return err
	}
	if r.sites.Find(func(n *plan.SiteNode) bool { return n.Misfit(r.site) }) == nil {
		s.good("[OK] Site %s is active already.\n", r.site)
		return nil
	}
	s.awaitGossip(func() bool { // an interrupted run may just have changed a role
		lags := func(n *plan.SiteNode) bool { return n.Info.Site.IsStandby() && !plan.InSync(n.Info) }
		err = r.refresh()
		return err != nil || r.agreed() == nil && r.sites.Find(lags) == nil
	})
	if err != nil {
		return err
	}
	if err := r.checkNotMigrating(); err != nil {
		return err
	}

	successors, findings := r.sites.Switchover(r.site, r.examineAll())
	s.step(">>> Switchover to site %s, one shard at a time\n", r.site)
	for _, successor := range successors {
		shard := r.sites.ShardOf(successor.ID)
		if successor == shard.Master {
			s.printf("%s: %s stays the master, and its replicas change roles\n", slotsOf(shard), successor.Address())
		} else {
			s.printf("%s: failover from %s to %s\n", slotsOf(shard), shard.Master.Address(), successor.Address())
		}
	}
	r.warnOfLogin()
	if s.reportFindings(findings) != nil {
		return wire.Failf("Nothing was changed.")
	}
	if ok, err := r.accepted("Switch over?"); !ok {
		return err
	}

	for _, successor := range successors {
		if err := r.until((&shardSwitch{siteSession: r, successorID: successor.ID, offset: -1}).advance); err != nil {
			return err
		}
	}
	if n := r.sites.Find(func(n *plan.SiteNode) bool { return n.Up() && n.Misfit(r.site) }); n != nil {
		return wire.Failf("The cluster has changed meanwhile, and %s still has its former role. Run the command again.", n.Address())
	}
	s.good("[OK] Site %s is active, and site %s is the standby.\n", r.site, r.sites.Standby)
	return nil
}

func (r *siteSession) checkNotMigrating() error {
	return cmp.Or(topology.AskAll(r.masters(), func(n *node) error {
		if n.migratesSlots() {
			return wire.Failf("The master %s is migrating slots. Wait for the end; kvorum cluster fix finishes an interrupted migration.", n.address())
		}
		return nil
	})...)
}

// shardSwitch moves one shard to the site of the session:
//
//	the site's standbys become active ─► coordinated failover ─► the other site's nodes become standbys, one at a time
//
// Each step waits until all active nodes follow the master and their group is stable, so the group never lacks its quorum.
type shardSwitch struct {
	*siteSession
	successorID string
	offset      int64     // of the master at the last poll; -1 before the first
	askedAt     time.Time // of the last CLUSTER FAILOVER
}

func (w *shardSwitch) advance() error {
	shard := w.sites.ShardOf(w.successorID)
	if shard == nil {
		return pending("the shard has no master")
	}
	for _, n := range shard.At(w.site) {
		if n.Misfit(w.site) {
			return cmp.Or(w.sendCluster(w.byID(n.ID), "SITE", "ACTIVE"), pendingf("%s is not active", n.Address()))
		}
	}
	if err := w.agreed(); err != nil {
		return err
	}
	if err := w.stable(shard); err != nil {
		return err
	}
	if shard.Master.Site != w.site {
		return w.failOver(w.sites.ByID(w.successorID), shard.Master)
	}
	for _, n := range shard.Nodes {
		if !n.Up() || !n.Misfit(w.site) {
			continue
		}
		err := w.sendCluster(w.byID(n.ID), "SITE", "STANDBY")
		if client.IsReply(err, "ERR A failover", "ERR A master with slots") { // begun by an interrupted switchover in the other direction
			err = nil
		}
		return cmp.Or(err, pendingf("%s is not a standby", n.Address()))
	}
	for _, n := range shard.Standbys {
		if n.Up() {
			if err := w.following(n, shard.Master); err != nil {
				return err
			}
		}
	}
	return nil
}

// stable returns pending until the active nodes of a shard follow its master, and their group lists no standby.
func (w *shardSwitch) stable(shard *plan.SiteShard) error {
	master, group := shard.Master, shard.Master.Info.Group
	for _, n := range shard.Nodes {
		if n.Up() && n.Role == nodeinfo.SiteActive {
			if err := w.following(n, master); err != nil {
				return err
			}
		}
	}
	switch {
	case group.Broken():
		return pendingf("%s acknowledges no writes: %s", master.Address(), group.Reason)
	case group.Changing || group.Size > len(shard.Nodes)-len(shard.Standbys):
		return pendingf("the group of %s still lists a former member, or is changing", master.Address())
	}
	return nil
}

// failOver asks for the failover once the successor keeps up with its master, whose clients wait while it catches up.
func (w *shardSwitch) failOver(successor, master *plan.SiteNode) error {
	keepsUp := w.offset >= 0 && successor.Info.Position.Offset >= w.offset
	w.offset = master.Info.Position.Offset
	if !keepsUp {
		return pendingf("%s lags behind %s", successor.Address(), master.Address())
	}
	if time.Since(w.askedAt) > failoverAgain {
		if err := w.checkNotMigrating(); err != nil {
			return err
		}
		if w.ctx.Err() != nil {
			return errSiteInterrupted
		}
		w.askedAt = time.Now()
		n := w.byID(successor.ID)
		w.step(">>> %s: CLUSTER FAILOVER\n", n.address())
		if err := (Failover{Way: plan.Coordinate, Successor: topology.Process{Do: n.do}}).Order(); err != nil {
			return err
		}
	}
	return pendingf("%s has not been promoted yet; its log file tells more", successor.Address())
}
