package placement

import (
	"fmt"
	"slices"
)

// Feasible reports whether some placement of masters in domains keeps a majority after the loss of any domain.
func Feasible(masters, domains int) bool {
	return domains > 0 && 2*((masters+domains-1)/domains) < masters
}

// ShapeAdvice says why no placement is Feasible, and what to change; "" if one is.
func ShapeAdvice(level Level, masters, domains int) string {
	switch {
	case Feasible(masters, domains):
		return ""
	case domains < LeastDomains:
		return fmt.Sprintf("No placement on fewer than three %ss is safe: add nodes in a third %[1]s.", level)
	case masters < LeastDomains:
		return "No placement of fewer than three masters is safe: add shards."
	default:
		return fmt.Sprintf("No placement of four masters on three %ss is safe: use three, five or six masters, or a fourth %[1]s.", level)
	}
}

// Remedy is what removes the risks of a level.
type Remedy uint8

// The remedies.
const (
	NoRemedy     Remedy = iota // there is no risk
	Failovers                  // the steps of Next
	Recovery                   // nodes are down, ineligible, too small or avoided, and have to come back first
	ReplicaMoves               // the steps of NextMoves, too
	OtherShape                 // see ShapeAdvice
	MoreReplicas
)

// Remedy returns the cheapest remedy for the risks of a level, and a sentence about it whose commands name the node at address.
func (c Cluster) Remedy(level Level, address string) (Remedy, string) {
	planned := c.Level()
	cured := func(after Cluster) bool { return len(after.Verdict(level).Risks) == 0 }
	shape := ShapeAdvice(level, len(c.shards()), len(c.Domains(level)))
	unlabelledDown := slices.ContainsFunc(c, func(n Node) bool { return n.Down && n.Domain(level) == "" })
	switch {
	case cured(c):
		return NoRemedy, ""
	case cured(c.Balanced(planned)):
		return Failovers, "Run: kvorum cluster spread " + address
	case cured(c.enlarged().Balanced(planned)):
		return Recovery, "Some replicas are too small for the data of their masters: raise their maxmemory."
	case unlabelledDown || cured(c.recovered().Balanced(planned)):
		return Recovery, "Some nodes are down, not in sync, in maintenance or set to cluster-replica-no-failover: bring them back, or replace them."
	case shape != "":
		return OtherShape, shape
	case cured(c.rearranged(planned)):
		return ReplicaMoves, "Run: kvorum cluster spread " + address + " --move-replicas"
	default:
		return MoreReplicas, fmt.Sprintf("Add replicas in other %ss: kvorum cluster add-node NEW %s --replica", level, address)
	}
}

// enlarged returns the cluster with enough memory on all its nodes.
func (c Cluster) enlarged() Cluster {
	c = slices.Clone(c)
	for i := range c {
		c[i].TooSmall = false
	}
	return c
}

// recovered returns the cluster with all its nodes in order.
func (c Cluster) recovered() Cluster {
	c = c.enlarged()
	for i := range c {
		c[i].Down, c[i].Ineligible, c[i].Avoided, c[i].Member = false, false, false, true
	}
	return c
}

// rearranged returns the cluster after all failovers and replica moves.
func (c Cluster) rearranged(level Level) Cluster {
	c = c.Balanced(level)
	for range len(c) { // a bound, because a failover can expose a shard again whose old master is ineligible
		moves := c.NextMoves(level)
		if moves == nil {
			break
		}
		c = c.AfterMoves(moves).Balanced(level)
	}
	return c
}
