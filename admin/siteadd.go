package admin

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/watch"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
)

// SiteAdd makes empty nodes standbys, of the masters with the fewest, and waits until they are in sync. Nodes that are standbys of the
// cluster already stay as they are.
type SiteAdd struct {
	Node string
	New  []string // HOST:PORT
}

// SiteRejoin saves the data of fenced nodes to files, resets them, and adds them again. A node of the former site stands for all fenced
// nodes of that site, which become standbys. One of the active site becomes an ordinary replica.
type SiteRejoin struct {
	Node string
	Old  []string // HOST:PORT
}

// enlister is a running SiteAdd or SiteRejoin.
type enlister struct {
	*siteSession
	rejoins bool
	added   []*node
}

func (op SiteAdd) run(s *session) error    { return s.enlist(op.Node, op.New, false) }
func (op SiteRejoin) run(s *session) error { return s.enlist(op.Node, op.Old, true) }

func (s *session) enlist(address string, named []string, rejoins bool) error {
	r, err := s.openSites(address, bothSitesProbeMax)
	if err != nil {
		return err
	}
	e := &enlister{siteSession: r, rejoins: rejoins}
	defer e.close()
	if err := r.checkServing(); err != nil {
		return err
	}
	for _, address := range named {
		n, err := s.dialSiteNode(address)
		if err != nil {
			return err
		}
		e.add(n)
	}
	if rejoins {
		e.addSiblings()
	}
	if err := e.check(); err != nil {
		return err
	}

	masters := e.assign()
	if len(masters) > 0 || s.DryRun {
		if ok, err := r.accepted("Add these nodes?"); !ok {
			return err
		}
	}
	if err := e.forgetReplaced(); err != nil {
		return err
	}
	// The named nodes go last: after an interruption, the others are found through them.
	for _, n := range slices.Backward(e.added) {
		if master := masters[n]; master != nil {
			if err := e.join(n, master); err != nil {
				return err
			}
		}
	}
	if err := r.until(e.synced); err != nil {
		return err
	}
	for _, f := range r.sites.Findings {
		s.warn("[WARNING] %s\n", f)
	}
	s.good("[OK] In sync: %s\n", addresses(e.added))
	return nil
}

func (e *enlister) close() {
	for _, n := range slices.Concat(e.nodes, e.added) {
		n.close()
	}
}

// add takes a node once, and with the session's connection if it is a member.
func (e *enlister) add(n *node) {
	if known := cmp.Or(withID(e.added, n.ID), e.byID(n.ID)); known != nil {
		n.close()
		n = known
	}
	if !slices.Contains(e.added, n) {
		e.added = append(e.added, n)
	}
}

// addSiblings finds the other nodes of the former site that are fenced, or that an interrupted run has reset.
func (e *enlister) addSiblings() {
	site, found := "", slices.Clone(e.sites.Fenced)
	for _, n := range e.added {
		if n.siteName() == e.sites.Active {
			continue
		}
		site = n.siteName()
		listed, _ := n.siteNodes() // the cluster knows of fenced nodes, too
		for _, line := range n.report.View.Known().Others() {
			if listing(listed, line.ID).Name == site && line.Port != 0 {
				found = append(found, line.Address())
			}
		}
	}
	if site == "" {
		return
	}
	slices.Sort(found)
	found = slices.Compact(found)
	siblings := topology.AskAll(found, func(address string) *node {
		n, _ := e.dialSiteNode(address) // reported below
		return n
	})
	for i, n := range siblings {
		switch {
		case n == nil:
			e.warn("[WARNING] %s is unreachable or loading. Run the command for it when it is back.\n", found[i])
		case n.siteName() == site && (n.isStandby() || e.isLeftOut(n)):
			e.add(n)
		default:
			n.close()
		}
	}
}

func (e *enlister) isMember(line nodetable.Node) bool { return e.sites.ByID(line.ID) != nil }

// isJoining reports whether an interrupted run has begun to add a standby that gossip has not made known to all members yet. It may know
// others in the same state, and it has no data unless it replicates a member.
func (e *enlister) isJoining(n *node) bool {
	if n.mayHoldData() {
		return e.sites.ByID(n.MasterID) != nil
	}
	others := n.report.View.Known().Others()
	return len(others) == 0 || slices.ContainsFunc(others, e.isMember)
}

// isLeftOut reports whether a node was a member of this cluster before a promotion.
func (e *enlister) isLeftOut(n *node) bool {
	site := n.report.Info.Site
	return site.Generation < e.sites.Generation && site.FencedBy <= e.sites.Generation && slices.ContainsFunc(n.report.View.Others(), e.isMember)
}

// check returns an error unless the cluster and the added nodes make two sites.
func (e *enlister) check() error {
	for _, n := range e.sites.Nodes {
		if n.Site == "" {
			return wire.Failf("%s", plan.Finding{Kind: plan.NoSiteName, Args: []any{n.Address()}})
		}
	}
	standby := e.sites.Standby
	for _, n := range e.added {
		switch name := n.siteName(); {
		case name == e.sites.Active && e.rejoins:
		case name == e.sites.Active:
			return wire.Failf("Node %s has the cluster-site of the active site, %s. Give it another one, or use add-node.", n.address(), name)
		case standby != "" && name != standby:
			return wire.Failf("Node %s has cluster-site %s, but the standby site is %s. A cluster has at most two sites.", n.address(), name, standby)
		default:
			standby = name
		}
		if err := e.checkNode(n); err != nil {
			return err
		}
	}
	return nil
}

