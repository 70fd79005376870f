package host

// A host of the active site forms the cluster with the hosts of its own site, as if there were no other. Empty nodes of the other site
// become standbys. Only an operator changes sites, or resets a fenced node.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"kvorum/admin"
	"kvorum/admin/plan"
	"kvorum/base/nodeinfo"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// siteAnswer is what a node says about the cluster.
type siteAnswer struct {
	answer
	view nodetable.Table
}

func (a answer) isFenced() bool { return a.Site.Role == nodeinfo.SiteFenced }
func (a answer) isActive() bool { return a.Site.Role == "" || a.Site.Role == nodeinfo.SiteActive }

func (a siteAnswer) knowsSlots() bool {
	covered := a.view.Covered()
	return covered.Len() > 0
}

// needsMaster reports whether a node is new, or has only begun to become a standby.
func (a siteAnswer) needsMaster() bool {
	isNew := a.isActive() && len(a.view) == 1
	return a.err == nil && a.IsMaster() && (isNew || a.Site.IsStandby())
}

func (s *session) askViews(nodes []service) []siteAnswer {
	return topology.AskAll(s.survey(nodes), func(a answer) siteAnswer {
		var view nodetable.Table
		if a.err == nil {
			view, a.err = topology.AskNodes(s.at(a.address()))
		}
		return siteAnswer{a, view.Known()}
	})
}

// siteNodes returns the roles that a node knows; none if it has nothing to do with sites.
func (s *session) siteNodes(a answer) ([]nodeinfo.SiteNode, error) {
	if a.Site.Role == "" {
		return nil, nil
	}
	v, err := s.at(a.address())("CLUSTER", "SITE", "NODES")
	return nodeinfo.ParseSiteNodes(string(v.Str)), err
}

// assess evaluates the cluster as its newest generation sees it. It returns nil if no node knows of a cluster.
func (s *session) assess(nodes []siteAnswer) (*plan.Sites, error) {
	members := slices.DeleteFunc(slices.Clone(nodes), func(a siteAnswer) bool { return !a.knowsSlots() })
	if len(members) == 0 {
		return nil, nil
	}
	reports, generation := map[string]plan.SiteReport{}, int64(0)
	for _, a := range members {
		reports[a.NodeID] = plan.SiteReport{Info: a.Status, View: a.view}
		generation = max(generation, a.Site.Generation, a.Site.FencedBy)
	}
	members = slices.DeleteFunc(members, func(a siteAnswer) bool { return a.Site.Generation < generation })
	if len(members) == 0 {
		return nil, errors.New("a site has been promoted, and none of its nodes answers")
	}
	witness := members[max(0, slices.IndexFunc(members, siteAnswer.isActive))]
	listed, err := s.siteNodes(witness.answer)
	sites := plan.AssessSites(witness.view, listed, reports)
	for _, f := range sites.Findings {
		if f.Kind == plan.Promoting || f.Kind == plan.WrongSiteRole && sites.Active != "" {
			return nil, f.Phrase()
		}
	}
	if sites.Active != "" && !slices.Contains(s.Sites, sites.Active) {
		return nil, fmt.Errorf("the masters have cluster-site %s, which is none of the --sites of kvorum init", sites.Active)
	}
	return sites, err
}

// joinSites is join for a deployment with two sites.
func (s *session) joinSites(started, purged bool) error {
	if err := s.nameSite(); err != nil {
		return err
	}
	nodes := s.askViews(s.all(dataServer))
	sites, err := s.assess(nodes)
	if err != nil {
		return fmt.Errorf("%s is installed, but its nodes stay as they are: %w", s.Host, err)
	}
	s.secondActive = sites != nil && sites.Active == s.siteName(true)
	s.promoted = sites != nil && sites.Generation > 0

	// Hosts that do not answer may have the cluster, of which the empty ones know nothing.
	if sites == nil && (!s.force || s.atSecond()) {
		absent, closed := s.probeOthers(&s.deployment)
		if closed != nil {
			return closed
		}
		if len(absent) > 0 {
			defer s.advise("If %s has never run, --force on a host of site %s forms it without the other site.", s.Name, s.siteName(false))
			return s.leaveToOthers(absent)
		}
		if slices.ContainsFunc(nodes, func(a siteAnswer) bool { return a.err != nil }) {
			return s.joinWhenAllAnswer(started, purged)
		}
	}

	atActive := s.atSecond() == s.secondActive
	if err := s.checkActiveSite(sites); err != nil {
		return err
	}
	switch {
	case atActive:
		err = s.join(started, purged)
	case sites == nil || s.isForming():
		err = s.formCluster()
	}
	if err != nil {
		return err
	}

	err = s.await(stepTimeout, s.addStandbys) // a failover may be under way
	switch {
	case err != nil && atActive:
		s.say("Warning: %v\nRepeat kvorum host install on a host of site %s.", err, s.siteName(!s.secondActive))
		return nil
	case err != nil || atActive:
		return err
	}
	return s.finish(false)
}

// joinWhenAllAnswer begins anew when the nodes that have just started can tell whether there is a cluster.
func (s *session) joinWhenAllAnswer(started, purged bool) error {
	if err := s.awaitAnswers(s.all(dataServer)); err != nil {
		return err
	}
	return s.joinSites(started, purged)
}

