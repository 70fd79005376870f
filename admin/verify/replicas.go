package verify

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"kvorum/admin/survey"
	"kvorum/base/slot"
)

// shardsAtOnce is how many masters are compared with a replica at the same time.
const shardsAtOnce = 4

// Replicas compares each master of a deployment with each of its replicas. An error says why that has not begun. If ctx ends later,
// the results so far have its cause.
func Replicas(ctx context.Context, d Deployment, o Options) (Outcome, error) {
	ctx, stop := context.WithCancel(ctx)
	w, err := watch(ctx, d)
	defer w.survey.Wait()
	defer stop()
	if err != nil {
		return Outcome{}, err
	}
	r := &replicasRun{run: &run{Options: o, ctx: ctx}, watched: w}
	for _, n := range w.overview.Nodes {
		// Such a server is in no group: an address of the command line, or a replica that only its master names. A cluster tells all roles.
		if n.Role == "" && (n.Seed || !w.overview.Cluster) {
			r.Results = append(r.Results, Result{First: n.Address, Err: unreadable(n)})
		}
	}
	todo, p := allSlots(), w.overview
	for pass := 1; ; pass++ {
		if todo, err = r.pass(p, todo); err != nil {
			return Outcome{}, err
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
	return r.Outcome, nil
}

// replicasRun is a call of Replicas.
type replicasRun struct {
	*run
	*watched
	Outcome

	mu          sync.Mutex
	comparisons []*comparison
}

// pass compares the shards that have some slots, and then those that import them. It returns the slots that are not complete.
func (r *replicasRun) pass(p *survey.Overview, todo slot.Set) (left slot.Set, err error) {
	groups, err := r.groups(p)
	if err != nil {
		return left, err
	}
	var owners, importers []shard
	if p.Cluster {
		left = todo
	}
	for _, g := range groups {
		slots := todo
		if p.Cluster {
			slots = intersect(todo, slotsOf(p.Node(g.Master)))
			left = subtract(left, slots)
		}
		if slots.Len() > 0 {
			owners = append(owners, r.shard(p, g, scope{slots: slots}))
		}
	}
	rest := r.compareShards(owners)
	left.AddAll(&rest.left)

	p, _ = r.survey.Overview()
	for id, slots := range rest.open {
		if n := nodeWithID(p, id); n != nil && p.GroupOf(n.Address) != nil {
			importers = append(importers, r.shard(p, p.GroupOf(n.Address), scope{slots: *slots, imported: true}))
		} else {
			left.AddAll(slots)
		}
	}
	rest = r.compareShards(importers)
	left.AddAll(&rest.left)
	for _, slots := range rest.open { // they have moved on
		left.AddAll(slots)
	}
	return left, nil
}

// shard is the comparisons of a master with its replicas.
type shard struct {
	scope
	pairs []*comparison
}

// shard returns the comparisons that are possible, and notes why the others are not.
func (r *replicasRun) shard(p *survey.Overview, g *survey.Group, keys scope) shard {
	s, master := shard{scope: keys}, p.Node(g.Master)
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
	return s
}

func (r *replicasRun) compareShards(shards []shard) remainder {
	all := remainder{open: openSlots{}}
	var running sync.WaitGroup
	semaphore := make(chan struct{}, shardsAtOnce)
	for _, s := range shards {
		semaphore <- struct{}{}
		running.Go(func() {
			defer func() { <-semaphore }()
			for _, c := range s.pairs {
				rest := r.comparePair(c, s.scope)
				r.mu.Lock()
				all.left.AddAll(&rest.left)
				for id, slots := range rest.open {
					all.open.add(id, slots)
				}
				r.mu.Unlock()
			}
		})
	}
	running.Wait()
	return all
}

// pair returns the comparison of two servers of a shard, which earlier passes may have begun.
func (r *replicasRun) pair(master, replica string) *comparison {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.comparisons {
		if c.sides[0].server() == master && c.sides[1].server() == replica {
			return c
		}
	}
	c := r.newComparison(r.server(master), r.server(replica))
	c.ofReplica, c.result.Replicated = true, true
	r.comparisons = append(r.comparisons, c)
	return c
}

// comparePair is c.compare, except that a replica whose master has failed for good is compared with its new one.
func (r *replicasRun) comparePair(c *comparison, s scope) (rest remainder) {
	failed := c.sides[0].server()
	replica := c.sides[1].server()
	successor := func() string {
		p, _ := r.survey.Overview()
		old, g := p.Node(failed), p.GroupOf(replica)
		if old != nil && old.State == survey.Answers || g == nil || g.Master == failed {
			return ""
		}
		return g.Master
	}
	if successor() == "" {
		rest = c.compare(s)
	} else {
		c.result.Err = fmt.Errorf("cannot read %s: it has failed, and was replaced", failed)
	}
	if master := successor(); c.result.Err != nil && master != "" && master != replica && r.ctx.Err() == nil {
		return r.pair(master, replica).compare(s)
	}
	return rest
}
