package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kvorum/admin/plan"
	"kvorum/admin/wire"
	"kvorum/base/nodeinfo"
	"kvorum/client"
	"kvorum/client/topology"
	"kvorum/client/topology/nodetable"
	"kvorum/process"
)

// The site operations keep no state. Each derives its next step from what the nodes say, so repeating one finishes an interrupted run.

const (
	probeMax          = 2 * time.Second  // for each exchange with a site that may be lost, and then swallows packets
	bothSitesProbeMax = 15 * time.Second // the same for operations that need both sites
	siteQuiet         = 5 * time.Second  // after which the reason for waiting is printed
	siteWaitMax       = time.Minute      // for a step, not counting resyncs
)

// siteSession has the nodes of both sites. It ignores their flags: each site may have flagged the other as failed.
type siteSession struct {
	*session
	site   string // of the first node
	sites  *plan.Sites
	listed []nodeinfo.SiteNode
}

// openSites connects to all nodes that the one at an address knows. Those of the other site get a time limit.
func (s *session) openSites(address string, limit time.Duration) (*siteSession, error) {
	first, err := s.dialSiteNode(address)
	if err != nil {
		return nil, err
	}
	r := &siteSession{session: &session{Options: s.Options, ctx: s.ctx, nodes: []*node{first}}, site: first.siteName()}
	r.listed, err = first.siteNodes()
	if err != nil {
		r.close()
		return nil, err
	}
	var others []*node
	for _, line := range first.report.View.Known().Others() {
		others = append(others, &node{Node: line})
	}
	errs := r.include(others, func(n *node) time.Duration {
		if listing(r.listed, n.ID).Name == r.site {
			return max(limit, wire.DialMax)
		}
		return limit
	})
	for _, err := range errs {
		if client.IsReply(err) { // "unreachable" would not explain a refused login
			s.report(err)
		}
	}
	if err := r.refresh(); err != nil {
		r.close()
		return nil, err
	}

	// A node that has missed the promotion of its own site describes the cluster of before.
	generation := first.report.Info.Site.Generation
	if newer := r.sites.Find(func(n *plan.SiteNode) bool { return n.Site == r.site && n.Info.Site.Generation > generation }); newer != nil {
		r.close()
		return s.openSites(newer.Address(), limit)
	}
	return r, nil
}