// checkNode returns an error unless a node is empty, or a member, or may be reset.
func (e *enlister) checkNode(n *node) error {
	standby := n.isStandby()
	switch member := e.byID(n.ID) != nil; {
	case n.isFenced() && !e.rejoins:
		return n.checkNotFenced()
	case e.rejoins && e.isLeftOut(n):
		e.awaitGossip(func() bool { return n.isFenced() || n.askReport() != nil }) // it may just have started
		if !n.isFenced() {
			return wire.Failf("Node %s has not heard of the promotion, and may be serving clients. It must reach the bus ports of site %s.", n.address(), e.sites.Active)
		}
	case n.isFenced():
		return wire.Failf("Node %s is fenced, but not by a promotion of this cluster.", n.address())
	case member && n.Slots.Len() > 0 && e.rejoins:
		return wire.Failf("Node %s is a master of the cluster, and no promotion has left it out.", n.address())
	case member && !standby && n.siteName() != e.sites.Active:
		return wire.Failf("Node %s is an active member of the cluster. kvorum cluster site switchover, with a node of site %s, makes it a standby.",
			n.address(), e.sites.Active)
	case member, standby && e.isJoining(n):
	default:
		return n.checkIsNew()
	}
	return nil
}

// assign chooses and prints the masters of the added nodes that have none in the cluster.
func (e *enlister) assign() map[*node]*node {
	var free []*plan.SiteNode
	for _, n := range e.added {
		if e.sites.ShardOf(n.ID) == nil {
			line := n.Node
			line.Host = n.conn.IP
			free = append(free, &plan.SiteNode{Node: line, SiteReport: n.report, Site: n.siteName()})
		}
	}
	chosen, masters, servers := e.sites.Assign(free), map[*node]*node{}, e.examineAll()
	for _, n := range e.added {
		master := e.byID(chosen[n.ID])
		if master == nil {
			continue
		}
		masters[n] = master
		role, before := "standby", ""
		if n.siteName() == e.sites.Active {
			role = "replica"
		}
		if keys := n.report.Info.Keys(); n.isFenced() && keys > 0 {
			before = fmt.Sprintf(" saves its %d keys to a file, is reset, and", keys)
		} else if n.isFenced() {
			before = " is reset, and"
		}
		e.printf("%s (site %s)%s becomes a %s of %s\n", n.address(), n.siteName(), before, role, master.address())
		server := &plan.Server{Address: n.address()}
		watch.Examine(server, n.do)
		e.showFindings(plan.NewStandby(server, servers[master.ID]), "%s")
	}
	return masters
}

// forgetReplaced removes the standbys at whose addresses other nodes answer. A switchover would wait for them.
func (e *enlister) forgetReplaced() error {
	for _, old := range e.unreachableNodes {
		replaced := old.replaced || old.Is("noaddr")
		if !replaced || listing(e.listed, old.ID).Role != nodeinfo.SiteStandby {
			continue
		}
		e.step(">>> Forgetting the standby %s, which no longer exists\n", old.ID)
		for _, n := range e.nodes {
			if _, err := n.do("CLUSTER", "FORGET", old.ID); err != nil && !client.IsReply(err, unknownNode) {
				return err
			}
		}
	}
	return nil
}

// join makes a node a standby of master.
func (e *enlister) join(n, master *node) (err error) {
	if n.isFenced() {
		err = e.reset(n)
	} else if !n.isStandby() {
		err = e.sendCluster(n, "SITE", "STANDBY")
	}
	if err != nil {
		return err
	}
	if !slices.Contains(e.nodes, n) {
		e.nodes = append(e.nodes, n)
	}

	e.step(">>> %s: CLUSTER MEET\n", n.address())
	var next time.Time
	err = e.until(func() error {
		if n.report.View.ByID(master.ID) != nil && master.report.View.ByID(n.ID) != nil {
			return nil
		}
		e.meetAnew(n, &next)
		return pendingf("%s and %s do not reach each other's bus ports", n.address(), master.address())
	})
	if err != nil {
		return err
	}
	e.copySharedEntries(master, n)
	return e.replicate(n, cmp.Or(master.MasterID, master.ID)) // it may have failed over
}

// saveMax is how long a fenced node may take to save its data.
const saveMax = time.Hour

func (e *enlister) reset(n *node) error {
	if e.ctx.Err() != nil {
		return errSiteInterrupted
	}
	e.step(">>> %s: CLUSTER SITE RESET\n", n.address())
	n.conn.SetTimeout(saveMax)
	defer n.conn.SetTimeout(wire.AnswerMax)
	file, err := n.do("CLUSTER", "SITE", "RESET")
	if err == nil && !file.Null {
		e.printf("%s has saved its data in %s\n", n.address(), file.Str)
	}
	return err
}

// synced returns pending until all added nodes have their data. It activates those of the active site.
func (e *enlister) synced() error {
	if err := e.agreed(); err != nil {
		return err
	}
	for _, added := range e.added {
		n, shard := e.sites.ByID(added.ID), e.sites.ShardOf(added.ID)
		switch {
		case shard == nil:
			return pendingf("%s has no master", added.address())
		case n.Site == e.sites.Active && n.Role == nodeinfo.SiteStandby:
			return cmp.Or(e.sendCluster(added, "SITE", "ACTIVE"), pendingf("%s is not active", n.Address()))
		}
		if err := e.following(n, shard.Master); err != nil {
			return err
		}
	}
	return nil
}
