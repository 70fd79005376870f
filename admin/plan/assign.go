package plan

import (
	"slices"

	"kvorum/rules/placement"
)

// Assign chooses masters for new replicas, all by node ID. Each goes to one of the masters with the fewest replicas, and if possible to a
// shard that has no node in its failure domain. A replica gets no master when all have replicasMax. The cluster c includes the new nodes.
func Assign(c placement.Cluster, added, masters []string, replicasMax int) map[string]string {
	l := &Layout{nodes: c, level: c.Level()}
	index, shards := map[string]int{}, make([]Copies, len(masters))
	for i, n := range c {
		index[n.ID] = i
	}
	for at, id := range masters {
		shards[at] = Copies{l.domain(index[id])}
	}
	join := func(node, shard int) {
		shards[shard] = append(shards[shard], l.domain(node))
		l.Follow = append(l.Follow, Follow{node, index[masters[shard]]})
	}
	for i, n := range c {
		if at := slices.Index(masters, n.MasterID); at >= 0 && !slices.Contains(added, n.ID) {
			join(i, at)
		}
	}

	settled := len(l.Follow)
	for _, id := range added {
		if at := ShardFor(shards, l.domain(index[id])); at >= 0 && len(shards[at]) <= replicasMax {
			join(index[id], at)
		}
	}
	l.exchange(l.Follow[settled:])

	chosen := map[string]string{}
	for _, f := range l.Follow[settled:] {
		chosen[c[f.Replica].ID] = c[f.Master].ID
	}
	return chosen
}

// Copies has the failure domain of each node of a shard, the master first; "" where it is unknown.
type Copies []string

// ShardFor returns the index of the shard that a new replica in a domain should join, -1 if there are none. Among the shards with the
// fewest copies it is one with the fewest in this domain.
func ShardFor(shards []Copies, domain string) int {
	nodes := map[string]int{}
	for _, d := range slices.Concat(shards...) {
		nodes[d]++
	}
	best, lowest := -1, []int(nil)
	for i, copies := range shards {
		// The next replicas will be in the emptiest domains, and of no use to the shards there: these go first.
		here, neighbors := 0, 0
		for _, d := range copies {
			neighbors += nodes[d]
			if d == domain {
				here++
			}
		}
		if cost := []int{len(copies), here, neighbors}; best < 0 || slices.Compare(cost, lowest) < 0 {
			best, lowest = i, cost
		}
	}
	return best
}

// NextMaster returns the ID of the candidate whose failure domain has the fewest masters with slots. There must be a candidate.
func NextMaster(c placement.Cluster, candidates []string) string {
	level, masters := c.Level(), map[string]int{}
	for _, n := range c {
		if n.HasSlots {
			masters[n.Domain(level)]++
		}
	}
	return slices.MinFunc(candidates, func(a, b string) int { return masters[c.ByID(a).Domain(level)] - masters[c.ByID(b).Domain(level)] })
}

// ShapeRisk says why a cluster with a number of masters could not survive the loss of each domain; "" if it could, or has only one.
func ShapeRisk(c placement.Cluster, masters int) string {
	level := c.Level()
	if domains := len(c.Domains(level)); domains > 1 {
		return placement.ShapeAdvice(level, masters, domains)
	}
	return ""
}