// dialSiteNode connects to a node, which must have cluster-site, and gets its report.
func (s *session) dialSiteNode(address string) (*node, error) {
	n, err := parseAddress(address)
	if err == nil {
		err = n.connect(&s.Options)
	}
	if err != nil {
		return nil, err
	}
	err = n.checkIsCluster()
	if err == nil && n.siteName() == "" {
		err = wire.Failf("%s", plan.Finding{Kind: plan.NoSiteName, Args: []any{n.address()}})
	}
	if err == nil {
		err = n.askReport()
	}
	if err == nil && n.ID == "" {
		err = wire.Failf("Node %s is loading its data. Run the command again when it has finished.", n.address())
	}
	if err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// askReport updates the node's report and line. A node that is loading data tells only its INFO.
func (n *node) askReport() (err error) {
	n.report.Info, err = n.status()
	if err != nil {
		return err
	}
	others, err := n.load()
	if isLoading(err) {
		return nil
	}
	if err != nil {
		return err
	}
	n.report.View = append(others, n.Node)
	switch id, err := n.do("CLUSTER", "MYSHARDID"); {
	case err == nil:
		n.report.ShardID = string(id.Str)
	case !client.IsReply(err): // Redis 7.0 lacks the command
		return err
	}
	return nil
}

// refresh asks the reachable nodes anew. The loss of one ends the operation, whose plan has counted on it.
func (r *siteSession) refresh() error {
	if err := cmp.Or(topology.AskAll(r.nodes, (*node).askReport)...); err != nil {
		return err
	}
	unasked := func(line nodetable.Node) bool {
		return r.byID(line.ID) == nil && withID(r.unreachableNodes, line.ID) == nil
	} // it has joined meanwhile
	table, reports := slices.DeleteFunc(slices.Clone(r.nodes[0].report.View), unasked), map[string]plan.SiteReport{}
	for _, n := range r.nodes {
		reports[n.ID] = n.report
	}
	table.Myself().Host = r.nodes[0].conn.IP // the user may have typed another name of its host
	r.sites = plan.AssessSites(table, r.listed, reports)
	return nil
}

// pending says what an operation waits for.
type pending string

func (p pending) Error() string { return string(p) }

func pendingf(format string, args ...any) error { return pending(fmt.Sprintf(format, args...)) }

// until calls advance with a fresh assessment for as long as it returns pending.
func (r *siteSession) until(advance func() error) error {
	resyncs := func(n *plan.SiteNode) bool { return n.Info.Link.Syncing || n.Info.Persistence.Loading }
	reportAt := time.Now().Add(siteQuiet)
	end := time.Now().Add(siteWaitMax)
	for range process.Polls(r.ctx, joinPollInterval, process.Forever) {
		if r.ctx.Err() != nil {
			break
		}
		err := r.refresh()
		if err == nil {
			err = advance()
		}
		switch {
		case !errors.As(err, new(pending)):
			return err
		case r.sites.Find(resyncs) != nil:
			end = time.Now().Add(siteWaitMax)
		case time.Now().After(end):
			return wire.Failf("Timed out: %v. Running the command again continues from here.", err)
		}
		if time.Now().After(reportAt) {
			r.printf("Waiting: %v.\n", err)
			reportAt = time.Now().Add(siteWaitMax / 2)
		}
	}
	return errSiteInterrupted
}

var errSiteInterrupted = errors.New("*** Interrupted. Running the command again continues from here.")

// sendCluster announces a CLUSTER command and sends it, unless the operation has been interrupted.
func (r *siteSession) sendCluster(n *node, words ...string) error {
	if r.ctx.Err() != nil {
		return errSiteInterrupted
	}
	r.step(">>> %s: CLUSTER %s\n", n.address(), strings.Join(words, " "))
	_, err := n.do(append([]string{"CLUSTER"}, words...)...)
	return err
}

// replicate gives a node a master, whose data replace its own, unless the node has been promoted since its last report. The commands of
// CLUSTER SITE need no such check: the node itself refuses them in any other state than the planned one.
func (r *siteSession) replicate(n *node, masterID string) error {
	step := Step{
		Changes: []*plan.Server{plan.Seen(n.address(), n.report.Info)},
		Do:      func() error { return r.sendCluster(n, "REPLICATE", masterID) },
	}
	_, err := Execute(step, r.at)
	return err
}

// agreed returns pending until all nodes know each other's roles and slots.
func (r *siteSession) agreed() error {
	var tables []nodetable.Table
	for _, n := range r.nodes {
		tables = append(tables, n.report.View)
	}
	if err := nodetable.Agree(tables); err != nil {
		return pending(err.Error())
	}
	return nil
}

// following returns pending until a replica is linked to its master, and in its group if both have one.
func (r *siteSession) following(n, master *plan.SiteNode) error {
	isIt := func(m nodeinfo.Peer) bool { return m.Online() && m.ID == n.Info.Group.MemberID }
	group := master.Info.Group
	joins := group.On && n.Role == nodeinfo.SiteActive
	switch {
	case n == master:
	case n.MasterID != master.ID || !n.Info.Link.Up || n.Info.Position.OtherStream(master.Info.Position):
		if now, _ := r.standing(r.byID(n.ID)); now.barred { // the next refresh reports an error
			return wire.Failf("%s. Correct that, and run the command again.", now.why)
		}
		return pendingf("%s does not have the data of %s yet", n.Address(), master.Address())
	case n.Role == nodeinfo.SiteStandby && !plan.InSync(n.Info):
		return pendingf("%s lags behind %s", n.Address(), master.Address())
	case joins && !slices.ContainsFunc(group.Members, isIt) && r.byID(n.ID).setting("min-sync-replicas") != "0":
		return pendingf("%s has not joined the group of %s", n.Address(), master.Address())
	}
	return nil
}

// examineAll returns all nodes by ID, with their settings.
func (r *siteSession) examineAll() map[string]*plan.Server {
	var ids []string
	for _, n := range r.nodes {
		ids = append(ids, n.ID)
	}
	return r.examine(ids...)
}

// checkServing returns an error unless all masters are reachable and active.
func (r *siteSession) checkServing() error {
	for _, f := range r.sites.Findings {
		if f.Kind == plan.Promoting {
			return wire.Failf("%s", f)
		}
	}
	if err := r.nodes[0].checkNotFenced(); err != nil {
		return err
	}
	if err := r.checkHasSlots(); err != nil {
		return err
	}
	for _, shard := range r.sites.Shards {
		if m := shard.Master; !m.Up() || m.Role != nodeinfo.SiteActive {
			return wire.Failf("The master %s is unreachable or fenced. Wait for its failover; if its site is lost, run kvorum cluster site promote.", m.Address())
		}
	}
	return nil
}

func (r *siteSession) checkHasSlots() error {
	if len(r.sites.Shards) == 0 || r.sites.Shards[0].Master.Slots.Len() == 0 {
		return wire.Failf("Node %s knows no master with slots. The first address must be that of a node of the cluster.", r.nodes[0].address())
	}
	return nil
}

// accepted asks for consent to the plan that has been shown. A dry run ends here, without an error.
func (r *siteSession) accepted(question string) (bool, error) {
	switch {
	case r.DryRun:
		r.wouldDo("nothing was changed.")
		return false, nil
	case !r.Yes && !r.confirm(question):
		return false, errors.New("*** The plan was not accepted; --yes accepts it.")
	}
	return true, nil
}

// reportFindings prints findings, and returns errFailed if one is grave.
func (s *session) reportFindings(findings plan.Findings) (failed error) {
	for _, f := range findings {
		if f.Grave {
			s.bad("[ERR] %s\n", f)
			failed = errFailed
		} else {
			s.warn("[WARNING] %s\n", f)
		}
	}
	return failed
}

func slotsOf(shard *plan.SiteShard) string {
	return "Slots " + cmp.Or(plan.RangesText(&shard.Master.Slots), "(none)")
}
