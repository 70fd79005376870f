package survey

import (
	"context"
	"slices"
	"time"

	"kvorum/admin/text"
)

const (
	onceMin     = 2 * time.Second  // rates and lag need several answers
	onceMax     = 15 * time.Second // longer than any problem needs to be confirmed
	onceOpenMax = 5 * time.Second  // openMax for Once

	onceLookups    = 3 // lookups in a row: of a seed, of its master, and of that master's replicas and Sentinels
	onceLookupsMax = 30 * time.Second
)

// Once watches a deployment until all its nodes are found, and each suspicion is confirmed as a problem or has passed. That takes two
// seconds if all is well, and at most onceMax in addition to the time for slow DNS.
func Once(o Options) *Overview {
	ctx, stop := context.WithCancel(context.Background())
	o.once = true
	s := Start(ctx, o)
	defer s.Wait()
	defer stop()
	var forLookups time.Duration
	for began := time.Now(); ; {
		p, next := s.Overview()
		complete := p.Ready && !p.undecided && !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.State == Asked })
		forLookups = max(forLookups, onceLookups*time.Duration(p.slowDNS.LookupMs)*time.Millisecond)
		limit := onceMax + min(forLookups, onceLookupsMax)
		if watched := time.Since(began); watched > limit || (complete && watched > onceMin) {
			return p.withUnexamined()
		}
		<-next
	}
}

// Glance returns the first overview in which all nodes have been asked. Unlike that of Once, it has no rates, lacks the problems that take
// time to show, and may have some that are about to pass.
func Glance(o Options) *Overview {
	ctx, stop := context.WithCancel(context.Background())
	s := Start(ctx, o)
	defer s.Wait()
	defer stop()
	return s.AwaitReady()
}

// AwaitReady returns the newest overview as soon as it is Ready.
func (s *Survey) AwaitReady() *Overview {
	return s.await(func(p *Overview) bool { return p.Ready })
}

// AwaitNodes returns the first overview in which each node that others name has been asked, or the one after onceMax.
func (s *Survey) AwaitNodes() *Overview {
	return s.await(func(p *Overview) bool {
		return p.Ready && s.listening.Load() == 0 && !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.State == Asked })
	})
}

func (s *Survey) await(suffices func(*Overview) bool) *Overview {
	for began := time.Now(); ; {
		p, next := s.Overview()
		if suffices(p) || time.Since(began) > onceMax {
			return p
		}
		select {
		case <-next:
		case <-s.ctx.Done():
			return p
		}
	}
}

// withUnexamined returns a copy of the overview in which the nodes that have not been heard yet, and what has not passed, are problems.
func (p *Overview) withUnexamined() *Overview {
	d := &diagnosis{Overview: new(*p), found: slices.Concat(p.Problems, p.held)}
	for _, n := range p.Where(func(n *Node) bool { return n.State == Asked }) {
		d.add(Warning, n, text.Say("problem.unexamined", n.Address), "")
	}
	d.Problems = d.found
	return d.Overview
}

// suspect notes a suspicion, and returns since when every overview has had it.
func (d *diagnosis) suspect(what string) time.Time {
	since, known := d.formerSuspicions[what]
	if !known {
		since = time.UnixMilli(d.AtMs)
	}
	d.suspicions[what] = since
	return since
}

// lasted notes a suspicion, and reports whether it is confirmed.
func (d *diagnosis) lasted(what string, needed time.Duration) bool {
	return d.confirmed(time.UnixMilli(d.AtMs).Sub(d.suspect(what)), needed)
}

// confirmed reports whether a suspicious state has lasted for long enough to be a problem.
func (d *diagnosis) confirmed(lasted, needed time.Duration) bool {
	d.undecided = d.undecided || lasted < needed
	return lasted >= needed
}