func (s *session) awaitAnswers(nodes []service) error {
	return s.await(s.timeout, func() (err error) {
		for _, a := range s.askViews(nodes) {
			err = cmp.Or(err, a.err)
		}
		return err
	})
}

// nameSite gives cluster-site to this host's nodes if they run since before the deployment had sites.
func (s *session) nameSite() error {
	if err := s.awaitAnswers(s.own()); err != nil {
		return err
	}
	for _, a := range s.survey(s.own()) {
		if a.Site.Name != "" {
			continue
		}
		if _, err := s.at(a.address())("CONFIG", "SET", "cluster-site", s.siteName(s.atSecond())); err != nil {
			return fmt.Errorf("%s does not take cluster-site: %w. Run kvorum host restart, and repeat this command", a.address(), err)
		}
	}
	return nil
}

// checkActiveSite returns an error if this host has new nodes, and only standbys are left of the cluster.
func (s *session) checkActiveSite(sites *plan.Sites) error {
	if sites == nil || !slices.ContainsFunc(s.askViews(s.own()), siteAnswer.needsMaster) {
		return nil
	}
	standby := sites.Find((*plan.SiteNode).Up)
	if standby == nil || sites.Find(func(n *plan.SiteNode) bool { return n.Up() && n.Role == nodeinfo.SiteActive }) != nil {
		return nil
	}
	return fmt.Errorf("%s is installed, but no node of the active site %s answers with its data. Start them, or if they are lost, run "+
		"kvorum cluster site promote %s. Then repeat this command", s.Host, sites.Active, standby.Address())
}

// isForming reports whether all nodes of the active site answer, and one is in no shard yet. Standbys would take it for a master.
func (s *session) isForming() bool {
	nodes := s.survey(s.activeSite().all(dataServer))
	isSpare := func(a answer) bool { return a.IsMaster() && len(a.Replicas) == 0 }
	return slices.ContainsFunc(nodes, isSpare) && !slices.ContainsFunc(nodes, func(a answer) bool { return a.err != nil || !a.isActive() })
}

// addStandbys runs kvorum cluster site add for the new nodes of the standby site. Hosts take turns, or they would choose the same masters.
func (s *session) addStandbys() error {
	standbys := s.site(!s.secondActive)
	if !slices.ContainsFunc(s.askViews(standbys.all(dataServer)), siteAnswer.needsMaster) {
		return nil
	}
	release, err := s.awaitClaim()
	if err != nil {
		return err
	}
	defer release()
	nodes := s.askViews(s.all(dataServer))
	sites, err := s.assess(nodes)
	if sites == nil {
		return err
	}

	var op admin.SiteAdd
	for _, a := range nodes {
		switch atStandby := standbys.index(a.host) >= 0; {
		case atStandby && a.needsMaster():
			op.New = append(op.New, a.address())
		case atStandby || !a.knowsSlots() || !a.isActive():
		case a.Site.Name == "":
			s.advise("The standbys join when kvorum host install has also run on %s.", a.host)
			return nil
		case op.Node == "" || a.host != s.Host: // see spread
			op.Node = a.address()
		}
	}
	if len(op.New) == 0 {
		return nil
	}
	if op.Node == "" {
		return fmt.Errorf("no node of the active site %s answers", sites.Active)
	}
	lacksStandby := func(shard *plan.SiteShard) bool { return len(shard.At(sites.Standby)) < s.copies() }
	if !slices.ContainsFunc(sites.Shards, lacksStandby) {
		s.say("No shard needs more standbys. The new nodes join when a host is added to site %s.", sites.Active)
		return nil
	}

	ctx, cancel := s.longWait()
	defer cancel()
	if _, err := admin.Run(ctx, op, admin.Options{Console: admin.Console{Out: s.out, Err: io.Discard}, Dialer: s.toolDialer(), Yes: true}); err != nil {
		return fmt.Errorf("adding the standbys: %w", err)
	}
	return nil
}

// isPassive reports whether this host's nodes are standbys, fenced, or waiting to become standbys. No master depends on them.
func (s *session) isPassive() (passive bool) {
	if s.Kind != clustered {
		return false
	}
	for _, a := range s.askViews(s.own()) {
		switch {
		case a.err != nil:
		case a.Site.IsStandby(), a.isFenced(), s.hasSites() && a.needsMaster():
			passive = true
		default:
			return false
		}
	}
	return passive
}

// siteWarnings returns what keeps this host's nodes from being in sync, and does not pass by waiting. lagging is about what does.
func (s *session) siteWarnings() (warnings []string, lagging error) {
	for _, a := range s.askViews(s.own()) {
		switch {
		case a.err != nil:
			lagging = a.err
		case a.isFenced():
			warnings = append(warnings, plan.Finding{Kind: plan.FencedNode, Args: []any{a.address()}}.String())
		case a.needsMaster():
			warnings = append(warnings, a.address()+" has not joined the cluster yet.")
		case !a.Site.IsStandby() || plan.InSync(a.Status):
		case s.survey([]service{{host: a.Link.Host, port: a.Link.Port}})[0].err != nil:
			warnings = append(warnings, "The master of the standby "+a.address()+" is unreachable. See kvorum status.")
		default:
			lagging = fmt.Errorf("the standby %s has not caught up", a.address())
		}
	}
	return warnings, lagging
}
