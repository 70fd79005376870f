package admin

import (
	"cmp"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

// An ordinary session sets the standbys aside, without connecting to them. So no operation chooses, counts or waits for one, unless it
// asks for them here.

func (n *node) siteName() string { return n.report.Info.Site.Name }
func (n *node) isFenced() bool   { return n.report.Info.Site.Role == nodeinfo.SiteFenced }
func (n *node) isStandby() bool  { return n.report.Info.Site.IsStandby() }

func (n *node) checkNotFenced() error {
	if n.isFenced() {
		return wire.Failf("%s Use a node of the active site.", plan.Finding{Kind: plan.FencedNode, Args: []any{n.address()}})
	}
	return nil
}

// siteNodes returns the roles and sites of the nodes that this one knows; none if it has nothing to do with sites.
func (n *node) siteNodes() ([]nodeinfo.SiteNode, error) {
	if n.report.Info.Site.Role == "" {
		return nil, nil
	}
	v, err := n.do("CLUSTER", "SITE", "NODES")
	return nodeinfo.ParseSiteNodes(string(v.Str)), err
}

// listing returns the entry of a node, or the zero value.
func listing(listed []nodeinfo.SiteNode, id string) nodeinfo.SiteNode {
	if at := slices.IndexFunc(listed, func(l nodeinfo.SiteNode) bool { return l.ID == id }); at >= 0 {
		return listed[at]
	}
	return nodeinfo.SiteNode{}
}

// setStandbysAside fills s.standbys from what the first node knows, and returns the rest of the others.
func (s *session) setStandbysAside(first *node, others []nodetable.Node) (rest []nodetable.Node, err error) {
	listed, err := first.siteNodes()
	s.standbys = nil
	for _, line := range others {
		if l := listing(listed, line.ID); l.Role == nodeinfo.SiteStandby {
			n := &node{Node: line}
			n.report.Info.Site = nodeinfo.Site{Name: l.Name, Role: l.Role}
			s.standbys = append(s.standbys, n)
		} else {
			rest = append(rest, line)
		}
	}
	return rest, cmp.Or(first.checkNotFenced(), err)
}

// leaveFirstStandby sets the first node aside too if it is a standby, unless no other node is reachable.
func (s *session) leaveFirstStandby() error {
	first := s.nodes[0]
	if !first.isStandby() || len(s.nodes) == 1 {
		return nil
	}
	first.close()
	s.nodes, s.standbys = s.nodes[1:], append(s.standbys, &node{Node: first.Node, report: first.report})
	return s.nodes[0].checkIsCluster()
}

// includeStandbys is for operations that concern every node.
func (s *session) includeStandbys() {
	for _, err := range s.include(s.standbys, func(*node) time.Duration { return wire.DialMax }) {
		if err != nil {
			s.report(err)
		}
	}
}

// include fetches the INFO of some nodes at the same time, and adds each to the session's reachable or unreachable ones.
func (s *session) include(nodes []*node, limit func(*node) time.Duration) []error {
	errs := topology.AskAll(nodes, func(n *node) error { return n.fetchInfo(s.Options, limit(n)) })
	for i, n := range nodes {
		if errs[i] == nil {
			n.conn.SetTimeout(cmp.Or(s.Dialer.Timeout, wire.AnswerMax))
			s.nodes = append(s.nodes, n)
		} else {
			n.repliedWithError = client.IsReply(errs[i])
			s.unreachableNodes = append(s.unreachableNodes, n)
		}
	}
	return errs
}

// fetchInfo reads the INFO of a node within a time limit, and connects first if it has to. After an error it has no connection.
func (n *node) fetchInfo(o Options, limit time.Duration) error {
	if n.Host == "" || n.Port == 0 {
		return errFailed
	}
	if n.conn == nil {
		o.Dialer.Timeout = limit
		if err := n.connect(&o); err != nil {
			return err
		}
	}
	info, err := n.status()
	if err == nil && cmp.Or(info.NodeID, n.ID) != n.ID {
		n.replaced = true
		err = wire.Failf("Another node answers at %s.", n.address())
	}
	if err != nil {
		n.close()
		n.conn = nil
		return err
	}
	n.report.Info = info
	return nil
}

// checkSiteOf returns an error unless a new node belongs to the active site.
func (s *session) checkSiteOf(added *node) error {
	bothNamed := s.nodes[0].siteName() != "" && added.siteName() != ""
	switch {
	case added.isStandby():
		return wire.Failf("Node %s is a standby. Add it with kvorum cluster site add, or send it CLUSTER RESET first.", added.address())
	case (bothNamed || len(s.standbys) > 0) && added.siteName() != s.nodes[0].siteName():
		return wire.Failf("Node %s needs cluster-site %s to join the active site. kvorum cluster site add adds standbys.", added.address(), s.nodes[0].siteName())
	}
	return nil
}

// checkNoOrphanedStandbys returns an error if a standby may be the last copy of its shard. It would drop its keys to follow the next
// owner of the slots.
func (s *session) checkNoOrphanedStandbys() error {
	orphans := slices.DeleteFunc(slices.Clone(s.standbys), func(n *node) bool { return !n.IsReplica() || s.byID(n.MasterID) != nil })
	if len(orphans) == 0 || s.IgnoreStandbys {
		return nil
	}
	return wire.Failf("These standbys may have the last copy of an unreachable master's keys: %s. Start a node of that shard with its data, "+
		"or run kvorum cluster site promote %s. --ignore-standbys gives the keys up.", addresses(orphans), orphans[0].address())
}

// standbyPlacement is askPlacement for the standbys alone.
func (s *session) standbyPlacement() nodePlacement {
	now := nodePlacement{infos: map[string]nodeinfo.Status{}}
	infos := topology.AskAll(s.standbys, func(standby *node) nodeinfo.Status {
		n := &node{Node: standby.Node}
		defer n.close()
		_ = n.fetchInfo(s.Options, probeMax) // it counts as down
		n.report.Info.Site = nodeinfo.Site{}
		return n.report.Info
	})
	for i, n := range s.standbys {
		now.table, now.infos[n.ID] = append(now.table, n.Node), infos[i]
	}
	now.Cluster = plan.Placement(now.table, now.infos)
	return now
}

// catchUpMax is how long a slot migration waits for standbys.
const catchUpMax = 10 * time.Second

// standbyWatch has the standbys of both masters of a slot migration.
type standbyWatch struct {
	nodes []*node
	began time.Time
}

// awaitStandbys returns an error unless the source and the target have a standby that is in sync. Otherwise the source's standby would
// delete keys that the target's does not get. Each must have caught up since the first batch, because a broken link seems up for a while.
func (p *pair) awaitStandbys(stop func() bool) error {
	if len(p.s.standbys) == 0 || p.s.IgnoreStandbys || p.repair {
		return nil
	}
	w := &p.standbys
	if w.began.IsZero() {
		w.began = time.Now()
		for _, n := range p.s.standbys {
			if n.MasterID == p.from.ID || n.MasterID == p.to.ID {
				w.nodes = append(w.nodes, &node{Node: n.Node})
			}
		}
	}
	for waited := range process.Polls(p.s.ctx, joinPollInterval, process.Forever) {
		if stop() {
			break
		}
		sinceMs := time.Since(w.began).Milliseconds()
		topology.AskAll(w.nodes, func(n *node) error { return n.fetchInfo(p.s.Options, wire.DialMax) })
		w.nodes = slices.DeleteFunc(w.nodes, func(n *node) bool { return n.conn == nil })
		exposed := slices.DeleteFunc([]*node{p.to, p.from}, func(master *node) bool {
			return slices.ContainsFunc(w.nodes, func(n *node) bool {
				return n.MasterID == master.ID && plan.InSync(n.report.Info) && n.report.Info.Site.LagMs <= sinceMs
			})
		})
		if len(exposed) == 0 {
			break
		}
		hasStandby := slices.ContainsFunc(w.nodes, func(n *node) bool { return n.MasterID == exposed[0].ID })
		if !hasStandby || waited > catchUpMax {
			return wire.Failf("The master %s has no standby that is reachable and in sync, so the standby site could lose the keys of migrated slots. "+
				"See kvorum cluster site status; --ignore-standbys migrates all the same.", exposed[0].address())
		}
	}
	return nil
}
