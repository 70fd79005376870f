package verify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"kvorum/admin/survey"
	"kvorum/base/slot"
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
	if len(w.overview.Where(func(n *survey.Node) bool { return n.HasData() && n.State == survey.Answers })) > 0 {
		return w, w.overview.CheckComplete()
	}
	if at := slices.IndexFunc(w.overview.Nodes, func(n *survey.Node) bool { return n.State != survey.Answers }); at >= 0 {
		return w, unreadable(w.overview.Nodes[at])
	}
	return w, fmt.Errorf("%s leads to no server with data", d.Seeds[0])
}

func unreadable(n *survey.Node) error {
	return fmt.Errorf("cannot read %s: %s", n.Address, cmp.Or(n.Reason, "no answer"))
}

func (w *watched) server(address string) *side {
	return &side{name: address, login: w.Login, survey: w.survey, server: address}
}

// groups returns the masters of an overview that are meant, with their replicas.
func (w *watched) groups(p *survey.Overview) ([]*survey.Group, error) {
	monitored := slices.ContainsFunc(p.Groups, func(g *survey.Group) bool { return len(g.Sentinels) > 0 })
	if w.MasterName == "" || !monitored {
		return p.Holders(), nil
	}
	if g := p.Group(w.MasterName); g != nil {
		return []*survey.Group{g}, nil
	}
	return nil, fmt.Errorf("the Sentinels of %s know no master %s", w.Seeds[0], w.MasterName)
}

// whole returns the deployment as a side. The address of a data server outside of a cluster means that very server: its master may be
// the other side, as during a migration.
func (w *watched) whole() (*side, error) {
	p := w.overview
	if n := p.Resolve(w.Seeds[0]); n != nil && n.HasData() && !p.Cluster {
		if n.State != survey.Answers {
			return nil, unreadable(n)
		}
		s := w.server(n.Address)
		s.name = w.Seeds[0]
		return s, nil
	}
	s := &side{name: w.Seeds[0], login: w.Login, survey: w.survey}
	groups, err := w.groups(p)
	if err != nil || p.Cluster {
		return s, err
	}
	if len(groups) != 1 {
		var names []string
		for _, g := range groups {
			names = append(names, g.Name)
		}
		return nil, fmt.Errorf("%s leads to several masters: %s. Name one, by its address or its name at the Sentinels", w.Seeds[0], strings.Join(names, ", "))
	}
	if len(groups[0].Sentinels) == 0 { // behind a proxy
		return w.server(groups[0].Master), nil
	}
	s.group = groups[0].Name
	return s, nil
}

// Against compares the masters of two deployments. An error says why the comparison has not begun.
func Against(ctx context.Context, first, second Deployment, o Options) (Result, error) {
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
		return Result{}, err
	}
	if shareNodes(deployments[0].overview, deployments[1].overview) {
		return Result{}, fmt.Errorf("%s and %s are nodes of the same cluster", sides[0].name, sides[1].name)
	}

	o.Progress.Total.Add(sides[0].keys() + sides[1].keys())
	c := (&run{Options: o, ctx: ctx}).newComparison(sides[0], sides[1])
	left := c.compare(allSlots())
	c.result.SlotsLeft = left.Len()
	return c.final(), nil
}

func shareNodes(a, b *survey.Overview) bool {
	return a.Cluster && b.Cluster && slices.ContainsFunc(a.Nodes, func(n *survey.Node) bool {
		return n.RunID != "" && slices.ContainsFunc(b.Nodes, func(other *survey.Node) bool { return other.RunID == n.RunID })
	})
}

// Shards is the outcome of Replicas.
type Shards struct {
	Results   []Result // First is the master
	Alone     []string // masters without a replica
	SlotsLeft int      // slots that moved to another shard during each attempt to compare them
}

// shardsAtOnce is how many masters are compared with a replica at the same time.
const shardsAtOnce = 4

