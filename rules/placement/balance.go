package placement

// Balancing is a search for augmenting paths. The domains are vertices, and each shard gives edges from the domain of its master to those
// of its eligible replicas. A breadth-first search from the fullest domains looks for one with at least two masters fewer. Failing over
// the path's last edge first never raises the largest number of masters in a domain, and shortens the path, so the steps end. Without
// such a path that number is minimal. Single moves would miss layouts in which a master must first make room for another.

import (
	"cmp"
	"slices"
)

// Failover is a planned failover, by node IDs.
type Failover struct{ Replica, Master string }

// Next returns the next failover that evens out the masters, if there is one.
func (c Cluster) Next(level Level) (Failover, bool) {
	shards := c.shards()
	masters := countMasters(shards, level)
	from := map[string][]shard{}
	reached := map[string]bool{}
	var queue []string
	for _, s := range shards {
		domain := s.master().Domain(level)
		from[domain] = append(from[domain], s)
		if masters.in[domain] == masters.greatest && !reached[domain] {
			reached[domain] = true
			queue = append(queue, domain)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, s := range from[queue[0]] {
			for _, r := range withCapacity(s.successors()) {
				domain := r.Domain(level)
				if masters.in[domain] <= masters.greatest-2 {
					return Failover{Replica: r.ID, Master: s.master().ID}, true
				}
				if !reached[domain] {
					reached[domain] = true
					queue = append(queue, domain)
				}
			}
		}
	}
	return Failover{}, false
}

// successors returns the replicas that a planned failover may promote.
func (s shard) successors() []*Node {
	if s.master().Down {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.replicas()), func(n *Node) bool { return !n.canServe() || n.Avoided })
}

func withCapacity(replicas []*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(replicas), func(n *Node) bool { return n.TooSmall })
}

// preferCapacity is withCapacity, unless that leaves none.
func preferCapacity(replicas []*Node) []*Node {
	if largeEnough := withCapacity(replicas); len(largeEnough) > 0 {
		return largeEnough
	}
	return replicas
}

// After returns the cluster as a failover leaves it.
func (c Cluster) After(f Failover) Cluster {
	c = slices.Clone(c)
	group := c.ByID(f.Master).Group
	for i := range c {
		switch n := &c[i]; {
		case n.ID == f.Replica:
			n.MasterID, n.HasSlots, n.Group = "", true, group
		case n.ID == f.Master || n.MasterID == f.Master:
			n.MasterID, n.HasSlots, n.Group = f.Replica, false, Group{}
		}
	}
	return c
}

// Balanced returns the cluster after all steps of Next.
func (c Cluster) Balanced(level Level) Cluster {
	for {
		step, ok := c.Next(level)
		if !ok {
			return c
		}
		c = c.After(step)
	}
}

// NextCure is Next, but only if the loss of a domain would cost the majority, and the complete plan cures that.
func (c Cluster) NextCure(level Level) (Failover, bool) {
	if c.excess(level) == 0 || c.Balanced(level).excess(level) > 0 {
		return Failover{}, false
	}
	return c.Next(level)
}

func (c Cluster) excess(level Level) int { return countMasters(c.shards(), level).excess() }

// NextEvacuation returns the next failover that replaces an Avoided master, by the replica whose domain has the fewest masters.
func (c Cluster) NextEvacuation(level Level) (Failover, bool) {
	shards := c.shards()
	masters := countMasters(shards, level)
	for _, s := range shards {
		if successors := s.successors(); s.master().Avoided && len(successors) > 0 {
			best := slices.MinFunc(preferCapacity(successors), func(a, b *Node) int { return masters.in[a.Domain(level)] - masters.in[b.Domain(level)] })
			return Failover{Replica: best.ID, Master: s.master().ID}, true
		}
	}
	return Failover{}, false
}

// Successor returns the ID of the replica that should replace a master which stops, or "". It is in the domain with the fewest other
// masters, and not on the master's host, which may be about to reboot.
func (c Cluster) Successor(level Level, masterID string) string {
	shards := c.shards()
	at := slices.IndexFunc(shards, func(s shard) bool { return s.master().ID == masterID })
	if at < 0 {
		return ""
	}
	host := shards[at].master().Host
	candidates := preferCapacity(slices.DeleteFunc(shards[at].successors(), func(n *Node) bool { return n.Host == host }))
	if len(candidates) == 0 {
		return ""
	}

	others := countMasters(slices.Concat(shards[:at], shards[at+1:]), level)
	load := func(n *Node) int { return others.in[n.Domain(level)] }
	slices.SortStableFunc(candidates, func(a, b *Node) int { return cmp.Or(load(a)-load(b), cmp.Compare(a.Domain(level), b.Domain(level))) })
	least := load(candidates[0])
	candidates = slices.DeleteFunc(candidates, func(n *Node) bool { return load(n) > least })

	// The masters of one host stop together, and see the same numbers. So they take turns among equal domains.
	turn := countMasters(shards[:at], Host).in[host]
	return candidates[turn%len(candidates)].ID
}
