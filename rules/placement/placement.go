// Package placement decides whether a cluster survives the loss of a failure domain, which is a host or a zone, and plans the failovers
// and replica moves that make it so. The nodes, the tools, the dashboard and the chart all decide by it.
//
// A cluster survives the loss of a domain if, outside that domain,
//
//  1. a majority of the masters with slots remains,
//  2. every shard keeps its master or an eligible replica, and
//  3. every synchronous group of n members with min-sync-replicas k keeps both k+1 and n-k of them.
//
// All functions are pure, leave their arguments unchanged, and give the same result for any order of the nodes.
package placement

import (
	"cmp"
	"slices"

	"kvorum/base/nodeinfo"
)

// Level is a kind of failure domain.
type Level string

// The levels. A host lies within one zone.
const (
	Host Level = "host"
	Zone Level = "zone"
)

// LeastDomains is the smallest number of domains with which a majority can survive the loss of each.
const LeastDomains = 3

// Node is what placement needs to know of a node.
type Node struct {
	ID       string
	Name     string // for messages
	MasterID string // "" for a master
	Host     string // cluster-physical-host, or else the IP address; "" if unknown
	Zone     string // "" if it has none
	HasSlots bool   // of a master

	Down       bool
	Ineligible bool // as a replica it would not be promoted: it lacks the data, or has the flag nofailover
	Avoided    bool // maintenance is ahead, so no planned failover promotes it
	TooSmall   bool // a replica without enough memory for the data: it replaces only a master that must go, and only as the last choice

	Member bool  // of its shard's synchronous group
	Group  Group // of a master; zero if it has none, or if it is not known
}

// Group is a synchronous group.
type Group struct {
	Size   int // with the master, and with members that are down
	Needed int // min-sync-replicas
}

// quorum returns how many members are needed both to commit writes and to elect a master.
func (g Group) quorum() int {
	return nodeinfo.Group{Size: g.Size, Needed: g.Needed}.CopiesNeeded()
}

// Domain returns the name of the node's host or zone.
func (n *Node) Domain(level Level) string {
	if level == Zone {
		return n.Zone
	}
	return n.Host
}

// canServe reports whether the node is a master, or could become one.
func (n *Node) canServe() bool { return !n.Down && (n.MasterID == "" || !n.Ineligible) }

// Cluster is one view of all nodes.
type Cluster []Node

// Level returns the level at which to plan: zones if all eligible nodes have one and there are at least three, otherwise hosts.
func (c Cluster) Level() Level {
	eligible := slices.DeleteFunc(slices.Clone(c), func(n Node) bool { return !n.canServe() })
	if eligible.labelled(Zone) && len(eligible.Domains(Zone)) >= LeastDomains {
		return Zone
	}
	return Host
}

// Domains returns the sorted names of the hosts or zones.
func (c Cluster) Domains(level Level) (names []string) {
	for i := range c {
		if name := c[i].Domain(level); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// labelled reports whether the domain of each eligible node is known.
func (c Cluster) labelled(level Level) bool {
	return !slices.ContainsFunc(c, func(n Node) bool { return n.canServe() && n.Domain(level) == "" })
}

// ByID returns a node, or nil.
func (c Cluster) ByID(id string) *Node {
	at := slices.IndexFunc(c, func(n Node) bool { return n.ID == id })
	if at < 0 {
		return nil
	}
	return &c[at]
}

// shard is a master with slots, and then its replicas in the order of their IDs.
type shard []*Node

func (s shard) master() *Node     { return s[0] }
func (s shard) replicas() []*Node { return s[1:] }

// shards returns the shards in the order of their masters' IDs. They point into c.
func (c Cluster) shards() (shards []shard) {
	sorted := make([]*Node, len(c))
	for i := range c {
		sorted[i] = &c[i]
	}
	slices.SortFunc(sorted, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
	index := map[string]int{}
	for _, n := range sorted {
		if n.MasterID == "" && n.HasSlots {
			index[n.ID] = len(shards)
			shards = append(shards, shard{n})
		}
	}
	for _, n := range sorted {
		if at, ok := index[n.MasterID]; ok && n.MasterID != "" {
			shards[at] = append(shards[at], n)
		}
	}
	return shards
}

// census counts the masters with slots.
type census struct {
	in       map[string]int // those that are up, by domain
	up, all  int
	greatest int // of in
}

func countMasters(shards []shard, level Level) census {
	masters := census{in: map[string]int{}, all: len(shards)}
	for _, s := range shards {
		if m := s.master(); !m.Down {
			masters.up++
			masters.in[m.Domain(level)]++
			masters.greatest = max(masters.greatest, masters.in[m.Domain(level)])
		}
	}
	return masters
}

// spare returns how many more masters may fail before the majority is lost.
func (c census) spare() int { return c.up - (c.all/2 + 1) }

// excess returns by how many masters the fullest domain is too full.
func (c census) excess() int { return max(c.greatest-c.spare(), 0) }