// Replicas compares each master of a deployment with each of its replicas. An error says why that has not begun.
func Replicas(ctx context.Context, d Deployment, o Options) (Shards, error) {
	ctx, stop := context.WithCancel(ctx)
	w, err := watch(ctx, d)
	defer w.survey.Wait()
	defer stop()
	if err != nil {
		return Shards{}, err
	}
	r := &replicasRun{run: &run{Options: o, ctx: ctx}, watched: w}
	for _, n := range w.overview.Nodes {
		// Such a server is in no group: an address of the command line, or a replica that only its master names. A cluster tells all roles.
		if n.Role == "" && !w.overview.Cluster {
			r.Results = append(r.Results, Result{First: n.Address, Err: unreadable(n)})
		}
	}
	todo, p := allSlots(), w.overview
	for pass := 1; ; pass++ {
		if todo, err = r.pass(p, todo); err != nil {
			return Shards{}, err
		}
		w.survey.ExpectChange()
		if todo.Len() == 0 || pass == passesMax || sleep(ctx, settlePause) != nil {
			break
		}
		p, _ = w.survey.Overview()
	}
	r.SlotsLeft = todo.Len()
	for _, c := range r.comparisons {
		r.Results = append(r.Results, c.final())
	}
	return r.Shards, nil
}

// replicasRun is a call of Replicas.
type replicasRun struct {
	*run
	*watched
	Shards

	mu          sync.Mutex
	comparisons []*comparison
}

// pass compares the shards that have some slots, and returns the slots that have moved to another shard meanwhile.
func (r *replicasRun) pass(p *survey.Overview, todo slot.Set) (left slot.Set, err error) {
	groups, err := r.groups(p)
	if err != nil {
		return left, err
	}
	type shard struct {
		slots slot.Set
		pairs []*comparison
	}
	var shards []shard
	for _, g := range groups {
		s, master := shard{slots: todo}, p.Node(g.Master)
		if p.Cluster {
			s.slots = intersect(todo, slotsOf(master))
		}
		if s.slots.Len() == 0 {
			continue
		}
		if len(g.Replicas) == 0 && master.State != survey.Answers {
			r.Results = append(r.Results, Result{First: g.Master, Err: unreadable(master)})
		} else if len(g.Replicas) == 0 && !slices.Contains(r.Alone, g.Master) {
			r.Alone = append(r.Alone, g.Master)
		}
		for _, replica := range g.Replicas {
			c := r.pair(g.Master, replica)
			if n := p.Node(replica); n.State != survey.Answers && p == r.overview {
				c.result.Err = unreadable(n)
			} else if c.result.Err == nil {
				r.Progress.Total.Add(master.Keys + n.Keys)
				s.pairs = append(s.pairs, c)
			}
		}
		shards = append(shards, s)
	}

	var running sync.WaitGroup
	semaphore := make(chan struct{}, shardsAtOnce)
	for _, s := range shards {
		semaphore <- struct{}{}
		running.Go(func() {
			defer func() { <-semaphore }()
			for _, c := range s.pairs {
				moved := r.comparePair(c, s.slots)
				r.mu.Lock()
				left.AddAll(&moved)
				r.mu.Unlock()
			}
		})
	}
	running.Wait()
	return left, nil
}

// pair returns the comparison of two servers of a shard, which earlier passes may have begun.
func (r *replicasRun) pair(master, replica string) *comparison {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.comparisons {
		if c.sides[0].server == master && c.sides[1].server == replica {
			return c
		}
	}
	c := r.newComparison(r.server(master), r.server(replica))
	c.ofReplica, c.result.Replicated = true, true
	r.comparisons = append(r.comparisons, c)
	return c
}

// comparePair is c.compare, except that a replica whose master has failed for good is compared with its new one.
func (r *replicasRun) comparePair(c *comparison, slots slot.Set) (left slot.Set) {
	failed := c.sides[0].server
	replica := c.sides[1].server
	successor := func() string {
		p, _ := r.survey.Overview()
		old, g := p.Node(failed), p.GroupOf(replica)
		if old != nil && old.State == survey.Answers || g == nil || g.Master == failed {
			return ""
		}
		return g.Master
	}
	if successor() == "" {
		left = c.compare(slots)
	} else {
		c.result.Err = fmt.Errorf("cannot read %s: it has failed, and was replaced", failed)
	}
	if master := successor(); c.result.Err != nil && master != "" && master != replica && r.ctx.Err() == nil {
		return r.pair(master, replica).compare(slots)
	}
	return left
}
