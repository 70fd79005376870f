package verify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kvorum/admin/survey"
)

// Deployment says how to find and reach servers.
type Deployment struct {
	survey.Options
	MasterName string // the Sentinels' name of the master that is meant; "" if they monitor only one, or for all
}

// watched is a Deployment whose servers have been found.
type watched struct {
	Deployment
	survey   *survey.Survey
	overview *survey.Overview // the first complete one
}

// watch finds the servers of a deployment, and follows them until ctx ends. The caller must wait for the survey, also after an error.
func watch(ctx context.Context, d Deployment) (*watched, error) {
	w := &watched{Deployment: d, survey: survey.Start(ctx, d.Options)}
	w.overview = w.survey.AwaitNodes()
	if err := context.Cause(ctx); err != nil {
		return w, err
	}
	if len(w.overview.Where(func(n *survey.Node) bool { return n.HasData() && n.State == survey.Answers })) > 0 {
		return w, cmp.Or(w.overview.CheckComplete(), w.checkOneCluster())
	}
	if at := slices.IndexFunc(w.overview.Nodes, func(n *survey.Node) bool { return n.State != survey.Answers }); at >= 0 {
		return w, unreadable(w.overview.Nodes[at])
	}
	return w, fmt.Errorf("%s leads to no server with data", d.Seeds[0])
}

// checkOneCluster returns an error if an address leads to a cluster, and another one to something else.
func (w *watched) checkOneCluster() error {
	for _, n := range w.overview.Nodes {
		if w.overview.Cluster && n.Seed && n.ID == "" && (n.HasData() || n.Role == survey.Sentinel) {
			return fmt.Errorf("%s is not a node of the cluster to which another address leads. Name one cluster, or only servers outside of clusters", n.Address)
		}
	}
	return nil
}

func unreadable(n *survey.Node) error {
	return fmt.Errorf("cannot read %s: %s", n.Address, cmp.Or(n.Reason, "no answer"))
}

func (w *watched) server(address string) *side {
	return &side{name: address, login: w.Login, survey: w.survey, members: []member{{address: address}}}
}

// groups returns the masters of an overview that are meant, with their replicas.
func (w *watched) groups(p *survey.Overview) ([]*survey.Group, error) {
	monitored := slices.ContainsFunc(p.Groups, func(g *survey.Group) bool { return len(g.Sentinels) > 0 })
	if w.MasterName == "" || !monitored {
		return p.Holders(), nil
	}
	groups := []*survey.Group{p.Group(w.MasterName)}
	if groups[0] == nil {
		return nil, fmt.Errorf("the Sentinels of %s know no master %s", w.Seeds[0], w.MasterName)
	}
	for _, n := range p.Where(func(n *survey.Node) bool { return n.Seed && n.HasData() }) {
		g := p.GroupOf(n.Address)
		if g != nil && !slices.ContainsFunc(groups, func(other *survey.Group) bool { return other.Master == g.Master }) {
			groups = append(groups, g)
		}
	}
	return groups, nil
}

// whole returns the deployment as a side: a cluster, or the union of what its addresses lead to. The address of a data server means that
// very server: its master may be the other side, as during a migration. Of a master and its replicas, the first address stands for all.
func (w *watched) whole() (*side, error) {
	p := w.overview
	s := &side{name: w.Seeds[0], login: w.Login, survey: w.survey}
	groups, err := w.groups(p)
	if err != nil {
		return nil, err
	}
	var names, masters []string
	add := func(seed, master string, m member) {
		if !slices.Contains(masters, master) {
			names, masters, s.members = append(names, seed), append(masters, master), append(s.members, m)
		}
	}
	for _, seed := range w.Seeds {
		switch n := p.Resolve(seed); {
		case n == nil:
			return nil, fmt.Errorf("cannot read %s", seed)
		case n.Role == "":
			return nil, unreadable(n)
		case p.Cluster: // any node stands for all
		case n.HasData():
			master := n.Address
			if g := p.GroupOf(n.Address); g != nil {
				master = g.Master
			}
			if n.State != survey.Answers && !slices.Contains(masters, master) {
				return nil, unreadable(n)
			}
			add(seed, master, member{address: n.Address})
		default:
			for _, g := range groups {
				add(seed, g.Master, memberFor(g))
			}
		}
	}
	if p.Cluster {
		return s, nil
	}
	if len(s.members) == 0 {
		return nil, fmt.Errorf("%s leads to no master", s.name)
	}
	s.name = strings.Join(slices.Compact(names), "+")
	return s, nil
}

func memberFor(g *survey.Group) member {
	if len(g.Sentinels) == 0 { // behind a proxy
		return member{address: g.Master}
	}
	return member{group: g.Name}
}

// Outcome is what Against or Replicas has found.
type Outcome struct {
	Results   []Result // of Replicas: First is the master
	Alone     []string // masters without a replica
	SlotsLeft int      // slots that had no master, or were moving during each attempt to compare them
}

// Against compares the masters of two deployments. An error says why the comparison has not begun. If ctx ends later, the result so far
// has its cause.
func Against(ctx context.Context, first, second Deployment, o Options) (Outcome, error) {
	ctx, stop := context.WithCancel(ctx)
	var deployments [2]*watched
	var sides [2]*side
	find := func(i int, d Deployment) func() error {
		return func() (err error) {
			if deployments[i], err = watch(ctx, d); err == nil {
				sides[i], err = deployments[i].whole()
			}
			return err
		}
	}
	err := together(find(0, first), find(1, second))
	defer func() {
		stop()
		deployments[0].survey.Wait()
		deployments[1].survey.Wait()
	}()
	if err != nil {
		return Outcome{}, err
	}
	if shareNodes(deployments[0].overview, deployments[1].overview) {
		return Outcome{}, fmt.Errorf("%s and %s are nodes of the same cluster", sides[0].name, sides[1].name)
	}
	for _, n := range sides[0].nodes() {
		if n.RunID != "" && slices.ContainsFunc(sides[1].nodes(), func(other *survey.Node) bool { return other.RunID == n.RunID }) {
			return Outcome{}, fmt.Errorf("%s and %s lead to the same server, %s", sides[0].name, sides[1].name, n.Address)
		}
	}

	o.Progress.Total.Add(sides[0].keys() + sides[1].keys())
	c := (&run{Options: o, ctx: ctx}).newComparison(sides[0], sides[1])
	rest := c.compare(scope{slots: allSlots()})
	return Outcome{Results: []Result{c.final()}, SlotsLeft: rest.left.Len()}, nil
}

func shareNodes(a, b *survey.Overview) bool {
	return a.Cluster && b.Cluster && slices.ContainsFunc(a.Nodes, func(n *survey.Node) bool {
		return n.RunID != "" && slices.ContainsFunc(b.Nodes, func(other *survey.Node) bool { return other.RunID == n.RunID })
	})
}
