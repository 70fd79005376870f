package survey

import (
	"context"
	"slices"
	"time"
)

const (
	onceLeast    = 2 * time.Second  // rates and lag need several answers
	onceMost     = 15 * time.Second // longer than any problem needs to be confirmed
	onceOpenMost = 5 * time.Second  // openMost for Once
)

// Once watches a deployment until all its nodes are found, and each suspicion is confirmed as a problem or has passed. That takes two
// seconds if all is well, and at most onceMost.
func Once(o Options) *Picture {
	ctx, stop := context.WithCancel(context.Background())
	o.once = true
	s := Start(ctx, o)
	defer s.Wait()
	defer stop()
	for began := time.Now(); ; {
		p, next := s.Picture()
		complete := p.Ready && !p.undecided && !slices.ContainsFunc(p.Nodes, func(n *Node) bool { return n.State == Asked })
		if watched := time.Since(began); watched > onceMost || (complete && watched > onceLeast) {
			return p
		}
		<-next
	}
}

// confirmed reports whether a suspicious state has lasted for long enough to be a problem.
func (d *diagnosis) confirmed(lasted, needed time.Duration) bool {
	d.undecided = d.undecided || lasted < needed
	return lasted >= needed
}
